/** Connections that go silent are dialled again. Those whose peer is only slow are not. */
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'vitest'
import { openTcpServerTransport } from '../../transport/tcp.ts'
import { openTcpClientTransport } from '../../transport/tcp-outbound.ts'
import { EventRecorder, numbered, PATIENT_HANDSHAKE } from './fabrics.ts'

/** Longer than a connection on loopback may stay silent. */
const WAIT_MS = 5000

/** Connects a dialler to a server that never sends a payload, through a firewall. */
async function link(isServer: boolean) {
  // `near` records the events of the dialler, and `far` those of the server.
  const [near, far] = [new EventRecorder(), new EventRecorder()]
  const options = { cluster: 'test', host: '127.0.0.1', port: 0, ...PATIENT_HANDSHAKE }
  const server = await openTcpServerTransport({ self: 'n1', events: far, ...options })
  const open = isServer ? openTcpServerTransport : openTcpClientTransport
  const dialler = await open({ self: 'n2', events: near, ...options })
  const pairs: (readonly [Socket, Socket])[] = []
  const firewall = createServer((one) => {
    const other = connect(server.address)
    for (const socket of [one, other]) socket.on('error', () => {})
    one.pipe(other).pipe(one)
    pairs.push([one, other])
  })
  await new Promise<void>((resolve) => firewall.listen(0, '127.0.0.1', resolve))
  dialler.setAddress('n1', { host: '127.0.0.1', port: (firewall.address() as AddressInfo).port })
  dialler.send('n1', numbered(0))
  await far.until('the first payload arrives', () => far.payloads.length === 1)
  const close = async () => {
    await Promise.all([dialler.close(), server.close()])
    for (const socket of pairs.flat()) socket.destroy()
    firewall.close()
  }
  return { near, far, server, dialler, pairs, [Symbol.asyncDispose]: close }
}

test.concurrent.for([
  ['client', false],
  ['server', true],
] as const)(
  'a %s dials again after a firewall has forgotten its connection',
  async ([, isServer], { expect }) => {
    await using ends = await link(isServer)
    const { near, far, dialler, pairs } = ends
    // The firewall now discards all bytes, and closes nothing.
    for (const socket of pairs.flat()) socket.unpipe().resume()
    dialler.send('n1', numbered(1))
    await near.until('the link is reported as broken', () => near.downs.length > 0)
    expect(near.downs[0]?.reason).toMatch(/silent for \d+ ms/)
    dialler.send('n1', numbered(2))
    await far.until('a payload arrives over a new connection', () => far.payloads.length === 2)
  },
)

test.concurrent('a connection stays while it is idle', async ({ expect }) => {
  await using ends = await link(false)
  await sleep(WAIT_MS)
  expect(ends.near.downs).toEqual([])
})

test.concurrent('a connection stays while the listener does not read', async ({ expect }) => {
  await using ends = await link(false)
  ends.server.setPaused?.('n2', true)
  await sleep(1000)
  ends.dialler.send('n1', numbered(1))
  await sleep(WAIT_MS)
  expect(ends.near.downs).toEqual([])
  expect(ends.far.payloads).toHaveLength(1)
})

test.concurrent('a connection stays while a large payload trickles through', async ({ expect }) => {
  await using ends = await link(false)
  const [one, other] = ends.pairs[0] ?? []
  one?.unpipe()
  const trickle = setInterval(() => other?.write(one?.read(100) ?? ''), 100)
  ends.dialler.send('n1', new Uint8Array(1_000_000))
  await sleep(WAIT_MS)
  clearInterval(trickle)
  expect(ends.near.downs).toEqual([])
  expect(ends.far.payloads).toHaveLength(1)
})
