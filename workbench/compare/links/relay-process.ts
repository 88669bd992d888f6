/**
 * The process that carries all connections to the servers of one cluster. It listens on one Unix socket for
 * each caller and port, so it knows both ends of a connection. Unix sockets also have small buffers, so a
 * bandwidth limit soon blocks the sender. The process exits with its parent.
 */
import { once } from 'node:events'
import { renameSync } from 'node:fs'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { NetworkConditions } from '../description/network.ts'
import { relaySocketPath } from './relay-dialing.ts'
import { TrafficShaper } from './shaper.ts'

/** The relay answers each request with an empty message, once it has carried it out. */
export type RelayControlRequest =
  | { readonly type: 'open'; readonly ports: readonly RelayedPort[] }
  /** The hosts of this network have the names of the processes, and not of their positions. */
  | { readonly type: 'network'; readonly network: NetworkConditions }

export interface RelayedPort {
  readonly server: string
  readonly port: number
  /** The servers and clients that may dial this port, each with the path prefix of its Unix sockets. */
  readonly callers: readonly { readonly name: string; readonly via: string }[]
}

/** The time between two attempts to connect to a port that refuses connections. */
const RETRY_MS = 20

const shaper = new TrafficShaper()

/** Accepts connections for one port of a server, and refuses them while the server refuses them. */
class PortRelay {
  readonly #relayed: RelayedPort
  #listeners: Server[] = []

  constructor(relayed: RelayedPort) {
    this.#relayed = relayed
  }

  async listen(): Promise<void> {
    const { callers, port } = this.#relayed
    const listeners = callers.map(async ({ name, via }) => {
      // Node.js deletes the file of a socket when it stops listening. A renamed file stays, so that callers
      // then get ECONNREFUSED, which is how they tell that a server is dead.
      const path = relaySocketPath(via, port)
      const listener = createServer((caller) => this.#onConnection(name, caller))
      await once(listener.listen(`${path}.new`), 'listening')
      renameSync(`${path}.new`, path)
      return listener
    })
    this.#listeners = await Promise.all(listeners)
  }

  #onConnection(callerName: string, caller: Socket): void {
    const { server, port } = this.#relayed
    const callee = connect({ host: '127.0.0.1', port, noDelay: true })
    const closeCallee = shaper.copy({ source: caller, sink: callee, from: callerName, to: server })
    const closeCaller = shaper.copy({ source: callee, sink: caller, from: server, to: callerName })
    for (const socket of [caller, callee]) socket.on('error', () => {}) // `close` follows
    caller.on('close', closeCallee)
    // A caller dials again as soon as its connection closes. By then the relay must know whether to refuse.
    callee.on('close', async () => {
      if (!caller.destroyed && !(await acceptsConnections(port))) void this.#refuseUntilServerIsBack()
      closeCaller()
    })
  }

  async #refuseUntilServerIsBack(): Promise<void> {
    if (this.#listeners.length === 0) return
    for (const listener of this.#listeners.splice(0)) listener.close()
    do await sleep(RETRY_MS)
    while (!(await acceptsConnections(this.#relayed.port)))
    await this.listen()
  }
}

function acceptsConnections(port: number): Promise<boolean> {
  const socket = connect({ host: '127.0.0.1', port })
  return once(socket, 'connect')
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy())
}

process.on('disconnect', () => process.exit())
process.on('message', async (request: RelayControlRequest) => {
  if (request.type === 'network') shaper.setNetwork(request.network)
  else await Promise.all(request.ports.map((port) => new PortRelay(port).listen()))
  process.send?.({})
})
