import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../client/index.ts'
import { formatAddress } from '../../protocol/address.ts'
import { startStore } from '../../server/node/local/testing.ts'
import { openTcpServerTransport } from '../../transport/tcp.ts'
import { Run, useNodes } from '../support/nodes.ts'

useNodes()

/** A wait for the silent address would take at least half of the timeout. */
const TIMEOUT_MS = 120_000
const BOUND_MS = 30_000

test('a silent address in the list does not make a client or a command wait for its timeout', async () => {
  const store = await startStore({ replicas: 1 })
  onTestFinished(store.stop)
  // A bare socket would be given up after some seconds anyway. This one greets, and then ignores all requests.
  let requests = 0
  const silent = await openTcpServerTransport({
    self: 'silent',
    cluster: 'catenary',
    host: '127.0.0.1',
    port: 0,
    events: { onPayload: () => void requests++, onDown: () => {} },
  })
  onTestFinished(() => silent.close())
  const url = store.url.replace('//', `//${formatAddress(silent.address)},`)
  const checkIsQuick = async (work: () => Promise<void>) => {
    const [beganMs, before] = [performance.now(), requests]
    await work()
    expect(performance.now() - beganMs).toBeLessThan(BOUND_MS)
    expect(requests).toBeGreaterThan(before)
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
