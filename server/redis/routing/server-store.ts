import type { ChainId, Key } from '../../../protocol/ids.ts'
import { callMarkingErrorsFatal } from '../../data/clients/fatal-errors.ts'
import { Gateway } from '../../data/clients/gateway.ts'
import type { DataServer } from '../../data/data-server.ts'
import { attachBroadcast } from '../../data/network/broadcast.ts'
import type { RedisPeerLinks, RedisStore } from './redis-store.ts'

/** The Redis listener's gateway, with the other parts of a data server that the listener uses. */
export class ServerRedisStore extends Gateway implements RedisStore {
  readonly id = this.server.id
  readonly view = this.server.view
  readonly scheduler = this.server.scheduler
  readonly activity = this.server.activity
  readonly fastPath: RedisStore['fastPath'] = this.server.local
  readonly peers = peerLinksOf(this.server)

  updateTime(): void {
    callMarkingErrorsFatal(() => this.server.tellTime())
  }

  sizeAtHead(chain: ChainId, key: Key): number | null {
    if (this.view.isBetweenMaps) return null
    return callMarkingErrorsFatal(() => this.server.hosted(chain)?.newestSize?.(key)) ?? null
  }

  keyCount(chain: ChainId): number | null {
    return this.server.hosted(chain)?.keyCount ?? null
  }

  committed(chain: ChainId): number {
    return this.server.hosted(chain)?.store.meta.applied.seq ?? 0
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
  listen: ({ onPeerPayload, onTick }) => {
    server.peers.onPeerPayload = onPeerPayload
    server.peers.onTick = onTick
  },
})
