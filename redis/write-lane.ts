/**
 * Keeps the writes of one connection in their order (PROTOCOL, "The order of writes"). They are pipelined
 * only while none of them can be overtaken. In every other case the next write waits until all have ended.
 */

import type { ChainConfig } from '../protocol/chain-config.ts'
import type { ChangesResult, Failure, ReadResult, WriteCommand, WriteResult } from '../protocol/commands.ts'
import { ERRORS } from '../protocol/errors.ts'
import type { ChainId } from '../protocol/ids.ts'
import type { LocalCalls } from '../server/clients/local-calls.ts'
import type { WriteDone, WriteLane } from './store.ts'

/** Writes to the heads of this server. A write may follow one that has its position in the same log. */
export class LocalLane implements WriteLane {
  readonly #calls: Pick<LocalCalls, 'write'>
  /** The chain in whose log the last write is; null: that write is parked, or was refused. */
  #loggedIn: ChainId | null = null

  constructor(calls: Pick<LocalCalls, 'write'>) {
    this.#calls = calls
  }

  mayFollow(chain: ChainId): boolean {
    return chain === this.#loggedIn
  }

  write(chain: ChainId, command: WriteCommand, done: WriteDone): void {
    this.#loggedIn = this.#calls.write(chain, command, done) ? chain : null
  }
}

/** The two paths that a write can take at a proxy. */
export interface ProxyPaths {
  readonly local: WriteLane
  configOf(chain: ChainId): ChainConfig | null
  isHead(config: ChainConfig | null): boolean
  /** Gives a write to the proxy's native client, which keeps the order of this lane through all retries. */
  forward(chain: ChainId, command: WriteCommand, done: WriteDone): void
  /**
   * Whether that client has room for pipelines. Otherwise each connection goes on with one write at a time.
   */
  hasRoom(): boolean
}

interface RefusedWrite {
  /** Its position among the writes of the lane. */
  readonly index: number
  readonly chain: ChainId
  readonly command: WriteCommand
  readonly done: WriteDone
}

/**
 * Writes to the heads of all servers. Each of the two paths keeps its own order, so the writes of a lane are
 * never on both at once.
 */
export class ProxyLane implements WriteLane {
  readonly #paths: ProxyPaths
  /**
   * The configuration by which the path was chosen. After another one, the lane empties and chooses again.
   */
  #config: ChainConfig | null = null
  #writes = 0
  #localCount = 0
  #forwardedCount = 0
  /** Writes that the local head has refused. They are forwarded when all other local ones have ended. */
  #refused: RefusedWrite[] = []

  constructor(paths: ProxyPaths) {
    this.#paths = paths
  }

  mayFollow(chain: ChainId): boolean {
    const paths = this.#paths
    if (paths.configOf(chain) !== this.#config) return false
    if (this.#forwardedCount > 0) return paths.hasRoom()
    return this.#refused.length === 0 && paths.local.mayFollow(chain)
  }

  write(chain: ChainId, command: WriteCommand, done: WriteDone): void {
    const paths = this.#paths
    this.#config = paths.configOf(chain)
    if (this.#forwardedCount > 0 || !paths.isHead(this.#config)) return this.#forward(chain, command, done)
    const index = this.#writes++
    this.#localCount++
    paths.local.write(chain, command, (result) => {
      this.#localCount--
      if (isElsewhere(result)) this.#refused.push({ index, chain, command, done })
      else done(result)
      if (this.#localCount === 0 && this.#refused.length > 0) this.#forwardRefused()
    })
  }

  #forwardRefused(): void {
    const refused = this.#refused.sort((a, b) => a.index - b.index)
    this.#refused = []
    for (const { chain, command, done } of refused) this.#forward(chain, command, done)
  }

  #forward(chain: ChainId, command: WriteCommand, done: WriteDone): void {
    this.#forwardedCount++
    this.#paths.forward(chain, command, (result) => {
      this.#forwardedCount--
      done(result)
    })
  }
}

/** Whether a request has had no effect here, and another server or chain has to be asked. */
export const isElsewhere = (result: ReadResult | WriteResult | ChangesResult | Failure): boolean =>
  result.type === 'failure' && ERRORS[result.code].retry === 'after-refresh'
