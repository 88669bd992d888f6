import type { ClientSocket } from '../../../server/redis/listener/environment.ts'
import type { ConnectionEndpointHandlers, SimConnectionEndpoint } from '../kernel/connection.ts'

/** The server's end of a Redis connection. The link carries texts with one character for each byte. */
export class SimRedisServerSocket implements ClientSocket, ConnectionEndpointHandlers {
  readonly remoteAddress: string
  readonly remotePort = 1
  /** Always 0: simulated clients always read, so nothing is buffered. */
  readonly writableLength = 0
  destroyed = false
  readonly #link: SimConnectionEndpoint
  readonly #later: (run: () => void) => void
  readonly #listeners = new Map<string, (chunk: Buffer) => void>()
  readonly #unread: string[] = []
  #isPaused = false

  /** @param later - runs a function in the next iteration of the event loop. */
  constructor(link: SimConnectionEndpoint, later: (run: () => void) => void) {
    this.remoteAddress = link.peer
    this.#link = link
    this.#later = later
  }

  on(event: string, listener: (chunk: Buffer) => void): void {
    this.#listeners.set(event, listener)
  }

  onReceive(payload: unknown): void {
    this.#unread.push(String(payload))
    this.#deliver()
  }

  onDown(): void {
    this.destroy()
  }

  write(bytes: Uint8Array): void {
    this.#link.send(Buffer.from(bytes).toString('latin1'))
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#later(() => this.#deliver())
  }

  setTimeout(): void {}

  end(): void {
    this.destroy()
  }

  destroy(): void {
    if (this.destroyed) return
    this.destroyed = true
    this.#link.close()
    this.#later(() => this.#listeners.get('close')?.(Buffer.alloc(0)))
  }

  #deliver(): void {
    if (this.#isPaused || this.destroyed || this.#unread.length === 0) return
    this.#listeners.get('data')?.(Buffer.from(this.#unread.splice(0).join(''), 'latin1'))
  }
}
