/**
 * The ports through which the Redis listener, the proxy and scripts use their world: a real one
 * (node-ports.ts) or the simulator's.
 */
import type { Rng } from '../client/core/events.ts'
import type { EventLoop } from '../protocol/timers.ts'
import type { ScriptTimer } from './lua/script-timer.ts'

export interface RedisPorts extends EventLoop {
  readonly rng: Rng
  /** Returns bytes that nobody can guess. */
  randomBytes(count: number): Uint8Array
  /** CPU time that this thread has used. */
  cpuMs(): number
  readonly scriptTimer: ScriptTimer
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
  readonly heapBytes: number
  readonly userCpuSeconds: number
  readonly systemCpuSeconds: number
}

/** The part of a socket of Node.js that a connection uses. */
export interface ClientSocket {
  readonly remoteAddress?: string | undefined
  readonly remotePort?: number | undefined
  readonly localAddress?: string | undefined
  readonly localPort?: number | undefined
  /** Bytes that the system has not taken yet. While there are any, the socket keeps what `write` got. */
  readonly writableLength: number
  readonly destroyed: boolean
  on(event: 'data', listener: (chunk: Buffer) => void): void
  on(event: 'drain' | 'timeout' | 'end' | 'close', listener: () => void): void
  write(bytes: Uint8Array): void
  pause(): void
  resume(): void
  /** Asks for the event `timeout` after so long without any traffic. 0: never. */
  setTimeout(ms: number): void
  /** Closes the socket after what has been written. */
  end(): void
  destroy(): void
}
