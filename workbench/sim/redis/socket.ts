import type { ClientSocket } from '../../../server/redis/listener/environment.ts'
import type { ConnectionEndpointHandlers, SimConnectionEndpoint } from '../kernel/connection.ts'

/** The server's end of a Redis connection. Its payloads are strings with one character for each byte. */
export class SimRedisServerSocket implements ClientSocket, ConnectionEndpointHandlers {
  readonly remoteAddress: string
  readonly remotePort = 1
  /** Always 0: simulated clients always read, so nothing is buffered. */
  readonly writableLength = 0
  destroyed = false
  readonly #endpoint: SimConnectionEndpoint
  readonly #nextIteration: (run: () => void) => void
  readonly #handlers = new Map<string, (chunk: Buffer) => void>()
  readonly #unread: string[] = []
  #isPaused = false

  constructor(endpoint: SimConnectionEndpoint, nextIteration: (run: () => void) => void) {
    this.remoteAddress = endpoint.peer
    this.#endpoint = endpoint
    this.#nextIteration = nextIteration
  }

  on(event: string, handler: (chunk: Buffer) => void): void {
    this.#handlers.set(event, handler)
  }

  onReceive(payload: unknown): void {
    this.#unread.push(String(payload))
    this.#deliver()
  }

  onDown(): void {
    this.destroy()
  }

  write(bytes: Uint8Array): void {
    this.#endpoint.send(Buffer.from(bytes).toString('latin1'))
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#nextIteration(() => this.#deliver())
  }

  /** Does nothing: a simulated connection never times out for being idle. */
  setTimeout(): void {}

  end(): void {
    this.destroy()
  }

  destroy(): void {
    if (this.destroyed) return
    this.destroyed = true
    this.#endpoint.close()
    this.#nextIteration(() => this.#handlers.get('close')?.(Buffer.alloc(0)))
  }

  #deliver(): void {
    if (this.#isPaused || this.destroyed || this.#unread.length === 0) return
    this.#handlers.get('data')?.(Buffer.from(this.#unread.splice(0).join(''), 'latin1'))
  }
}
