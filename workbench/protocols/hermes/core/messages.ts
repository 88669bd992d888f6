/** The messages of Hermes. Each names the epoch of its sender, and counts only in that epoch. */
import type { ChainMessage } from '../../../../protocol/chain-messages.ts'
import type { Epoch, Key } from '../../../../protocol/ids.ts'
import type { TaggedRegister } from '../../leaderless/register.ts'
import type { LogicalTimestampTag } from '../../leaderless/tag.ts'

/** An INV: the receiver takes the register if its tag is higher, and the key is then invalid there. */
export interface Invalidation {
  /** The sender's number for the round, which the ACK repeats. `NO_INVALIDATION_ROUND` asks for no ACK. */
  readonly number: number
  readonly key: Key
  readonly register: TaggedRegister
}

export const NO_INVALIDATION_ROUND = 0

/** A VAL: every member has synced the write with this tag. */
export interface Validation {
  readonly key: Key
  readonly tag: LogicalTimestampTag
}

/** The INVs, ACKs, VALs and probes that one member sends to another together. */
export interface HermesBatch {
  readonly type: 'batch'
  readonly epoch: Epoch
  readonly vals: readonly Validation[]
  readonly invs: readonly Invalidation[]
  /** The receiver's rounds whose registers the sender has synced. */
  readonly acks: readonly number[]
  /** The receiver's rounds that are overtaken: the sender has synced a higher tag for their keys. */
  readonly overtaken: readonly number[]
  /** All rounds of the sender below this number have ended. */
  readonly oldestOpen: number
  /** A number that the receiver is to repeat in `echo`, or 0. */
  readonly probe: number
  /** The sender has answered all that it has received up to the probe with this number. 0 means none. */
  readonly echo: number
}

/** A new member asks for the registers after a key. Null asks for the first page. */
export interface StoreCopyRequest {
  readonly type: 'copy-request'
  readonly epoch: Epoch
  readonly after: Key | null
}

export interface StoreCopyItem {
  readonly key: Key
  readonly register: TaggedRegister
  /** Whether the key is valid at the sender. If not, it is invalid at the receiver too. */
  readonly isValid: boolean
}

export interface StoreCopyPage {
  readonly type: 'copy-page'
  readonly epoch: Epoch
  /** The `after` of the request. A page that the receiver no longer waits for is dropped. */
  readonly after: Key | null
  readonly items: readonly StoreCopyItem[]
  /** The `after` of the next request, or null if this is the last page. */
  readonly next: Key | null
}

/** The chain's message that passes a configuration on. A server stores it before its replica gets it. */
export type ConfigMessage = Extract<ChainMessage, { type: 'config' }>

export type HermesMessage = HermesBatch | StoreCopyRequest | StoreCopyPage | ConfigMessage
