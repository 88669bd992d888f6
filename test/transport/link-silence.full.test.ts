/** A connection that goes silent is dialled again. A connection whose peer is only slow stays open. */
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'vitest'
import { openTcpServerTransport } from '../../transport/tcp.ts'
import { openTcpClientTransport } from '../../transport/tcp-outbound.ts'
import { EventRecorder, numbered, PATIENT_HANDSHAKE } from './fabrics.ts'

/** This is longer than the silence limit of a connection on loopback, which is about 3 s. */
const BEYOND_SILENCE_LIMIT_MS = 5000

/** Connects a dialler to a server that never sends a payload, through a firewall. */
async function openConnectionFrom(role: 'client' | 'server') {
  const [diallerEvents, serverEvents] = [new EventRecorder(), new EventRecorder()]
  const options = { cluster: 'test', host: '127.0.0.1', port: 0, ...PATIENT_HANDSHAKE }
  const server = await openTcpServerTransport({ self: 'n1', events: serverEvents, ...options })
  const open = role === 'server' ? openTcpServerTransport : openTcpClientTransport
  const dialler = await open({ self: 'n2', events: diallerEvents, ...options })

  const firewallSockets: (readonly [Socket, Socket])[] = []
  const firewall = createServer((diallerSide) => {
    const serverSide = connect(server.address)
    for (const socket of [diallerSide, serverSide]) socket.on('error', () => {})
    diallerSide.pipe(serverSide).pipe(diallerSide)
    firewallSockets.push([diallerSide, serverSide])
  })
  await new Promise<void>((resolve) => firewall.listen(0, '127.0.0.1', resolve))

  dialler.setAddress('n1', { host: '127.0.0.1', port: (firewall.address() as AddressInfo).port })
  dialler.send('n1', numbered(0))
  await serverEvents.until('the first payload arrives', () => serverEvents.payloads.length === 1)

  const close = async () => {
    await Promise.all([dialler.close(), server.close()])
    for (const socket of firewallSockets.flat()) socket.destroy()
    firewall.close()
  }
  return { diallerEvents, serverEvents, server, dialler, firewallSockets, [Symbol.asyncDispose]: close }
}

test.concurrent.for(['client', 'server'] as const)(
  'a %s dials again after a firewall has forgotten its connection',
  async (role, { expect }) => {
    await using connection = await openConnectionFrom(role)
    const { diallerEvents, serverEvents, dialler, firewallSockets } = connection

    // The firewall now discards all bytes, and closes nothing.
    for (const socket of firewallSockets.flat()) socket.unpipe().resume()
    dialler.send('n1', numbered(1))
    await diallerEvents.until('the break is reported', () => diallerEvents.downs.length > 0)
    expect(diallerEvents.downs[0]?.reason).toMatch(/silent for \d+ ms/)

    dialler.send('n1', numbered(2))
    await serverEvents.until(
      'a payload arrives over a new connection',
      () => serverEvents.payloads.length === 2,
    )
  },
)

test.concurrent('a connection stays open while it is idle', async ({ expect }) => {
  await using connection = await openConnectionFrom('client')
  await sleep(BEYOND_SILENCE_LIMIT_MS)
  expect(connection.diallerEvents.downs).toEqual([])
})

test.concurrent('a connection stays open while the server does not read', async ({ expect }) => {
  await using connection = await openConnectionFrom('client')
  connection.server.setPaused?.('n2', true)
  // Wait until the server has answered the first payload with a sign of life, which takes 250 ms. Otherwise
  // that answer would count for the second payload too.
  await sleep(1000)
  connection.dialler.send('n1', numbered(1))
  await sleep(BEYOND_SILENCE_LIMIT_MS)
  expect(connection.diallerEvents.downs).toEqual([])
  expect(connection.serverEvents.payloads, 'only the first payload has arrived').toHaveLength(1)
})

test.concurrent('a connection stays open while a large payload trickles through', async ({ expect }) => {
  await using connection = await openConnectionFrom('client')
  const [diallerSide, serverSide] = connection.firewallSockets[0] ?? expect.fail('nobody has dialled')
  diallerSide.unpipe()
  const forwardedBytesBefore = serverSide.bytesWritten
  // The firewall passes on 1 kB a second, so the payload is still incomplete when the test ends.
  const trickle = setInterval(() => serverSide.write(diallerSide.read(100) ?? ''), 100)
  connection.dialler.send('n1', new Uint8Array(1_000_000))
  await sleep(BEYOND_SILENCE_LIMIT_MS)
  clearInterval(trickle)
  expect(serverSide.bytesWritten).toBeGreaterThan(forwardedBytesBefore)
  expect(connection.diallerEvents.downs).toEqual([])
  expect(connection.serverEvents.payloads, 'only the first payload has arrived').toHaveLength(1)
})
