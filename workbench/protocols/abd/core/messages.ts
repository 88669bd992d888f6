/** The messages of ABD: the request and the reply of each of its two phases. */
import type { Key, Millis } from '../../../../protocol/ids.ts'
import type { TaggedRegister } from '../../leaderless/register.ts'
import type { KeyedRegister } from '../../leaderless/register-store.ts'
import type { LogicalTimestampTag } from '../../leaderless/tag.ts'

export type AbdMessage = AbdRequest | AbdReply

export type AbdRequest =
  /** Asks for the registers of some keys. A query without keys is a probe, which only measures the link. */
  | { readonly type: 'query'; readonly header: EchoedRequestHeader; readonly items: readonly RegisterQuery[] }
  /** Asks the receiver to keep each register, unless it has one with a higher tag. */
  | { readonly type: 'store'; readonly header: EchoedRequestHeader; readonly items: readonly KeyedRegister[] }

export type AbdReply =
  /**
   * The synced registers of a query's keys, in order. A value that the asker does not need is null. If the
   * values are large, only the first keys are answered.
   */
  | (ReplyFields & { readonly type: 'answer'; readonly registers: readonly TaggedRegister[] })
  /** Says that the sender has synced each register of a `store` request, or one with a higher tag. */
  | (ReplyFields & { readonly type: 'ack' })

interface ReplyFields {
  readonly header: EchoedRequestHeader
  /**
   * True if the sender has no earlier reply to this asker left to send. Links keep the order, so the asker
   * can then conclude that each earlier request without a reply was lost, or that its reply was.
   */
  readonly settles: boolean
}

export interface RegisterQuery {
  readonly key: Key
  /** The tag of the value that a reading asker already has. It is null for a write, which needs no value. */
  readonly known: LogicalTimestampTag | null
}

/** Identifies a request. The asker sets it, and the reply returns it unchanged. */
export interface EchoedRequestHeader {
  /** The asker's incarnation. The asker drops replies to its earlier incarnations. */
  readonly incarnation: number
  /** The number of the round, or 0 for a probe. The asker drops the content of a reply to an ended round. */
  readonly round: number
  /** Counts the asker's requests from 1. A repeated request has a new serial. */
  readonly serial: number
  /** The time on the asker's clock. */
  readonly sentAtMs: Millis
}
