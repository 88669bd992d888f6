/**
 * Keeps the writes of one connection in order (docs/internals/sessions.md). Writes are pipelined only
 * while none of them can be overtaken. Otherwise the next write waits until all earlier ones have finished.
 */

import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type {
  ChangefeedPage,
  Failure,
  ReadResult,
  WriteCommand,
  WriteResult,
} from '../../../protocol/commands.ts'
import { ERRORS } from '../../../protocol/errors.ts'
import type { ChainId } from '../../../protocol/ids.ts'
import type { LocalCalls } from './local-calls.ts'

export type WriteCallback = (result: WriteResult | Failure) => void

/** The writes of one connection. They are applied in the order of the calls to `write`. */
export interface WriteLane {
  /** True if a write to this chain may be sent now, while earlier writes are still in flight. */
  mayFollow(chain: ChainId): boolean
  /** Call it only if `mayFollow` allows it, or if all earlier writes have ended. */
  write(chain: ChainId, command: WriteCommand, done: WriteCallback): void
}

/**
 * Sends the writes of one connection, in order, to chains whose head is on this server. A write need not wait
 * for the previous one if that is already in the same chain's log.
 */
export class LocalWriteLane implements WriteLane {
  readonly #calls: Pick<LocalCalls, 'write'>
  /**
   * The chain whose log contains this connection's last write. Null if the head delayed or refused that
   * write, instead of appending it immediately.
   */
  #chainOfLastWrite: ChainId | null = null

  constructor(calls: Pick<LocalCalls, 'write'>) {
    this.#calls = calls
  }

  mayFollow(chain: ChainId): boolean {
    return chain === this.#chainOfLastWrite
  }

  write(chain: ChainId, command: WriteCommand, done: WriteCallback): void {
    this.#chainOfLastWrite = this.#calls.write(chain, command, done) ? chain : null
  }
}

/**
 * The two ways in which a proxy can send a write: to a head on this server, or forwarded to another server.
 */
export interface ProxyWritePaths {
  readonly local: WriteLane
  configOf(chain: ChainId): ChainConfig | null
  /** Whether this server accepts the writes of the chain. */
  isHead(config: ChainConfig | null): boolean
  /**
   * Forwards a write through Catenary's own client library, which keeps this connection's writes in order
   * through all retries.
   */
  forward(chain: ChainId, command: WriteCommand, done: WriteCallback): void
  /**
   * True if the client that forwards writes has capacity for pipelined writes. Otherwise each connection
   * sends one write at a time.
   */
  hasRoom(): boolean
  /** See `PortClient.isUnheard`. */
  isUnheard(): boolean
}

interface RefusedWrite {
  /** The position of this write among the writes of its connection. */
  readonly index: number
  readonly chain: ChainId
  readonly command: WriteCommand
  readonly done: WriteCallback
}

/**
 * Sends the writes of one connection at a proxy, in order. A write goes either directly to a head on this
 * server, or is forwarded to another server. Each of these two paths keeps only its own order, so a
 * connection never has writes in flight on both.
 */
export class ProxyWriteLane implements WriteLane {
  readonly #paths: ProxyWritePaths
  /**
   * The chain configuration that decided whether writes go to a local head or are forwarded. When it changes,
   * we wait for the writes in flight, and then decide again.
   */
  #config: ChainConfig | null = null
  #nextIndex = 0
  #localInFlight = 0
  #forwardedInFlight = 0
  /** Writes that the local head has refused. They are forwarded once all other local writes have finished. */
  #refused: RefusedWrite[] = []

  constructor(paths: ProxyWritePaths) {
    this.#paths = paths
  }

  mayFollow(chain: ChainId): boolean {
    const paths = this.#paths
    if (paths.configOf(chain) !== this.#config) return false
    if (this.#forwardedInFlight > 0) return paths.hasRoom()
    return this.#refused.length === 0 && paths.local.mayFollow(chain)
  }

  write(chain: ChainId, command: WriteCommand, done: WriteCallback): void {
    const paths = this.#paths
    this.#config = paths.configOf(chain)
    if (this.#forwardedInFlight > 0 || !paths.isHead(this.#config)) return this.#forward(chain, command, done)
    const index = this.#nextIndex++
    this.#localInFlight++
    paths.local.write(chain, command, (result) => {
      this.#localInFlight--
      // The client library also reaches a head on this server, and retries until that head has room.
      const needsRetry = result.type === 'failure' && result.code === 'OVERLOADED' && paths.isUnheard()
      if (needsRetry || needsRedirect(result)) this.#refused.push({ index, chain, command, done })
      else done(result)
      if (this.#localInFlight === 0 && this.#refused.length > 0) this.#forwardRefused()
    })
  }

  #forwardRefused(): void {
    const refused = this.#refused.sort((a, b) => a.index - b.index)
    this.#refused = []
    for (const { chain, command, done } of refused) this.#forward(chain, command, done)
  }

  #forward(chain: ChainId, command: WriteCommand, done: WriteCallback): void {
    this.#forwardedInFlight++
    this.#paths.forward(chain, command, (result) => {
      this.#forwardedInFlight--
      done(result)
    })
  }
}

/** True if a request had no effect here, and must be sent to another server or chain. */
export const needsRedirect = (result: ReadResult | WriteResult | ChangefeedPage | Failure): boolean =>
  result.type === 'failure' && ERRORS[result.code].retry === 'after-refresh'
