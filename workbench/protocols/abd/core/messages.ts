/**
 * The messages of ABD: the request and the reply of each of its two phases. The *requester* is the member
 * that runs an operation for a client. A *round* is one phase, in which it waits for replies from a majority.
 */
import type { Key, Millis } from '../../../../protocol/ids.ts'
import type { TaggedRegister } from '../../leaderless/register.ts'
import type { KeyedRegister } from '../../leaderless/register-store.ts'
import type { LogicalTimestampTag } from '../../leaderless/tag.ts'

export type AbdMessage = AbdRequest | AbdReply

export type AbdRequest =
  /**
   * Asks for the registers of some keys. A query without keys is a *probe*. Its reply shows how fast the
   * receiver answers, and which earlier requests were lost.
   */
  | { readonly type: 'query'; readonly header: EchoedRequestHeader; readonly items: readonly RegisterQuery[] }
  /** Asks the receiver to keep each register, unless it has one with a higher tag. */
  | { readonly type: 'store'; readonly header: EchoedRequestHeader; readonly items: readonly KeyedRegister[] }

export type AbdReply =
  /**
   * Replies to a `query` with the registers that the sender has synced to its disk, in the order of the
   * query's keys. A value that the requester does not need is null. If the values are large, only the first
   * keys are answered.
   */
  | (ReplyFields & { readonly type: 'answer'; readonly registers: readonly TaggedRegister[] })
  /** Says that the sender has synced each register of a `store` request, or one with a higher tag. */
  | (ReplyFields & { readonly type: 'ack' })

interface ReplyFields {
  readonly header: EchoedRequestHeader
  /**
   * True if the sender holds back no reply to an earlier request of this requester. Links deliver in order,
   * so an earlier request that still has no reply will never get one: the request or its reply was lost.
   */
  readonly isInOrder: boolean
}

export interface RegisterQuery {
  readonly key: Key
  /**
   * In a read, the tag of the value that the requester already has. The reply includes a value only if its
   * tag is higher. In a write, this is null, because a write needs only the tags.
   */
  readonly knownTag: LogicalTimestampTag | null
}

/** Identifies a request. The requester sets it, and the reply returns it unchanged. */
export interface EchoedRequestHeader {
  /** The requester's incarnation. The requester drops replies to its earlier incarnations. */
  readonly incarnation: number
  /** The number of the round, or 0 for a probe. If the round has ended, the reply's content is ignored. */
  readonly round: number
  /** Counts the requester's requests from 1. A repeated request has a new serial. */
  readonly serial: number
  /** When the request was sent, on the requester's clock. The requester measures the round trip with it. */
  readonly sentAtMs: Millis
}
