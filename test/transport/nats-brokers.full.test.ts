/**
 * The transport over realistic brokers: with credentials, TLS, leaf brokers, clusters, slow consumers and
 * bad networks. A *node* is one end of the transport, and never a broker.
 */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { findFreePorts } from '../../server/node/process/free-ports.ts'
import { openNatsTransport } from '../../transport/nats.ts'
import { Rng } from '../../workbench/sim/kernel/rng.ts'
import { makeCertificates, makeNkey, makeOperator } from '../support/nats-credentials.ts'
import { startNatsProxy } from '../support/nats-proxy.ts'
import { startNatsServer } from '../support/nats-server.ts'
import { EventRecorder, numbered, numberOf } from './fabrics.ts'

const folder = mkdtempSync(join(tmpdir(), 'catenary-nats-'))
afterAll(() => rmSync(folder, { recursive: true, force: true }))

function writeTempFile(name: string, text: string): string {
  const path = join(folder, name)
  writeFileSync(path, text)
  return path
}

async function startBroker(name: string, config: string, args: readonly string[] = []) {
  const broker = await startNatsServer({ args: ['-c', writeTempFile(`${name}.conf`, config), ...args] })
  onTestFinished(() => broker.dispose())
  return broker
}

async function openNode(url: string, self: string, recorder = new EventRecorder()) {
  const transport = await openNatsTransport({ url, self, cluster: 'test', events: recorder })
  onTestFinished(() => transport.close() as Promise<void>)
  return { transport, recorder }
}

type NatsNode = Awaited<ReturnType<typeof openNode>>

const PROBE = numbered(1)
const LARGE_PAYLOAD_BYTES = 512 * 1024

/** Sends a small payload repeatedly until `done` settles. */
async function probeUntil(from: NatsNode, to: NatsNode, done: Promise<void>): Promise<void> {
  const timer = setInterval(() => from.transport.send(to.transport.self, PROBE), 50)
  await done.finally(() => clearInterval(timer))
}

/** Delivers a payload. It retries, because a subscription takes a moment to reach the other brokers. */
async function deliverPayload(from: NatsNode, to: NatsNode): Promise<void> {
  const countBefore = to.recorder.payloads.length
  const arrived = to.recorder.until('a payload arrives', () => to.recorder.payloads.length > countBefore)
  await probeUntil(from, to, arrived)
}

async function exchangePayloads(one: NatsNode, other: NatsNode): Promise<void> {
  await deliverPayload(one, other)
  await deliverPayload(other, one)
}

const waitForLinkDown = ({ recorder }: NatsNode) =>
  recorder.until('a link is reported down', () => recorder.downs.length > 0)

async function sendLargePayload(from: NatsNode, to: NatsNode, number: number): Promise<void> {
  const payload = new Uint8Array(LARGE_PAYLOAD_BYTES)
  payload.set(numbered(number))
  from.transport.send(to.transport.self, payload)
  from.transport.flush()
  await new Promise((resolve) => setImmediate(resolve))
}

describe('the login at a broker', () => {
  const secret = 'tell-nobody'
  const nkey = makeNkey()
  const operator = makeOperator()
  const logins = [
    {
      name: 'password',
      brokerConfig: `authorization { user: u, password: ${secret} }`,
      urlQuery: () => `user=u&password=${writeTempFile('password', `${secret}\n`)}`,
    },
    {
      name: 'token',
      brokerConfig: `authorization { token: ${secret} }`,
      urlQuery: () => `token=${writeTempFile('token', secret)}`,
    },
    {
      name: 'nkey',
      brokerConfig: `authorization { users: [{ nkey: ${nkey.publicKey} }] }`,
      urlQuery: () => `nkey=${writeTempFile('nkey', nkey.seed)}`,
    },
    {
      name: 'credentials',
      brokerConfig: operator.config,
      urlQuery: () => `creds=${writeTempFile('user.creds', operator.creds)}`,
    },
    {
      name: 'windows-credentials',
      brokerConfig: operator.config,
      urlQuery: () => {
        const saved = `\uFEFF${operator.creds.trimEnd().replaceAll('\n', '\r\n')}`
        return `creds=${writeTempFile('windows.creds', saved)}`
      },
    },
  ]

  test.each(logins)('works with the $name in a file, and a refusal shows no password', async (login) => {
    const broker = await startBroker(login.name, login.brokerConfig)
    const url = `${broker.url}?${login.urlQuery()}`
    await exchangePayloads(await openNode(url, 'n1'), await openNode(url, 'n2'))

    // This URL has no login.
    await expect(openNode(broker.url, 'n3')).rejects.toMatchObject({
      code: 'CONNECTION_LOST',
      message: expect.stringMatching(/does it accept our credentials/),
    })

    const urlWithWrongPassword = broker.url.replace('//', `//u:${secret}x@`)
    await expect(openNode(urlWithWrongPassword, 'n4')).rejects.toMatchObject({
      message: expect.not.stringContaining(secret),
    })
  })

  test('a missing credentials file is refused, and so are several kinds of login at once', async () => {
    await expect(openNode('nats://127.0.0.1:1?creds=/no/such/file', 'n1')).rejects.toThrow(/ENOENT.*no\/such/)
    await expect(openNode('nats://token@127.0.0.1:1?user=u', 'n1')).rejects.toThrow(/one kind of login/)
  })
})

