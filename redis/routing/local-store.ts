/** The replicas of this server, as a store for the Redis listener. */
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type {
  ChangesCommand,
  ChangesResult,
  Failure,
  ReadCommand,
  WriteCommand,
} from '../../protocol/commands.ts'
import type { ChainId, Key, ServerId } from '../../protocol/ids.ts'
import type { ClusterView } from '../../server/cluster-view.ts'
import type { DataServer } from '../../server/data-server.ts'
import type { Scheduler } from '../../server/scheduler.ts'
import { callWithFatalErrors } from '../listener/fatal-errors.ts'
import type { OrderedWriteLane, ReadCallback, RedisStore, WriteCallback } from './redis-store.ts'
import { LocalWriteLane } from './write-lane.ts'

export class LocalStore implements RedisStore {
  readonly #server: DataServer

  constructor(server: DataServer) {
    this.#server = server
  }

  get id(): ServerId {
    return this.#server.id
  }

  get view(): ClusterView {
    return this.#server.view
  }

  get scheduler(): Scheduler {
    return this.#server.scheduler
  }

  get chains(): readonly ChainConfig[] {
    return this.view.map.chains
  }

  updateTime(): void {
    callWithFatalErrors(() => this.#server.tellTime())
  }

  read(chain: ChainId, command: ReadCommand, done: ReadCallback): void {
    callWithFatalErrors(() => this.#server.local.read(chain, command, done))
  }

  /** @returns whether the write was appended to the log at once. */
  write(chain: ChainId, command: WriteCommand, done: WriteCallback): boolean {
    return callWithFatalErrors(() => this.#server.local.write(chain, command, done))
  }

  openLane(): OrderedWriteLane {
    return new LocalWriteLane(this)
  }

  sizeAtHead(chain: ChainId, key: Key): number | null {
    if (this.view.isBetweenMaps) return null
    return callWithFatalErrors(() => this.#server.hosted(chain)?.newestSize?.(key)) ?? null
  }

  changes(chain: ChainId, command: ChangesCommand, done: (result: ChangesResult | Failure) => void): void {
    callWithFatalErrors(() => this.#server.local.changes(chain, command, done))
  }

  tellOthers(payload: Uint8Array): void {
    this.#server.peers.publish(payload)
  }

  set onTold(onTold: (payload: Uint8Array) => void) {
    this.#server.peers.onPublished = onTold
  }

  keyCount(chain: ChainId): number | null {
    return this.#server.hosted(chain)?.keyCount ?? null
  }

  committed(chain: ChainId): number {
    return this.#server.hosted(chain)?.store.meta.applied.seq ?? 0
  }
}
