/**
 * Names and numbers that all parts share. They are branded, so that an `Epoch` cannot be passed as a `Seq`.
 */

// The brand is not a unique symbol, because then the types of our two packages would be incompatible.
type Brand<Base, Name extends string> = Base & { readonly __brand: Name }

/** A data-server process, for example `n1`. Stable across restarts. */
export type ServerId = Brand<string, 'ServerId'>
/** One chain, for example `c0`. */
export type ChainId = Brand<string, 'ChainId'>
/**
 * Number of a chain configuration. It only grows, and has nothing to do with Raft's terms or ZooKeeper's
 * epochs.
 */
export type Epoch = Brand<number, 'Epoch'>
/**
 * Position of an entry in its chain's log: consecutive, from 1, across epochs. 0 means "before the first".
 */
export type Seq = Brand<number, 'Seq'>
/**
 * What clients see in place of a seq: the seq plus the chain's shift (chain/extensions/versions/versions.ts).
 * The two differ after a restore, a reset or a move of slots. A key has the version of the entry that wrote it.
 */
export type Version = Brand<number, 'Version'>
/** What clients see in place of an epoch. Unlike an epoch, a stamp does not repeat (`history.ts`). */
export type Stamp = Brand<number, 'Stamp'>
/**
 * Identifies one run of a server. The number grows with each restart and with each new coordinator session.
 */
export type Incarnation = Brand<number, 'Incarnation'>
/** A client session on one chain. An id is never used twice (docs/internals/sessions.md). */
export type SessionId = Brand<number, 'SessionId'>
/** Number of a write within its session: consecutive, from 1. */
export type SessionRequestNumber = Brand<number, 'SessionRequestNumber'>
/** A duration or a time in milliseconds. A time is that of a monotonic clock, unless its name says `wall`. */
export type Millis = Brand<number, 'Millis'>
/**
 * A key as a byte string. Each character is one byte (0 to 255), so string order is byte order, and any bytes
 * are a key.
 */
export type Key = Brand<string, 'Key'>
/**
 * The id that a state machine's caller gives to a request, and gets back with the result. It is used only
 * inside one process, and is never sent over the network.
 */
export type RequestId = Brand<number, 'RequestId'>

export const asServerId = (id: string) => id as ServerId
export const asChainId = (id: string) => id as ChainId
export const asEpoch = (n: number) => n as Epoch
export const asSeq = (n: number) => n as Seq
export const asVersion = (n: number) => n as Version
export const asStamp = (n: number) => n as Stamp
export const asIncarnation = (n: number) => n as Incarnation
export const asSessionId = (n: number) => n as SessionId
export const asSessionRequestNumber = (n: number) => n as SessionRequestNumber
export const asMillis = (n: number) => n as Millis
export const asKey = (bytes: string) => bytes as Key
export const asRequestId = (n: number) => n as RequestId

/** The seq before the first entry. */
export const NO_SEQ = asSeq(0)
/** The version below that of every entry. */
export const NO_VERSION = asVersion(0)
/** The stamp of a position whose history is unknown. */
export const NO_STAMP = asStamp(0)
/** The epoch before the first configuration. */
export const NO_EPOCH = asEpoch(0)
/** The position before the first entry. */
export const EMPTY_LOG_POSITION: LogPosition = { epoch: NO_EPOCH, seq: NO_SEQ }
/** The `expiresAtWallMs` of a key that has no time to live. */
export const NEVER_EXPIRES = asMillis(0)

/** Identifies a position in the log. `{epoch: 0, seq: 0}` is the position before the first entry. */
export interface LogPosition {
  readonly epoch: Epoch
  readonly seq: Seq
}

/** Where a client continues to read changes: after the entry with this stamp and version. */
export interface FeedPosition {
  readonly stamp: Stamp
  readonly version: Version
}

export const isSameLogPosition = (a: LogPosition, b: LogPosition) => a.epoch === b.epoch && a.seq === b.seq

const NODE_ID = /^[A-Za-z0-9_-]{1,64}$/

/**
 * Whether the name of a server, chain, site or cluster is safe in every transport. A dot, a space, `*` or `>`
 * would change a NATS subject.
 */
export const isValidNodeId = (id: string): boolean => NODE_ID.test(id)

/** Names a row of a store: an item by its key, or a client session by its id. */
export type RowId = Key | SessionId

/** Whether a row is a client session. Any other row is a key. */
export const isSessionRow = (row: RowId): row is SessionId => typeof row === 'number'
