/**
 * Lets a proxy answer as a Redis Sentinel. Every proxy can serve every request, so each client may have
 * another master. It is chosen from the ready proxies by a rendezvous hash of the client's address. So
 * sentinels that see the same proxies agree, and if one of these fails, only its own clients move.
 */

import type { RedisClientState } from '../connection/client-state.ts'
import { sha1 } from '../programs/sha1.ts'
import type { PubSubBroker } from '../pubsub/channels.ts'
import { encodeLatin1 } from '../resp/numbers.ts'
import type { RedisPeer, RedisStore } from '../routing/redis-store.ts'

/** The name of the master. It is the one in the examples of Redis and of its clients. */
export const MASTER_NAME = 'mymaster'

export type SentinelNode = Pick<RedisPeer, 'server' | 'address'>

export class Sentinel {
  readonly #store: RedisStore
  readonly #channels: PubSubBroker
  /** The ready proxies, as the subscribers were last told. */
  #told: readonly SentinelNode[] = []

  constructor(store: RedisStore, channels: PubSubBroker) {
    this.#store = store
    this.#channels = channels
  }

  /** The other proxies, silent ones included. */
  get others(): RedisPeer[] {
    return this.#store.peers.list().filter(({ isProxy }) => isProxy)
  }

  get #ready(): SentinelNode[] {
    const { id, view, cutOff } = this.#store
    const address = cutOff === null ? view.redisAddress(id) : null
    const others = this.others.filter(({ isReady }) => isReady)
    return address === null ? others : [{ server: id, address }, ...others]
  }

  /** Returns the master of a client, or null if this server knows none. */
  masterOf(client: RedisClientState): SentinelNode | null {
    return chooseMaster(this.#ready, client)
  }

  /** Tells each subscriber whose master has changed since the last tick. */
  onTick(): void {
    const [before, ready] = [this.#told, this.#ready]
    if (ready.map(textOf).join() === before.map(textOf).join()) return
    this.#told = ready
    for (const client of this.#channels.receiversOf(['+switch-master', '+sdown', '-sdown'])) {
      const [old, master] = [chooseMaster(before, client), chooseMaster(ready, client)]
      if (old === null || master === null || textOf(old) === textOf(master)) continue
      const tell = (channel: string, text: string) =>
        this.#channels.tellOne(client, channel, encodeLatin1(text))
      // node-redis does not hear `+switch-master`, and asks again after either of these.
      if (ready.some((node) => textOf(node) === textOf(old)))
        tell('-sdown', `master ${MASTER_NAME} ${textOf(master)}`)
      else tell('+sdown', `master ${MASTER_NAME} ${textOf(old)}`)
      tell('+switch-master', `${MASTER_NAME} ${textOf(old)} ${textOf(master)}`)
    }
  }
}

const textOf = ({ address }: SentinelNode): string => `${address.host} ${address.port}`

function chooseMaster(nodes: readonly SentinelNode[], { remote }: RedisClientState): SentinelNode | null {
  // A listener on an IPv6 socket sees an IPv4 client as `[::ffff:10.0.0.1]:port`.
  const host = remote.replace(/^\[?(?:::ffff:)?(.*?)\]?:\d+$/, '$1')
  let [best, bestScore]: [SentinelNode | null, string] = [null, '']
  for (const node of nodes) {
    const score = sha1(`${host} ${node.server}`)
    if (score > bestScore) [best, bestScore] = [node, score]
  }
  return best
}
