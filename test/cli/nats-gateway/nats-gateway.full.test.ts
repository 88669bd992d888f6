/** Tests the gateway through a plain NATS client, with a real broker and one fake server. */
import { connect, type Msg, type NatsConnection, RequestStrategy } from 'nats'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { type NatsGateway, openNatsGateway } from '../../../cli/nats-gateway/gateway.ts'
import type { Client } from '../../../client/client.ts'
import { connectOverTransport } from '../../../client/connect.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { FakeCluster, fakeChain, fakeMap } from '../../support/fake-server.ts'
import { createMemoryNetwork } from '../../support/memory-network.ts'
import { type NatsServer, startNatsServer } from '../../support/nats-server.ts'

useCountedTime()

let broker: NatsServer
let cluster: FakeCluster
let client: Client
let gateway: NatsGateway
let nats: NatsConnection
const logLines: string[] = []

beforeAll(async () => {
  broker = await startNatsServer()
  const network = createMemoryNetwork()
  cluster = new FakeCluster(fakeMap([fakeChain({ chain: 'c0', servers: ['n1'] })]))
  await cluster.listen('n1', (events) => network.open('n1', events))
  const options = { servers: ['n1'], transport: 'nats://test', timeoutMs: 2_000 }
  client = await connectOverTransport(options, (events) => network.open('client-1', events))
  const logger = {
    info: (_: object, text: string) => logLines.push(text),
    warn: (_: object, text: string) => logLines.push(text),
  }
  gateway = await openNatsGateway({
    client,
    url: broker.url,
    cluster: 'main',
    version: '1.2.3',
    feed: true,
    logger,
  })
  nats = await connect({ servers: broker.url, reconnectTimeWait: 50 })
})

afterAll(async () => {
  await nats?.close()
  await gateway?.close()
  await client?.close()
  await broker?.dispose()
})

const jsonOf = (message: Msg) => JSON.parse(message.string()) as Record<string, unknown>

const callGateway = async (name: string, request: unknown, { timeoutMs = 60_000 } = {}) =>
  jsonOf(await nats.request(`catenary.main.kv.${name}`, JSON.stringify(request), { timeout: timeoutMs }))

test('get returns what put has stored, until delete removes it', async () => {
  expect(await callGateway('get', { key: 'a' })).toEqual({ found: false })
  const put = await callGateway('put', { key: 'a', value: 'one' })
  expect(put).toEqual({ applied: true, version: expect.any(Number) })
  expect(await callGateway('get', { key: 'a' })).toEqual({
    found: true,
    value: 'one',
    version: put['version'],
    committed: true,
  })
  expect(await callGateway('delete', { key: 'a' })).toMatchObject({ applied: true })
  expect(await callGateway('get', { key: 'a', consistency: 'eventual' })).toEqual({ found: false })
})

test('put with ifAbsent leaves an existing key alone, and returns its state', async () => {
  const { version } = await callGateway('put', { key: 'taken', value: 'one' })
  expect(await callGateway('put', { key: 'taken', value: 'two', ifAbsent: true })).toMatchObject({
    applied: false,
    current: { value: 'one', version },
  })
})

test('cas compares a value, a version or the absence of the key, and get shows the results', async () => {
  const { version } = await callGateway('put', { key: 'old', value: 'one' })
  const cas = (request: object) => callGateway('cas', request)
  expect(await cas({ key: 'old', expected: 'one', value: 'two' })).toMatchObject({ applied: true })
  // The previous call has changed the version, so this one does not delete the key.
  expect(await cas({ key: 'old', expectedVersion: version, value: null })).toMatchObject({ applied: false })
  expect(await cas({ key: 'new', expected: null, valueBase64: '/w==' })).toMatchObject({ applied: true })
  expect(await callGateway('get', { keys: ['old', 'new', 'absent'] })).toMatchObject({
    values: [
      { key: 'old', value: 'two' },
      { key: 'new', valueBase64: '/w==' },
      { key: 'absent', found: false },
    ],
  })
})