test('with TLS both certificates are checked, and a broker without TLS is refused', async () => {
  const { folder: certificateFolder, ca, cert, key } = makeCertificates()
  onTestFinished(() => rmSync(certificateFolder, { recursive: true, force: true }))
  const tls = `tls { cert_file: "${cert}", key_file: "${key}", ca_file: "${ca}", verify: true }`
  const broker = await startBroker('tls', tls)
  const url = `${broker.url}?ca=${ca}&cert=${cert}&key=${key}`
  await exchangePayloads(await openNode(url, 'n1'), await openNode(url, 'n2'))

  // The node n3 has no certificate to show. The node n4 does not know the CA of the broker's certificate.
  await expect(openNode(`${broker.url}?ca=${ca}`, 'n3')).rejects.toThrow(/does it accept our credentials/)
  await expect(openNode(`${broker.url}?tls=true`, 'n4')).rejects.toThrow(/certificate/)

  const withoutTls = await startBroker('open', '')
  await expect(openNode(`${withoutTls.url}?ca=${ca}`, 'n5')).rejects.toThrow(/TLS is required/)
})

test('nodes at a leaf broker and at its hub reach each other, also after the hub has restarted', async () => {
  const [leafPort = 0] = await findFreePorts(1)
  const hub = await startBroker('hub', `leafnodes { listen: "127.0.0.1:${leafPort}" }`)
  const leaf = await startBroker(
    'leaf',
    `leafnodes { remotes: [{ url: "nats://127.0.0.1:${leafPort}" }], reconnect: 1 }`,
  )
  const [atHub, atLeaf] = [await openNode(hub.url, 'at-hub'), await openNode(leaf.url, 'at-leaf')]
  await exchangePayloads(atHub, atLeaf)

  // A payload for a node that exists at neither broker is reported as lost.
  const downsBefore = atHub.recorder.downs.length
  atHub.transport.send('absent', numbered(1))
  await atHub.recorder.until('the absent node is reported', () => atHub.recorder.downs.length > downsBefore)

  await hub.restart()
  await exchangePayloads(atHub, atLeaf)
})

test('a node whose broker dies goes on at another broker of the same cluster', async () => {
  const ports = await findFreePorts(3)
  const routes = ports.map((port) => `nats://127.0.0.1:${port}`).join(',')
  const brokers = await Promise.all(
    ports.map((port, i) =>
      startBroker(`b${i}`, '', [
        '--cluster_name',
        'x',
        '--cluster',
        `nats://127.0.0.1:${port}`,
        '--routes',
        routes,
      ]),
    ),
  )
  const [first, second] = brokers
  if (first === undefined || second === undefined) throw new Error('expected at least two brokers')

  // Each node knows one broker, and learns of the other brokers from it.
  const [n1, n2] = [await openNode(first.url, 'n1'), await openNode(second.url, 'n2')]
  await exchangePayloads(n1, n2)

  await first.stop()
  await waitForLinkDown(n1)
  await exchangePayloads(n1, n2)
})

test('a slow consumer is cut off by the broker, is told of the gap, and then receives again', async () => {
  const broker = await startBroker('slow', 'max_pending: 1048576\nwrite_deadline: "500ms"')
  const proxy = await startNatsProxy(broker.url)
  onTestFinished(() => proxy.close())
  const [fast, slow] = [await openNode(broker.url, 'fast'), await openNode(proxy.url, 'slow')]
  await exchangePayloads(fast, slow)
  const receivedNumbers = () =>
    slow.recorder.payloads
      .filter(({ payload }) => payload.length === LARGE_PAYLOAD_BYTES)
      .map(({ payload }) => numberOf(payload))

  // The proxy stops reading from the broker, so the messages for the slow node pile up there.
  proxy.deaf = true
  const floodCount = 64
  for (let n = 0; n < floodCount; n++) await sendLargePayload(fast, slow, n)
  // The broker drops the slow node, and then tells every sender that nobody is subscribed.
  await probeUntil(fast, slow, waitForLinkDown(fast))
  expect(slow.recorder.downs).toEqual([])

  proxy.deaf = false
  await waitForLinkDown(slow)
  await exchangePayloads(fast, slow)

  // A part of the flood is lost. The rest, and one more payload, arrive in order and once.
  const lastNumber = floodCount
  await sendLargePayload(fast, slow, lastNumber)
  await slow.recorder.until('the last payload arrives', () => receivedNumbers().includes(lastNumber))
  const numbers = receivedNumbers()
  expect(numbers.length).toBeLessThan(floodCount)
  expect(numbers).toEqual([...numbers].sort((a, b) => a - b))
  expect(new Set(numbers).size).toBe(numbers.length)
})

