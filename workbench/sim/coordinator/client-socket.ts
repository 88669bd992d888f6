import type { ClientConnection, ClientSocket } from '../../../coordinator/zookeeper/client-connection.ts'
import type { ZookeeperListener } from '../../../coordinator/zookeeper/zookeeper-listener.ts'
import type { ConnectionEndpointHandlers, SimConnectionEndpoint } from '../kernel/connection.ts'
import type { SimProcess } from '../kernel/process.ts'

/**
 * Connects a client to a coordinator's listener, over a simulated connection that carries bytes.
 *
 * @returns the handlers for the endpoint's events, or null if the listener rejects the client.
 */
export function acceptCoordinatorClient(
  process: SimProcess,
  listener: ZookeeperListener,
  endpoint: SimConnectionEndpoint,
  from: string,
): ConnectionEndpointHandlers | null {
  const socket = new SimSocket(process, endpoint, from)
  const connection = listener.accept(socket)
  if (connection === null) return null
  socket.connection = connection
  return {
    // Clients of a coordinator send only bytes.
    onReceive: (payload) => socket.onReceive(payload as Uint8Array),
    onDown: () => socket.onClosed(),
  }
}

/**
 * The coordinator's endpoint of a client's connection, wrapped as a socket for the listener. The methods of
 * `ClientSocket` never call back synchronously.
 */
class SimSocket implements ClientSocket {
  readonly remoteAddress: string
  readonly remotePort = 0
  /** The listener's handler of this socket. Null until the listener has accepted the client. */
  connection: ClientConnection | null = null
  readonly #process: SimProcess
  readonly #endpoint: SimConnectionEndpoint
  #isPaused = false
  /** Bytes that wait for delivery, because the socket was paused when they or earlier bytes arrived. */
  #bufferedChunks: Uint8Array[] = []
  #isClosed = false

  constructor(process: SimProcess, endpoint: SimConnectionEndpoint, from: string) {
    this.#process = process
    this.#endpoint = endpoint
    this.remoteAddress = from
  }

  onReceive(chunk: Uint8Array): void {
    if (this.#isPaused || this.#bufferedChunks.length > 0) this.#bufferedChunks.push(chunk)
    else this.connection?.onData(chunk)
  }

  write(bytes: Uint8Array, onWritten: () => void): void {
    this.#endpoint.send(bytes)
    this.#atIterationEnd(onWritten)
  }

  isPaused(): boolean {
    return this.#isPaused
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    if (this.#bufferedChunks.length > 0) this.#atIterationEnd(() => this.#deliverBufferedChunks())
  }

  #deliverBufferedChunks(): void {
    while (!this.#isPaused && !this.#isClosed) {
      const chunk = this.#bufferedChunks.shift()
      if (chunk === undefined) return
      this.connection?.onData(chunk)
    }
  }

  end(rest: Uint8Array): void {
    if (rest.length > 0) this.#endpoint.send(rest)
    this.destroy()
  }

  destroy(): void {
    this.#endpoint.close()
    this.#atIterationEnd(() => this.onClosed())
  }

  onClosed(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.connection?.onClosed()
  }

  #atIterationEnd(run: () => void): void {
    this.#process.atIterationEnd(run)
  }
}