test('incr adds 1, or the given number', async () => {
  expect(await callGateway('incr', { key: 'n' })).toEqual({ value: 1 })
  expect(await callGateway('incr', { key: 'n', by: 41 })).toEqual({ value: 42 })
})

test('a bad request gets an error in the form that NATS tools expect, and as JSON', async () => {
  // Each case has an endpoint, a request, and the code and the message of the error.
  const cases = [
    ['get', '{', 'BAD_ARGUMENT', /JSON object/],
    ['get', '{}', 'BAD_ARGUMENT', /key is missing/],
    ['put', '{"key":"k","value":"v","ifVersion":"x"}', 'BAD_ARGUMENT', /ifVersion must be a number/],
    ['put', `{"key":"${'k'.repeat(5000)}","value":"v"}`, 'TOO_LARGE', /limit/],
    ['changes', '{"from":"x"}', 'BAD_ARGUMENT', /from must be a seq/],
    ['put', '{"key":"k","value":"v","NX":true}', 'BAD_ARGUMENT', /no field "NX"/],
    ['delete', '{"key":"k","ifValue":"v"}', 'BAD_ARGUMENT', /no field "ifValue"/],
    ['incr', '{"key":"k","expiresInMs":5}', 'BAD_ARGUMENT', /no field "expiresInMs"/],
    ['changes', '{"fromSeq":1}', 'BAD_ARGUMENT', /no field "fromSeq"/],
    ['put', '{"key":"k","valueBase64":"!!!"}', 'BAD_ARGUMENT', /valueBase64 is not base64/],
    ['put', '{"key":"k","value":"v","valueBase64":"AA=="}', 'BAD_ARGUMENT', /only one of value and/],
    ['cas', '{"key":"k","expected":"a","expectedVersion":1,"value":"v"}', 'BAD_ARGUMENT', /only one of/],
    ['put', Buffer.from('{"key":"k","value":"\xe9"}', 'latin1'), 'BAD_ARGUMENT', /not UTF-8/],
  ] as const
  for (const [name, request, code, message] of cases) {
    const answer = await nats.request(`catenary.main.kv.${name}`, request, { timeout: 60_000 })
    expect(answer.headers?.get('Nats-Service-Error')).toMatch(message)
    expect(jsonOf(answer)).toEqual({
      error: { code, message: expect.stringMatching(message), outcome: 'definite' },
    })
  }
})

test('an error of the store reaches the caller with its code', async () => {
  await callGateway('put', { key: 'text', value: 'x' })
  expect(await callGateway('incr', { key: 'text' })).toMatchObject({ error: { code: 'NOT_A_NUMBER' } })
})

test('the gateway is a NATS micro service that tools can list', async () => {
  // The search ends at the first answer, so the long wait only matters on a slow machine.
  const services = nats.services.client({ strategy: RequestStrategy.Count, maxMessages: 1, maxWait: 60_000 })
  const found = []
  for await (const info of await services.info('catenary-main')) found.push(info)
  expect(found).toMatchObject([{ name: 'catenary-main', version: '1.2.3' }])
  expect(found[0]?.endpoints?.map(({ subject }) => subject).sort()).toEqual([...gateway.subjects].sort())
})

