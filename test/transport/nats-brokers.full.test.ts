/**
 * The transport over realistic brokers: with credentials, TLS, leaf nodes, clusters, slow consumers and bad
 * networks.
 */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { findFreePorts } from '../../server/node/process/free-ports.ts'
import { openNatsTransport } from '../../transport/nats.ts'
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

async function broker(name: string, config: string, args: readonly string[] = []) {
  const server = await startNatsServer({ args: ['-c', writeTempFile(`${name}.conf`, config), ...args] })
  onTestFinished(() => server.dispose())
  return server
}

async function openNode(url: string, self: string, events = new EventRecorder()) {
  const transport = await openNatsTransport({ url, self, cluster: 'test', events })
  onTestFinished(() => transport.close() as Promise<void>)
  return { transport, recorder: events, url }
}

/** Sends one payload from one node to the other, and one back. */
async function exchangePayloads(
  one: Awaited<ReturnType<typeof openNode>>,
  other: Awaited<ReturnType<typeof openNode>>,
): Promise<void> {
  for (const [from, to] of [
    [one, other],
    [other, one],
  ] as const) {
    const payloadsBefore = to.recorder.payloads.length
    // Retry, because a subscription takes a moment to reach the other brokers. Until then the transport
    // reports that there is no listener.
    const retryTimer = setInterval(() => from.transport.send(to.transport.self, numbered(1)), 50)
    await to.recorder
      .until('a payload', () => to.recorder.payloads.length > payloadsBefore)
      .finally(() => clearInterval(retryTimer))
  }
}

describe('the login at a broker', () => {
  const secret = 'tell-nobody'
  const nkey = makeNkey()
  const operator = makeOperator()
  const cases = [
    [
      'a user and the file of a password',
      `authorization { user: u, password: ${secret} }`,
      () => `user=u&password=${writeTempFile('password', `${secret}\n`)}`,
    ],
    [
      'the file of a token',
      `authorization { token: ${secret} }`,
      () => `token=${writeTempFile('token', secret)}`,
    ],
    [
      'the file of an nkey',
      `authorization { users: [{ nkey: ${nkey.publicKey} }] }`,
      () => `nkey=${writeTempFile('nkey', nkey.seed)}`,
    ],
    ['a file of credentials', operator.config, () => `creds=${writeTempFile('user.creds', operator.creds)}`],
  ] as const

  test.each(cases)('works with %s', async (name, config, query) => {
    const server = await broker(name.replaceAll(' ', '-'), config)
    const url = `${server.url}?${query()}`
    await exchangePayloads(await openNode(url, 'n1'), await openNode(url, 'n2'))
    const refused = await openNode(server.url, 'n3').then(
      () => null,
      (error: Error) => error,
    )
    expect(refused).toMatchObject({
      code: 'CONNECTION_LOST',
      message: expect.stringMatching(/does it accept our credentials/),
    })
    const wrong = server.url.replace('//', `//u:${secret}x@`)
    const error = await openNode(wrong, 'n4').then(
      () => null,
      (reason: Error) => reason,
    )
    expect(error?.message).not.toContain(secret)
  })

  test('a missing credentials file is refused, and so are several kinds of login at once', async () => {
    await expect(openNode('nats://127.0.0.1:1?creds=/no/such/file', 'n1')).rejects.toThrow(/ENOENT.*no\/such/)
    await expect(openNode('nats://token@127.0.0.1:1?user=u', 'n1')).rejects.toThrow(/one kind of login/)
  })
})

test('with TLS both certificates are checked, and nothing is sent without TLS', async () => {
  const { folder: made, ca, cert, key } = makeCertificates()
  onTestFinished(() => rmSync(made, { recursive: true, force: true }))
  const tls = `tls { cert_file: "${cert}", key_file: "${key}", ca_file: "${ca}", verify: true }`
  const server = await broker('tls', tls)
  const url = `${server.url}?ca=${ca}&cert=${cert}&key=${key}`
  await exchangePayloads(await openNode(url, 'n1'), await openNode(url, 'n2'))
  await expect(openNode(`${server.url}?ca=${ca}`, 'n3')).rejects.toThrow(/does it accept our credentials/)
  await expect(openNode(`${server.url}?tls=true`, 'n4')).rejects.toThrow(/certificate/)
  const open = await broker('open', '')
  await expect(openNode(`${open.url}?ca=${ca}`, 'n5')).rejects.toThrow(/TLS is required/)
})

test('nodes at a leaf node and at its hub reach each other', async () => {
  const [leafPort = 0] = await findFreePorts(1)
  const hub = await broker('hub', `leafnodes { listen: "127.0.0.1:${leafPort}" }`)
  const leaf = await broker(
    'leaf',
    `leafnodes { remotes: [{ url: "nats://127.0.0.1:${leafPort}" }], reconnect: 1 }`,
  )
  const [here, there] = [await openNode(hub.url, 'n1'), await openNode(leaf.url, 'n2')]
  await exchangePayloads(here, there)
  const downsBefore = here.recorder.downs.length
  here.transport.send('n9', numbered(1))
  await here.recorder.until('nobody is there', () => here.recorder.downs.length > downsBefore)
  await hub.restart()
  await exchangePayloads(here, there)
})

