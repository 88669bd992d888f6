import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../client/index.ts'
import { formatAddress } from '../../protocol/address.ts'
import { startStore } from '../../server/node/local/testing.ts'
import { openTcpServerTransport } from '../../transport/tcp.ts'
import { Run, useNodes } from '../support/nodes.ts'

useNodes()

const TIMEOUT_MS = 120_000
/** A wait for the silent address would take at least half of the timeout, and so exceed this. */
const DURATION_MAX_MS = 30_000

test('a silent address in the list does not make a client or a command wait for its timeout', async () => {
  const store = await startStore({ replicas: 1 })
  onTestFinished(store.stop)
  // This server greets, and then ignores all requests. A client would soon give up on one that never greets.
  let requests = 0
  const silent = await openTcpServerTransport({
    self: 'silent',
    cluster: 'catenary',
    host: '127.0.0.1',
    port: 0,
    events: { onPayload: () => void requests++, onDown: () => {} },
  })
  onTestFinished(() => silent.close())
  // The URL lists the silent server first, and then the real one.
  const url = store.url.replace('//', `//${formatAddress(silent.address)},`)
  const checkIsQuick = async (work: () => Promise<void>) => {
    const [beganMs, requestsBefore] = [performance.now(), requests]
    await work()
    expect(performance.now() - beganMs).toBeLessThan(DURATION_MAX_MS)
    expect(requests, 'the silent server was asked').toBeGreaterThan(requestsBefore)
  }

  await checkIsQuick(async () => {
    await using client = await connect(url, { connectTimeoutMs: TIMEOUT_MS, timeoutMs: TIMEOUT_MS })
    await client.put('key', 'value')
  })
  for (const words of ['get key', 'chain list'])
    await checkIsQuick(async () => {
      const run = new Run([...words.split(' '), '--url', url, '--timeout', `${TIMEOUT_MS}ms`])
      expect(await run.status, run.output).toBe(0)
    })
})
