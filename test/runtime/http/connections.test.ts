import { EventEmitter } from 'node:events'
import type { Socket } from 'node:net'
import { expect, test } from 'vitest'
import { HttpConnectionLimiter } from '../../../runtime/http/connections.ts'

class FakeSocket extends EventEmitter {
  destroyed = false
  readonly remoteAddress: string
  readonly remotePort: number

  constructor(remotePort: number, remoteAddress = '10.0.0.1') {
    super()
    this.remotePort = remotePort
    this.remoteAddress = remoteAddress
  }

  destroy(): void {
    this.destroyed = true
  }
}

/** The tests tell connections apart by the client's port, which counts up from 1. */
const closedPorts = (sockets: readonly FakeSocket[]) =>
  sockets.filter(({ destroyed }) => destroyed).map(({ remotePort }) => remotePort)

/** Creates a limiter that allows eight connections in total, and four from any one address. */
function createLimiter() {
  const limiter = new HttpConnectionLimiter(8)
  /** Opens a connection. If the limiter refuses it, the returned socket is already destroyed. */
  const open = (port: number, address?: string) => {
    const socket = new FakeSocket(port, address)
    if (!limiter.admit(socket as unknown as Socket)) socket.destroy()
    return socket
  }
  /** Lets a whole request arrive. Its connection waits for the answer until `finish` is called. */
  const beginRequest = (socket: FakeSocket, { isAuthenticated = true } = {}) => {
    const req = { socket, complete: true }
    const response = Object.assign(new EventEmitter(), { req })
    if (isAuthenticated) limiter.markAuthenticated(socket as never)
    limiter.trackRequest(req as never, response as never)
    return { finish: () => response.emit('close') }
  }
  return { open, beginRequest }
}

test('at the limit, a silent connection is closed before one that sends requests', () => {
  const { open, beginRequest } = createLimiter()
  const active = open(1)
  beginRequest(active).finish()
  const silent = Array.from({ length: 20 }, (_, n) => open(n + 2))
  expect(active.destroyed).toBe(false)
  // The address has four connection slots. `active` keeps one, and the newest connections have the others.
  expect(silent.filter(({ destroyed }) => !destroyed)).toEqual(silent.slice(-3))
})

test('the oldest idle keep-alive connections are closed to make room for new ones', () => {
  const { open, beginRequest } = createLimiter()
  const idle = [1, 2, 3, 4].map((port) => open(port))
  for (const socket of idle) beginRequest(socket).finish()
  const newcomers = [open(5), open(6)]
  expect(closedPorts(idle)).toEqual([1, 2])
  expect(closedPorts(newcomers)).toEqual([])
})

test('a connection that waits for an answer stays, and another address has its own limit', () => {
  const { open, beginRequest } = createLimiter()
  const waiting = [1, 2, 3, 4].map((port) => open(port))
  const [, requestFromPort2] = waiting.map((socket) => beginRequest(socket))
  expect(open(5).destroyed, 'a fifth connection from the same address').toBe(true)
  expect(open(6, '10.0.0.2').destroyed, 'a connection from another address').toBe(false)
  // After its answer, the connection from port 2 is idle, and makes room for the next one.
  requestFromPort2?.finish()
  expect(open(7).destroyed).toBe(false)
  expect(closedPorts(waiting)).toEqual([2])
})

test('an unauthenticated connection is closed to make room, even while it waits for an answer', () => {
  const { open, beginRequest } = createLimiter()
  const waiting = [1, 2, 3, 4].map((port) => open(port))
  for (const socket of waiting) beginRequest(socket, { isAuthenticated: socket.remotePort === 1 })
  expect(open(5).destroyed).toBe(false)
  // The oldest connection, from port 1, is authenticated. So the second oldest is closed.
  expect(closedPorts(waiting)).toEqual([2])
})