test('a silent connection is dialled again, whether its node is idle or has a full send buffer', async () => {
  const broker = await startBroker('silent', '')
  const proxy = await startNatsProxy(broker.url)
  onTestFinished(() => proxy.close())
  const direct = await openNode(broker.url, 'direct')
  const [idle, busy] = [await openNode(proxy.url, 'idle'), await openNode(proxy.url, 'busy')]
  await exchangePayloads(direct, idle)
  await exchangePayloads(direct, busy)

  // Like a firewall, the proxy stops passing bytes on the open connections, and closes none of them.
  proxy.forget()
  await sleep(1500) // lets each node send a ping before the buffer of the busy one fills
  for (let n = 0; n < 32; n++) busy.transport.send('direct', new Uint8Array(LARGE_PAYLOAD_BYTES))

  for (const node of [idle, busy]) {
    await waitForLinkDown(node)
    await exchangePayloads(direct, node)
  }
})

/** The number of a payload that has arrived, or the report of a loss. */
type Arrival = number | 'gap'

class ArrivalRecorder extends EventRecorder {
  readonly arrivals: Arrival[] = []

  override onPayload(from: string, payload: Uint8Array): void {
    this.arrivals.push(numberOf(payload))
    super.onPayload(from, payload)
  }

  override onDown(peer: string, reason: string): void {
    this.arrivals.push('gap')
    super.onDown(peer, reason)
  }
}

function expectAscendingWithGapsReported(arrivals: readonly Arrival[]): void {
  let nextNumber = 0
  for (const [index, arrival] of arrivals.entries()) {
    if (arrival === 'gap') continue
    expect(arrival).toBeGreaterThanOrEqual(nextNumber)
    if (arrival > nextNumber) expect(arrivals[index - 1], `before payload ${arrival}`).toBe('gap')
    nextNumber = arrival + 1
  }
}

test('on a lossy network, payloads arrive in order and once, and every gap is reported first', async () => {
  const broker = await startBroker('lossy', '')
  const rng = new Rng(7)
  const proxy = await startNatsProxy(broker.url, () => rng.fraction())
  onTestFinished(() => proxy.close())
  const { transport: sender } = await openNode(broker.url, 'sender')
  const receiver = new ArrivalRecorder()
  const { arrivals } = receiver
  await openNode(proxy.url, 'receiver', receiver)
  proxy.loss = 0.05
  proxy.delayMs = 5

  const lastNumber = 500
  for (let n = 0; n < lastNumber; n++) {
    sender.send('receiver', numbered(n))
    sender.flush()
    if (n % 10 === 0) await sleep(1)
  }
  // The last payload is repeated, because it may be lost too.
  const retryTimer = setInterval(() => sender.send('receiver', numbered(lastNumber)), 20)
  await receiver
    .until('the last payload arrives', () => arrivals.includes(lastNumber))
    .finally(() => clearInterval(retryTimer))

  // At a loss of 5 %, about 25 of the 500 payloads are lost.
  expect(proxy.lost, 'some payloads are lost').toBeGreaterThan(5)
  expect(receiver.payloads.length, 'most payloads arrive').toBeGreaterThan(300)
  expectAscendingWithGapsReported(arrivals.slice(0, arrivals.indexOf(lastNumber)))
})

test('a node that may not subscribe reports that, and goes on once it has the permission', async () => {
  const config = (permissions: string) =>
    `authorization { users = [{ user: u, password: p, permissions: { ${permissions} } }] }`
  const broker = await startBroker('denying', config('subscribe: { deny: "catenary.>" }'))
  const url = broker.url.replace('//', '//u:p@')
  const [a, b] = await Promise.all([openNode(url, 'a'), openNode(url, 'b')])
  await expect
    .poll(() => JSON.stringify(a.recorder.errors))
    .toContain('Permissions Violation for Subscription')

  writeTempFile('denying.conf', config(''))
  await broker.restart()
  await exchangePayloads(a, b)
})
