import type { Principal } from '../../../protocol/access.ts'
import { databaseKeyPrefix } from '../keys/databases.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'

/** The options of CLIENT TRACKING for one connection. */
export interface ClientTrackingOptions {
  /** The id of the connection that receives the invalidations, or null if this connection receives them. */
  readonly redirect: number | null
  /**
   * If true, the client gets invalidations for all keys with one of the prefixes, even keys that it has not
   * read.
   */
  readonly broadcast: boolean
  /** The key prefixes for `broadcast`. An empty list means all keys. */
  readonly prefixes: readonly string[]
  /**
   * Which reads are tracked. `in` (OPTIN): only those after CLIENT CACHING YES. `out` (OPTOUT): all except
   * those after CLIENT CACHING NO. Null: all.
   */
  readonly opt: 'in' | 'out' | null
  /** If true, the client gets no invalidations for its own writes. */
  readonly noLoop: boolean
}

export const SUBSCRIPTION_KINDS = ['channels', 'patterns', 'shardChannels'] as const
export type SubscriptionKind = (typeof SUBSCRIPTION_KINDS)[number]

export const SUBSCRIPTION_KIND_BY_COMMAND: Readonly<Record<string, SubscriptionKind>> = {
  subscribe: 'channels',
  psubscribe: 'patterns',
  ssubscribe: 'shardChannels',
}

/**
 * Holds a Redis client's settings, and sends it messages. Pub/sub and client-side caching use only this part
 * of a connection.
 */
export abstract class RedisClientState {
  readonly listenerName = 'redis'
  /** The name that the client has chosen with CLIENT SETNAME or HELLO; empty if it has none. */
  name = ''
  /** The version of RESP. */
  protocol: 2 | 3 = 2
  /** The prefix of all keys in the selected database; empty for database 0. */
  databasePrefix = databaseKeyPrefix(0)
  /** True if the client has sent READONLY. */
  readOnly = false
  /** The options of CLIENT TRACKING, or null if tracking is off. */
  tracking: ClientTrackingOptions | null = null
  /** True if an invalidation was lost, because the connection that it was redirected to had closed. */
  isRedirectBroken = false
  /**
   * The argument of the last CLIENT CACHING command. It decides whether the keys that the next command reads
   * are tracked for client-side caching.
   */
  caching: 'yes' | 'no' | null = null
  readonly subscriptions: Readonly<Record<SubscriptionKind, Set<string>>> = {
    channels: new Set(),
    patterns: new Set(),
    shardChannels: new Set(),
  }
  /** The client's address and port. */
  abstract readonly remote: string
  /** The client's user, or null until the client has logged in. */
  abstract principal: Principal | null
  abstract readonly closed: boolean
  /**
   * True if the client is connected to this server's replica port. There a proxy appears as a Redis replica
   * of all chains, and any other server as a Redis replica of the chains in which it is not the head.
   */
  abstract readonly isReplicaPort: boolean

  /** Closes the connection soon, and logs the reason. */
  abstract giveUp(reason: string): void

  /** Sends a message that is not a reply to a request, such as a pub/sub message. */
  abstract sendMessage(write: (reply: ReplyWriter) => void): void

  /** Sends at once the messages that wait for the next burst (`listener/reply-bursts.ts`). */
  abstract sendBurst(): void

  get isSubscribed(): boolean {
    const { channels, patterns, shardChannels } = this.subscriptions
    return channels.size + patterns.size + shardChannels.size > 0
  }
}
