/** The state of one member of an ABD group, the events that it handles, and the effects that it can cause. */
import type { Failure, ReadResult, WriteResult } from '../../../../protocol/commands.ts'
import {
  asEpoch,
  asMillis,
  type Key,
  type Millis,
  NO_EPOCH,
  type RequestId,
} from '../../../../protocol/ids.ts'
import { ShortLivedMap } from '../../../../protocol/short-lived-map.ts'
import type { TaggedRegister } from '../../leaderless/register.ts'
import type { RegisterStore } from '../../leaderless/register-store.ts'
import { ABD_LIMITS, type AbdLimits } from './limits.ts'
import type { AbdMessage, EchoedRequestHeader } from './messages.ts'
import { PeerLinkState } from './peer.ts'

/** A set of members, with one bit for each. A member is named by its position in the group, from 0. */
export type MemberBitmask = number

export type AbdEvent =
  | { readonly type: 'clock'; readonly nowMs: Millis }
  | { readonly type: 'read'; readonly request: RequestId; readonly key: Key }
  /** A put, or a delete if the value is null. */
  | {
      readonly type: 'write'
      readonly request: RequestId
      readonly key: Key
      readonly value: Uint8Array | null
    }
  | { readonly type: 'message'; readonly from: number; readonly message: AbdMessage }
  /** `registers.durable` has grown. */
  | { readonly type: 'durable' }
  /** The iteration of the event loop ends. */
  | { readonly type: 'flush' }
  | { readonly type: 'tick' }
  | { readonly type: 'peer-down'; readonly member: number }
  | { readonly type: 'storage-failed'; readonly reason: string }

export type AbdResult = ReadResult | WriteResult | Failure

export interface AbdOutbox {
  /** Sends a message. Consecutive calls with the same message object encode it only once. */
  send(to: number, message: AbdMessage): void
  reply(request: RequestId, result: AbdResult): void
  /** Returns the bytes that were sent to a member and have not left this process yet. */
  queuedBytes(to: number): number
  /** Called before a successful operation's clients get replies. The simulator checks invariants here. */
  onSuccess?: (operation: Readonly<AbdOperation>) => void
}

/** A read or write that this member carries out for clients. */
export interface AbdOperation {
  /** Reads of one key that arrive together share an operation. A write has one request. */
  readonly requests: RequestId[]
  readonly key: Key
  readonly isWrite: boolean
  /** The value of a put. It is null for a delete and for a read. */
  readonly value: Uint8Array | null
  /** In the query phase, the register with the highest tag so far. In the store phase, the one to store. */
  register: TaggedRegister
  /** The members that are known to have synced `register`, or one with a higher tag. */
  holders: MemberBitmask
  /** The bytes that the operation counts towards `waitingBytesMax`. */
  bytes: number
}

/** One phase of several operations, which share its messages. */
export interface AbdQuorumRound {
  readonly number: number
  readonly phase: 'query' | 'store'
  operations: AbdOperation[]
  replied: MemberBitmask
  /** Maps each member to the serial of the last request that it was sent, or 0 if it was sent none. */
  readonly serials: number[]
  /** From this time on, the round asks all members. */
  widensAtMs: number
  readonly givesUpAtMs: number
}

/** The operations of this iteration, which have no round yet. */
interface Arrivals {
  operations: AbdOperation[]
  bytes: number
  /** The reads that a further read of the same key may share. */
  readonly reads: ShortLivedMap<Key, AbdOperation>
}

export interface AbdState {
  readonly self: number
  readonly memberCount: number
  readonly majority: number
  readonly incarnation: number
  readonly writesBack: boolean
  readonly limits: AbdLimits
  readonly registers: RegisterStore
  readonly peers: readonly PeerLinkState[]
  nowMs: Millis
  /** Why this member answers nobody, or null if it takes part. */
  refusal: string | null

