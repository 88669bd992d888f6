/**
 * The interfaces through which the Redis listener, the proxy and scripts use time, randomness and sockets.
 * node-environment.ts has the real implementation, and the simulator has its own.
 */
import type { ClientRng } from '../../../client/core/events.ts'
import type { EventLoop } from '../../../protocol/timers.ts'

export interface RedisListenerEnvironment extends EventLoop {
  /** Random numbers that need not be secure. */
  readonly rng: ClientRng
  /** Returns cryptographically secure random bytes. */
  randomBytes(count: number): Uint8Array
  processFacts(): ProcessFacts
}

/** The facts about the process that INFO shows. */
export interface ProcessFacts {
  readonly pid: number
  readonly os: string
  readonly executable: string
  readonly uptimeSeconds: number
  readonly residentBytes: number
  readonly heapUsedBytes: number
  readonly machineMemoryBytes: number
  readonly userCpuSeconds: number
  readonly systemCpuSeconds: number
}

/** The part of a Node.js socket that a connection uses. */
export interface ClientSocket {
  readonly remoteAddress?: string | undefined
  readonly remotePort?: number | undefined
  readonly localAddress?: string | undefined
  readonly localPort?: number | undefined
  /**
   * The number of bytes that the kernel has not accepted yet. While it is above 0, the socket still uses the
   * buffers passed to `write`.
   */
  readonly writableLength: number
  readonly destroyed: boolean
  /** Whether the connection uses TLS. */
  readonly encrypted?: boolean
  on(event: 'data', listener: (chunk: Buffer) => void): void
  on(event: 'drain' | 'timeout' | 'end' | 'close', listener: () => void): void
  write(bytes: Uint8Array): void
  pause(): void
  resume(): void
  /** Emits `timeout` after `ms` without any traffic. 0 disables the timeout. */
  setTimeout(ms: number): void
  /** Closes the socket after all written data has been sent. */
  end(): void
  destroy(): void
}
