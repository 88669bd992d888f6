import type { ClientConnection, ClientSocket } from '../../../coordinator/zookeeper/client-connection.ts'
import type { ZookeeperListener } from '../../../coordinator/zookeeper/zookeeper-listener.ts'
import type { ConnectionEndpointHandlers, SimConnectionEndpoint } from '../kernel/connection.ts'
import type { SimProcess } from '../kernel/process.ts'

/**
 * Connects a client to a coordinator's listener, over a link that carries bytes.
 *
 * @returns the handlers for the link's events, or null if the listener rejects the client.
 */
export function acceptCoordinatorClient(
  process: SimProcess,
  listener: ZookeeperListener,
  link: SimConnectionEndpoint,
  from: string,
): ConnectionEndpointHandlers | null {
  const socket = new SimSocket(process, link, from)
  const connection = listener.accept(socket)
  if (connection === null) return null
  socket.connection = connection
  return {
    onReceive: (payload) => socket.onReceive(payload as Uint8Array),
    onDown: () => socket.onClosed(),
  }
}

/**
 * The coordinator's end of a client's link, wrapped as a socket for the listener. Its methods never call back
 * synchronously.
 */
class SimSocket implements ClientSocket {
  readonly remoteAddress: string
  readonly remotePort = 0
  connection: ClientConnection | null = null
  readonly #process: SimProcess
  readonly #link: SimConnectionEndpoint
  #paused = false
  /** Bytes that arrived while the socket was paused. */
  #chunks: Uint8Array[] = []
  #isClosed = false

  constructor(process: SimProcess, link: SimConnectionEndpoint, from: string) {
    this.#process = process
    this.#link = link
    this.remoteAddress = from
  }

  onReceive(chunk: Uint8Array): void {
    if (this.#paused || this.#chunks.length > 0) this.#chunks.push(chunk)
    else this.connection?.onData(chunk)
  }

  write(bytes: Uint8Array, taken: () => void): void {
    this.#link.send(bytes)
    this.#later(taken)
  }

  isPaused(): boolean {
    return this.#paused
  }

  pause(): void {
    this.#paused = true
  }

  resume(): void {
    if (!this.#paused) return
    this.#paused = false
    if (this.#chunks.length > 0) this.#later(() => this.#deliverBufferedChunks())
  }

  #deliverBufferedChunks(): void {
    while (!this.#paused && !this.#isClosed) {
      const chunk = this.#chunks.shift()
      if (chunk === undefined) return
      this.connection?.onData(chunk)
    }
  }

  end(rest: Uint8Array): void {
    if (rest.length > 0) this.#link.send(rest)
    this.destroy()
  }

  destroy(): void {
    this.#link.close()
    this.#later(() => this.onClosed())
  }

  onClosed(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.connection?.onClosed()
  }

  #later(run: () => void): void {
    this.#process.atIterationEnd(run)
  }
}
