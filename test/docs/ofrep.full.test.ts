/** Runs docs/examples/ofrep.mjs as a process, which reaches a real server through a proxy. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'
import { startTcpProxy, type TcpProxy } from '../support/tcp-proxy.ts'

const EXAMPLE = join(import.meta.dirname, '../../docs/examples/ofrep.mjs')
const limitFlag = (pro: number) => ({
  state: 'ENABLED',
  variants: { pro, free: -1 },
  defaultVariant: 'free',
  targeting: { if: [{ '==': [{ var: 'plan' }, 'pro'] }, 'pro'] },
  metadata: { team: 'shop' },
})

let solo: SoloServer
let proxy: TcpProxy
let writer: Client
let service: ChildProcess
let port: string | undefined

beforeAll(async () => {
  solo = await startSoloServer({ chains: 2, native: { cluster: 'catenary', onProtocolError: () => {} } })
  proxy = await startTcpProxy(solo.server.address?.port ?? 0)
  solo.advertisePort(proxy.port)
  const env = { CATENARY_URL: `catenary://127.0.0.1:${proxy.port}`, PORT: '0' }
  writer = await connect(env.CATENARY_URL)
  const child = spawn(process.execPath, [EXAMPLE], { env, stdio: ['ignore', 'pipe', 'inherit'] })
  service = child
  port = /port (\d+)/.exec(String(await once(child.stdout, 'data')))?.[1]
})

afterAll(async () => {
  service?.kill('SIGKILL')
  await writer?.close()
  await proxy?.close()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

/** Returns the status and the body of an answer. An empty path is the bulk call. */
async function ask(path: string, body = '{"context":{"plan":"pro"}}') {
  const url = `http://127.0.0.1:${port}/ofrep/v1/evaluate/flags${path}`
  const response = await fetch(url, { method: 'POST', body })
  return [response.status, await response.json()]
}

test('the very next single and bulk calls see a change', async () => {
  const key = 'shop/größe'
  for (let value = 0; value < 20; value++) {
    await writer.view('flags/').put(key, limitFlag(value))
    const result = { key, value, variant: 'pro', reason: 'TARGETING_MATCH', metadata: { team: 'shop' } }
    expect(await Promise.all([ask(`/${encodeURIComponent(key)}`), ask('')])).toEqual([
      [200, result],
      [200, { flags: [result] }],
    ])
  }
  await writer.view('flags/').delete(key)
  expect(await ask(`/${encodeURIComponent(key)}`)).toEqual([404, { key, errorCode: 'FLAG_NOT_FOUND' }])
})

test('a disabled flag has no value, and an invalid flag does not spoil the bulk call', async () => {
  await writer.view('flags/').put('disabled', { ...limitFlag(1), state: 'DISABLED' })
  await writer.view('flags/').put('good', limitFlag(1))
  await writer.put('flags/text', 'not JSON')
  await writer.view('flags/').put('typo', { ...limitFlag(1), defaultVariant: 'Free' })
  const flags = [
    { key: 'disabled', reason: 'DISABLED', metadata: { team: 'shop' } },
    expect.objectContaining({ key: 'good', value: -1 }),
    expect.objectContaining({ key: 'text', errorCode: 'PARSE_ERROR' }),
    { key: 'typo', errorCode: 'PARSE_ERROR', errorDetails: expect.stringContaining('Free') },
  ]
  expect(await ask('', '{}')).toEqual([200, { flags }])
  expect(await ask('/typo')).toEqual([400, flags[3]])
})

test.each(['{', 'null', '{"context":7}'])('the body %s is refused', async (body) => {
  expect(await ask('/good', body)).toMatchObject([400, { key: 'good', errorCode: 'INVALID_CONTEXT' }])
})

test('an outage gives the status 500, and the service outlasts it', async () => {
  const status = async () => (await ask(''))[0]
  proxy.cut = true
  await expect.poll(status).toBe(500)
  proxy.cut = false
  await expect.poll(status).toBe(200)
})

test('SIGTERM ends the service cleanly', async () => {
  service.kill('SIGTERM')
  expect(await once(service, 'exit')).toEqual([0, null])
})
