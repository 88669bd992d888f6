import type { Principal } from '../protocol/access.ts'
import { areaOf } from './databases.ts'
import type { ReplyWriter } from './reply-writer.ts'

/** The choices of a connection with CLIENT TRACKING. */
export interface TrackingMode {
  /** The connection that is told instead; null: this connection is told. */
  readonly redirect: number | null
  /** Whether the client is told of all keys that begin with one of the prefixes, whatever it has read. */
  readonly broadcast: boolean
  readonly prefixes: readonly string[]
  /** Whether only the reads after CLIENT CACHING YES count, or all but those after CLIENT CACHING NO. */
  readonly opt: 'in' | 'out' | null
  readonly noLoop: boolean
}

export const KINDS = ['channels', 'patterns', 'shardChannels'] as const
/** The kind of a subscription. */
export type Kind = (typeof KINDS)[number]

/** Holds a client's settings, and sends it messages. Channels and tracking need no more than this. */
export abstract class ClientState {
  name = ''
  /** The version of RESP. */
  protocol: 2 | 3 = 2
  /** The prefix of all keys in the selected database; empty for database 0. */
  area = areaOf(0)
  /** Whether the client has said READONLY. */
  readOnly = false
  /** The choice of CLIENT TRACKING; null: the client caches nothing. */
  tracking: TrackingMode | null = null
  /** The choice of CLIENT CACHING for the next command. */
  caching: 'yes' | 'no' | null = null
  readonly subscriptions: Readonly<Record<Kind, Set<string>>> = {
    channels: new Set(),
    patterns: new Set(),
    shardChannels: new Set(),
  }
  abstract principal: Principal | null
  abstract readonly closed: boolean
  /** Whether the client uses the second port, where the server shows the chains that it follows. */
  abstract readonly follows: boolean

  /** Closes the connection soon, and logs the reason. */
  abstract giveUp(reason: string): void

  /** Sends a message that is no reply, such as one of a channel. */
  abstract say(write: (reply: ReplyWriter) => void): void

  get isSubscribed(): boolean {
    const { channels, patterns, shardChannels } = this.subscriptions
    return channels.size + patterns.size + shardChannels.size > 0
  }
}
