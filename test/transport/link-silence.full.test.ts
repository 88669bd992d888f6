/** A connection that goes silent is dialled again. A connection whose peer is only slow stays open. */
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'vitest'
import { openTcpServerTransport } from '../../transport/tcp.ts'
import { openTcpClientTransport } from '../../transport/tcp-outbound.ts'
import { EventRecorder, numbered, PATIENT_HANDSHAKE } from './fabrics.ts'

/** This is longer than the silence limit of a connection on loopback, which is about 3 s. */
const BEYOND_SILENCE_LIMIT_MS = 5000

/** Connects the dialler n2 through a firewall to the listener n1, and delivers a first payload. */
async function openConnectionFrom(role: 'client' | 'server') {
  const [diallerEvents, listenerEvents] = [new EventRecorder(), new EventRecorder()]
  const options = { cluster: 'test', host: '127.0.0.1', port: 0, ...PATIENT_HANDSHAKE }
  const listener = await openTcpServerTransport({ self: 'n1', events: listenerEvents, ...options })
  const open = role === 'server' ? openTcpServerTransport : openTcpClientTransport
  const dialler = await open({ self: 'n2', events: diallerEvents, ...options })

  const firewallSockets: (readonly [Socket, Socket])[] = []
  const firewall = createServer((diallerSide) => {
    const listenerSide = connect(listener.address)
    for (const socket of [diallerSide, listenerSide]) socket.on('error', () => {})
    diallerSide.pipe(listenerSide).pipe(diallerSide)
    firewallSockets.push([diallerSide, listenerSide])
  })
  await new Promise<void>((resolve) => firewall.listen(0, '127.0.0.1', resolve))

  dialler.setAddress('n1', { host: '127.0.0.1', port: (firewall.address() as AddressInfo).port })
  dialler.send('n1', numbered(0))
  await listenerEvents.until('the first payload arrives', () => listenerEvents.payloads.length === 1)

  const close = async () => {
    await Promise.all([dialler.close(), listener.close()])
    for (const socket of firewallSockets.flat()) socket.destroy()
    firewall.close()
  }
  return { diallerEvents, listenerEvents, listener, dialler, firewallSockets, [Symbol.asyncDispose]: close }
}

test.concurrent.for(['client', 'server'] as const)(
  'a %s dials again after a firewall has forgotten its connection',
  async (role, { expect }) => {
    await using connection = await openConnectionFrom(role)
    const { diallerEvents, listenerEvents, dialler, firewallSockets } = connection

    // The firewall now discards all bytes, and closes nothing.
    for (const socket of firewallSockets.flat()) socket.unpipe().resume()
    dialler.send('n1', numbered(1))
    await diallerEvents.until('the break is reported', () => diallerEvents.downs.length > 0)
    expect(diallerEvents.downs[0]?.reason).toMatch(/silent for \d+ ms/)

    dialler.send('n1', numbered(2))
    await listenerEvents.until(
      'a payload arrives over a new connection',
      () => listenerEvents.payloads.length === 2,
    )
  },
)

test.concurrent('a connection stays open while it is idle', async ({ expect }) => {
  await using connection = await openConnectionFrom('client')
  await sleep(BEYOND_SILENCE_LIMIT_MS)
  expect(connection.diallerEvents.downs).toEqual([])
})

test.concurrent('a connection stays open while the listener does not read', async ({ expect }) => {
  await using connection = await openConnectionFrom('client')
  connection.listener.setPaused?.('n2', true)
  // Wait until the listener has answered the first payload with a sign of life, which takes 250 ms.
  // Otherwise that answer would count for the second payload too.
  await sleep(1000)
  connection.dialler.send('n1', numbered(1))
  await sleep(BEYOND_SILENCE_LIMIT_MS)
  expect(connection.diallerEvents.downs).toEqual([])
  expect(connection.listenerEvents.payloads, 'only the first payload has arrived').toHaveLength(1)
})

test.concurrent('a connection stays open while a large payload trickles through', async ({ expect }) => {
  await using connection = await openConnectionFrom('client')
  const [diallerSide, listenerSide] = connection.firewallSockets[0] ?? expect.fail('nobody has dialled')
  diallerSide.unpipe()
  const forwardedBytesBefore = listenerSide.bytesWritten
  // The firewall passes on 1 kB a second, so the payload is still incomplete when the test ends.
  const trickle = setInterval(() => listenerSide.write(diallerSide.read(100) ?? ''), 100)
  connection.dialler.send('n1', new Uint8Array(1_000_000))
  await sleep(BEYOND_SILENCE_LIMIT_MS)
  clearInterval(trickle)
  expect(listenerSide.bytesWritten).toBeGreaterThan(forwardedBytesBefore)
  expect(connection.diallerEvents.downs).toEqual([])
  expect(connection.listenerEvents.payloads, 'only the first payload has arrived').toHaveLength(1)
})