  // The state of the operations that this member carries out.
  readonly arrivals: Arrivals
  readonly rounds: ShortLivedMap<number, AbdQuorumRound>
  lastRound: number
  lastSerial: number
  /** The clients' requests that have no reply yet, and how many of them are reads. */
  waiting: number
  waitingReads: number
  waitingBytes: number
  /** The store rounds that wait for this member's own disk, oldest first, each with its sync point. */
  readonly ownAcks: ShortLivedMap<AbdQuorumRound, number>

  // The state of this member's replica.
  /** Maps each requester to the acks that wait for the disk, oldest first. */
  readonly heldAcks: readonly { readonly header: EchoedRequestHeader; readonly syncPoint: number }[][]

  readonly counters: { writes: number; oneRoundReads: number; writeBackReads: number }
}

export interface AbdOptions {
  readonly self: number
  readonly memberCount: number
  /** A number that no earlier process of this member has had. */
  readonly incarnation: number
  /** Whether the group was formed with this process, which therefore cannot have forgotten anything. */
  readonly isFounder: boolean
  /** False gives `abd-no-write-back`, which is not linearizable. */
  readonly writesBack: boolean
  readonly registers: RegisterStore
  readonly limits?: Partial<AbdLimits>
}

/** The only epoch of a group. A member writes it to its disk as a mark, which a new disk lacks. */
const MEMBER_EPOCH = asEpoch(1)

/** A `MemberBitmask` and a tag have room for this many members. */
const MEMBERS_MAX = 32
const TOO_MANY_MEMBERS = `an ABD group has at most ${MEMBERS_MAX} members`
const LOST_DISK = 'it has lost its disk, and ABD cannot replace a member'

export function createAbdState(options: AbdOptions): AbdState {
  const { self, memberCount, incarnation, writesBack, registers } = options
  const limits = { ...ABD_LIMITS, ...options.limits }
  // A member without its disk would deny writes that it has acknowledged. A write at A and B would then be
  // missed by a read of B and C. So the founder marks its disk, and a later process must find that mark.
  // Mutant: abd-answers-without-its-disk
  const hasItsDisk = options.isFounder || registers.memberEpoch !== NO_EPOCH
  if (hasItsDisk) registers.setMemberEpoch(MEMBER_EPOCH)
  const diskRefusal = hasItsDisk ? null : LOST_DISK
  return {
    self,
    memberCount,
    majority: Math.floor(memberCount / 2) + 1,
    incarnation,
    writesBack,
    limits,
    registers,
    // The list begins with the next member, so that equally fast members share the queries evenly.
    peers: Array.from(
      { length: memberCount - 1 },
      (_, i) => new PeerLinkState((self + 1 + i) % memberCount, limits.inFlightBytesMax),
    ),
    nowMs: asMillis(0),
    refusal: memberCount > MEMBERS_MAX ? TOO_MANY_MEMBERS : diskRefusal,
    arrivals: { operations: [], bytes: 0, reads: new ShortLivedMap() },
    rounds: new ShortLivedMap(),
    lastRound: 0,
    lastSerial: 0,
    waiting: 0,
    waitingReads: 0,
    waitingBytes: 0,
    ownAcks: new ShortLivedMap(),
    heldAcks: Array.from({ length: memberCount }, () => []),
    counters: { writes: 0, oneRoundReads: 0, writeBackReads: 0 },
  }
}

export const singleMemberBitmask = (member: number): MemberBitmask => 1 << member
export const bitmaskHasMember = (members: MemberBitmask, member: number): boolean =>
  (members & singleMemberBitmask(member)) !== 0

export function isMajority(abd: AbdState, members: MemberBitmask): boolean {
  let count = 0
  // Each step clears the lowest set bit.
  for (let rest = members; rest !== 0; rest &= rest - 1) count++
  return count >= abd.majority
}

/** Returns the link to a member. `peers` begins with the member after this one, and wraps around. */
export const peerLinkAt = (
  { peers, self, memberCount }: AbdState,
  member: number,
): PeerLinkState | undefined => peers[(member - self - 1 + memberCount) % memberCount]
