/** The replicas of this server, as a store for the Redis listener. */

import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type {
  ChangefeedCommand,
  ChangefeedPage,
  Failure,
  ReadCommand,
  WriteCommand,
} from '../../../protocol/commands.ts'
import type { ChainId, Key, ServerId } from '../../../protocol/ids.ts'
import type { ClientActivity } from '../../data/activity/activity.ts'
import { tryAgainFailure } from '../../data/clients/local-calls.ts'
import type { ClusterView } from '../../data/cluster-view.ts'
import type { DataServer } from '../../data/data-server.ts'
import { attachBroadcast } from '../../data/network/broadcast.ts'
import type { ClientWorkScheduler } from '../../data/scheduler.ts'
import { callMarkingErrorsFatal } from '../listener/fatal-errors.ts'
import type {
  LaneClient,
  ReadCallback,
  RedisPeerLinks,
  RedisStore,
  WriteCallback,
  WriteLane,
} from './redis-store.ts'
import { LocalWriteLane } from './write-lane.ts'

export class LocalRedisStore implements RedisStore {
  readonly activity: ClientActivity
  readonly #server: DataServer
  readonly peers: RedisPeerLinks

  constructor(server: DataServer) {
    this.#server = server
    this.activity = server.activity
    this.peers = peerLinksOf(server)
  }

  get id(): ServerId {
    return this.#server.id
  }

  get view(): ClusterView {
    return this.#server.view
  }

  get scheduler(): ClientWorkScheduler {
    return this.#server.scheduler
  }

  get chains(): readonly ChainConfig[] {
    return this.view.map.chains
  }

  updateTime(): void {
    callMarkingErrorsFatal(() => this.#server.tellTime())
  }

  read(chain: ChainId, command: ReadCommand, done: ReadCallback): void {
    callMarkingErrorsFatal(() => this.#server.local.read(chain, command, done))
  }

  get fastPath(): RedisStore['fastPath'] {
    return this.#server.local
  }

  /** @returns whether the write was appended to the log at once. */
  write(chain: ChainId, command: WriteCommand, done: WriteCallback, author?: string): boolean {
    return callMarkingErrorsFatal(() => this.#server.local.write(chain, command, done, author))
  }

  openLane(client: LaneClient = {}): WriteLane {
    const whyInterrupted = this.interruptions.watch()
    return new LocalWriteLane({
      write: (chain, command, done) => {
        const refusal = whyInterrupted()
        if (refusal === null) return this.write(chain, command, done, client.principal?.name)
        done(tryAgainFailure(refusal))
        return false
      },
    })
  }

  sizeAtHead(chain: ChainId, key: Key): number | null {
    if (this.view.isBetweenMaps) return null
    return callMarkingErrorsFatal(() => this.#server.hosted(chain)?.newestSize?.(key)) ?? null
  }

  changes(
    chain: ChainId,
    command: ChangefeedCommand,
    done: (result: ChangefeedPage | Failure) => void,
  ): void {
    callMarkingErrorsFatal(() => this.#server.local.changes(chain, command, done))
  }

  get cutOff(): string | null {
    return this.#server.health.cutOff
  }

  get interruptions(): RedisStore['interruptions'] {
    return this.#server.interruptions
  }

  keyCount(chain: ChainId): number | null {
    return this.#server.hosted(chain)?.keyCount ?? null
  }

  committed(chain: ChainId): number {
    return this.#server.hosted(chain)?.store.meta.applied.seq ?? 0
  }
}

const peerLinksOf = (server: DataServer): RedisPeerLinks => ({
  list: () =>
    [...server.view.redisListeners].flatMap(([other, { host, port, isProxy }]) => {
      const presence = other === server.id ? 'gone' : server.health.presenceOf(other)
      return presence === 'gone'
        ? []
        : [{ server: other, address: { host, port }, isProxy, isReady: presence === 'ready' }]
    }),
  sendToRedisListeners: (payload, to) => server.peers.sendToRedisListeners(payload, to),
  broadcast: attachBroadcast(server),
  onBusy: (callback) => {
    server.peers.onBusy = callback
  },
  listen: ({ onPeerPayload, onTick }) => {
    server.peers.onPeerPayload = onPeerPayload
    server.peers.onTick = onTick
  },
})
