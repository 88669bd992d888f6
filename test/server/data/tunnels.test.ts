/**
 * A tunnel lets a client reach another process of the cluster through one server. These tests join the
 * client's end directly to the server's end, without a transport.
 */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { expect, onTestFinished, test, vi } from 'vitest'
import { type Principal, UNRESTRICTED_PRINCIPAL } from '../../../protocol/access.ts'
import { FrameError } from '../../../protocol/frame.ts'
import { ServerTunnels } from '../../../server/data/process/tunnels.ts'
import { listen } from '../../../transport/listen.ts'
import { Tunnel } from '../../../transport/tunnel.ts'

const ORDINARY_USER: Principal = { name: 'ann', member: false, grants: [] }
const ADMIN = UNRESTRICTED_PRINCIPAL

/**
 * Starts an echo server, and the tunnels of a server. These take the echo server for the only data server of
 * their cluster, or for its only coordinator.
 * @returns a function that opens a tunnel for a user, by default to the echo server.
 */
async function startEcho(role: 'server' | 'coordinator') {
  const echo = createServer({ allowHalfOpen: true }, (socket) => socket.on('error', () => {}).pipe(socket))
  await listen(echo, { host: '127.0.0.1', port: 0 }, () => {})
  const address = { host: '127.0.0.1', port: (echo.address() as { port: number }).port }
  const ends = new Map<string, Tunnel>()
  const send = (to: string, payload: Uint8Array) => setImmediate(() => ends.get(to)?.onPayload(payload))
  const tunnels = new ServerTunnels({
    transport: () => ({ send }) as never,
    view: { map: { addresses: role === 'server' ? { n1: address } : {} }, httpListeners: new Map() } as never,
    coordinators: () => (role === 'coordinator' ? [`127.0.0.1:${address.port}`] : []),
  })
  onTestFinished(() => {
    for (const id of ends.keys()) tunnels.onDown(id)
    echo.close()
  })
  return (principal: Principal, target = `127.0.0.1:${address.port}`) => {
    const id = `tunnel-${ends.size}`
    const tunnel = new Tunnel((payload) => tunnels.onPayload(id, payload, principal))
    ends.set(id, tunnel)
    tunnels.onPayload(id, Buffer.from(target), principal)
    return tunnel
  }
}

const errorOf = async (tunnel: Tunnel): Promise<string> => (await once(tunnel, 'error'))[0].message

test('a tunnel carries more bytes than its window in both directions, and passes on the end of the stream', async () => {
  const open = await startEcho('server')
  const tunnel = open(ORDINARY_USER)
  const bytes = randomBytes(5_000_000) // the window, which limits the unacknowledged data, is 1 MiB
  expect((await buffer(tunnel.end(bytes))).equals(bytes)).toBe(true)
})

test('a tunnel leads only to the cluster, and to a coordinator only for an admin', async () => {
  const open = await startEcho('coordinator')
  for (const target of ['127.0.0.1:1', '', 'no address'])
    expect(await errorOf(open(ADMIN, target))).toContain('opens no tunnel')
  expect(await errorOf(open(ORDINARY_USER))).toContain('opens no tunnel')
  expect(`${await buffer(open(ADMIN).end('hello'))}`).toBe('hello')
})

test('a user who is not an admin may have 16 tunnels, and other users can still open theirs', async () => {
  const open = await startEcho('server')
  for (let i = 0; i < 16; i++) open(ORDINARY_USER)
  expect(await errorOf(open(ORDINARY_USER))).toContain('too many tunnels')
  expect(`${await buffer(open({ ...ORDINARY_USER, name: 'bob' }).end('hello'))}`).toBe('hello')
})

test('a tunnel that nobody reads sends no acks, and refuses data beyond its window', () => {
  const send = vi.fn()
  const tunnel = new Tunnel(send)
  const sendPieces = () => {
    // Each payload is the type byte 0 (data), and 64 KiB. The window holds only 16 of them.
    for (let i = 0; i < 20; i++) tunnel.onPayload(new Uint8Array(1 + 64 * 1024))
  }
  expect(sendPieces).toThrow(new FrameError('a tunnel has too many unacknowledged pieces'))
  expect(send).not.toHaveBeenCalled()
})