test('a cluster of three brokers: the one that a node uses dies, and the node goes on at another', async () => {
  const ports = await findFreePorts(3)
  const routes = ports.map((port) => `nats://127.0.0.1:${port}`).join(',')
  const brokers = await Promise.all(
    ports.map((port, i) =>
      broker(`b${i}`, '', [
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
  if (first === undefined || second === undefined) throw new Error('there are three')
  // Each node knows one broker, and learns of the other brokers from it.
  const [one, other] = [await openNode(first.url, 'n1'), await openNode(second.url, 'n2')]
  await exchangePayloads(one, other)
  await first.stop()
  await one.recorder.until('the broker is missed', () => one.recorder.downs.length > 0)
  await exchangePayloads(one, other)
})

test('a slow consumer is cut off by the broker, hears of the gap before what follows it, and goes on', async () => {
  const server = await broker('slow', 'max_pending: 1048576\nwrite_deadline: "500ms"')
  const proxy = await startNatsProxy(server.url)
  onTestFinished(() => proxy.close())
  const [fast, slow] = [await openNode(server.url, 'n1'), await openNode(proxy.url, 'n2')]
  await exchangePayloads(fast, slow)
  const payloadsBefore = slow.recorder.payloads.length
  // The proxy stops reading from the broker, so the messages for n2 pile up there.
  proxy.deaf = true
  const payload = new Uint8Array(512 * 1024)
  for (let n = 0; n < 64; n++) {
    const numberedPayload = payload.slice()
    numberedPayload.set(numbered(n))
    fast.transport.send('n2', numberedPayload)
    fast.transport.flush()
    await new Promise((resolve) => setImmediate(resolve))
  }
  // The broker has dropped the slow node, and tells every sender that there is no listener.
  const retryTimer = setInterval(() => fast.transport.send('n2', numbered(1)), 50)
  await fast.recorder
    .until('the broker has had enough', () => fast.recorder.downs.length > 0)
    .finally(() => clearInterval(retryTimer))
  expect(slow.recorder.downs).toEqual([])
  proxy.deaf = false
  await slow.recorder.until('the gap is told of', () => slow.recorder.downs.length > 0)
  await exchangePayloads(fast, slow)
  // Leave out the payloads of 4 bytes, which only probed the link.
  const largePayloads = slow.recorder.payloads
    .slice(payloadsBefore)
    .filter(({ payload }) => payload.length > 4)
  const numbers = largePayloads.map((item) => numberOf(item.payload))
  expect(numbers).toEqual([...numbers].sort((a, b) => a - b))
  expect(new Set(numbers).size).toBe(numbers.length)
})

test('a connection that goes silent is dialled again, also if it only listens or has a full buffer', async () => {
  const server = await broker('silent', '')
  const proxy = await startNatsProxy(server.url)
  onTestFinished(() => proxy.close())
  const direct = await openNode(server.url, 'n1')
  const [idle, busy] = [await openNode(proxy.url, 'n2'), await openNode(proxy.url, 'n3')]
  await exchangePayloads(direct, idle)
  await exchangePayloads(direct, busy)
  proxy.forget()
  await sleep(1500) // a ping is in flight before the buffer fills
  for (let n = 0; n < 32; n++) busy.transport.send('n1', new Uint8Array(512 * 1024))
  for (const node of [idle, busy]) {
    await node.recorder.until('the link is reported as broken', () => node.recorder.downs.length > 0)
    await exchangePayloads(direct, node)
  }
})

test('on a lossy network, payloads arrive in order and once, and every gap is reported first', async () => {
  // A seeded linear congruential generator decides which messages are lost.
  let state = 7
  const draw = () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return state / 0x1_0000_0000
  }
  const server = await broker('lossy', '')
  const proxy = await startNatsProxy(server.url, draw)
  onTestFinished(() => proxy.close())
  const received: (number | 'gap')[] = []
  const recorder = new EventRecorder()
  const events = {
    onPayload: (from: string, payload: Uint8Array) => {
      received.push(numberOf(payload))
      recorder.onPayload(from, payload)
    },
    onDown: (peer: string, reason: string) => {
      received.push('gap')
      recorder.onDown(peer, reason)
    },
  }
  const { transport } = await openNode(server.url, 'n1')
  const receiver = await openNatsTransport({ url: proxy.url, self: 'n2', cluster: 'test', events })
  onTestFinished(() => receiver.close() as Promise<void>)
  proxy.loss = 0.05
  proxy.delayMs = 5
  for (let n = 0; n < 500; n++) {
    transport.send('n2', numbered(n))
    transport.flush()
    if (n % 10 === 0) await new Promise((resolve) => setTimeout(resolve, 1))
  }
  // The number 500 marks the end. It is repeated, because it may be lost too.
  const flush = setInterval(() => transport.send('n2', numbered(500)), 20)
  await recorder.until('the end', () => received.includes(500)).finally(() => clearInterval(flush))
  const numbers = received.filter((item) => item !== 'gap')
  expect(proxy.lost).toBeGreaterThan(5)
  expect(numbers.length).toBeGreaterThan(300)
  let [last, wasGapReported] = [-1, false]
  for (const item of received) {
    if (item === 'gap') wasGapReported = true
    else if (item === 500) break
    else {
      expect(item).toBeGreaterThan(last)
      if (item !== last + 1) expect(wasGapReported).toBe(true)
      ;[last, wasGapReported] = [item, false]
    }
  }
})