test('changes can be read page by page, and are published as they happen', async () => {
  const published: { id: string; change: unknown }[] = []
  const subscription = nats.subscribe('catenary.main.feed.>', {
    callback: (_, message) =>
      published.push({ id: message.headers?.get('Nats-Msg-Id') ?? '', change: jsonOf(message) }),
  })
  await nats.flush()

  const { positions } = await callGateway('changes', { prefix: 'feed:', waitMs: 20 })
  await callGateway('put', { key: 'feed:1', value: 'x' })
  await callGateway('put', { key: 'other', value: 'y' })
  await callGateway('delete', { key: 'feed:1' })

  const page = await callGateway('changes', { prefix: 'feed:', from: positions, waitMs: 500 })
  expect(page['changes']).toEqual([
    { chain: 'c0', seq: expect.any(Number), key: 'feed:1', value: 'x' },
    { chain: 'c0', seq: expect.any(Number), key: 'feed:1', deleted: true },
  ])
  expect(await callGateway('changes', { prefix: 'feed:', from: page['positions'], waitMs: 20 })).toEqual({
    changes: [],
    positions: page['positions'],
  })

  const [first] = page['changes'] as { seq: number }[]
  // A message id consists of the cluster id, the chain, the epoch, the seq and the index of the change.
  await expect.poll(() => published).toContainEqual({ id: `fake.c0.1.${first?.seq}.0`, change: first })
  await expect.poll(() => published.length).toBeGreaterThanOrEqual(3) // one message for each write
  subscription.unsubscribe()
})

test('a value that is too large for the broker is left out of changes, and get fails for it', async () => {
  const { positions } = await callGateway('changes', { prefix: 'long', waitMs: 20 })
  await client.put('long', 'x'.repeat(2_000_000)) // the broker allows 1 MiB
  expect(await callGateway('get', { key: 'long' })).toMatchObject({ error: { code: 'TOO_LARGE' } })
  const { changes } = await callGateway('changes', { prefix: 'long', from: positions, waitMs: 500 })
  expect(changes).toEqual([{ chain: 'c0', seq: expect.any(Number), key: 'long', valueOmitted: true }])
})

test('the length of a value is counted in bytes, and not in characters', async () => {
  const { positions } = await callGateway('changes', { prefix: 'wide', waitMs: 20 })
  await client.put('wide', '€'.repeat(400_000)) // 1.2 MB in UTF-8, which exceeds the broker's 1 MiB
  const { changes } = await callGateway('changes', { prefix: 'wide', from: positions, waitMs: 500 })
  expect(changes).toEqual([{ chain: 'c0', seq: expect.any(Number), key: 'wide', valueOmitted: true }])
})

test('the gateway serves again after a restart of the broker', async () => {
  await broker.restart()
  await expect
    .poll(() => callGateway('incr', { key: 'after' }, { timeoutMs: 300 }).catch(() => null))
    .not.toBeNull()
  expect(logLines).toContain('connected to a broker again')
})

test('changes fails with TIMEOUT, instead of returning an empty page, if no server answers', async () => {
  cluster.intercept = () => 'drop'
  onTestFinished(() => {
    cluster.intercept = () => null
  })
  expect(await callGateway('changes', { prefix: 'quiet', waitMs: 0 })).toMatchObject({
    error: { code: 'TIMEOUT' },
  })
})

test('subscribers of the feed are told of a gap', async () => {
  const gaps = nats.subscribe('catenary.main.feed.gap', { max: 1 })
  await nats.flush()
  // The server refuses to continue the gateway's feed from its position, until the gap is published.
  const failure = { type: 'failure', code: 'POSITION_LOST', message: 'the log is gone' } as const
  cluster.intercept = (_, message) =>
    message.type === 'changes' && message.command.after !== null && gaps.getReceived() === 0
      ? { type: 'failed', call: message.call, failure, map: null }
      : null
  onTestFinished(() => {
    cluster.intercept = () => null
  })
  const gapMessages = []
  for await (const message of gaps) gapMessages.push(jsonOf(message))
  expect(gapMessages).toMatchObject([{ gap: true, positions: { c0: expect.any(Number) } }])
})

test('requests that wait for changes do not block other requests', async () => {
  const request = JSON.stringify({ prefix: 'nothing', waitMs: 30_000 })
  // These requests would use up all 1,024 of `REQUESTS_IN_PROGRESS_MAX` if the gateway let them all wait.
  const waitingRequestCount = 1100
  for (let i = 0; i < waitingRequestCount; i++)
    nats.publish('catenary.main.kv.changes', request, { reply: 'nobody' })
  expect(await callGateway('get', { key: 'absent' })).toEqual({ found: false })
})
