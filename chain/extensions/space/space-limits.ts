/**
 * Keeps a chain from filling the disk of any member (docs/internals/storage.md). Each ack carries the limits
 * of its sender and of the members after it. So the ack that commits the writes which have filled a disk also
 * tells the head about that disk, before the head accepts many more writes.
 */

import { findMember } from '../../../protocol/chain-config.ts'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import type { Failure } from '../../../protocol/commands.ts'
import { bytesOfWriteResult } from '../../../protocol/entry.ts'
import {
  AMPLE_MEMBERS_TO_LEAVE,
  isSpaceAtOrBelow,
  type MemberSpaceLimit,
  type SpaceLevel,
} from '../../../protocol/space.ts'
import type { CommandOutcome } from '../../commands/evaluate.ts'
import { newFailure } from '../../commands/validation.ts'
import type { ClientWrite, ReplicaOutbox } from '../../events.ts'
import { isHead, isJoiner, isTail, type Replica } from '../../state.ts'
import { versionToOverwrite } from '../../write-path.ts'
import { holdWrite } from '../waiting-writes/hold-and-release.ts'
import { storeGrowthBytes } from './store-growth.ts'

type Ack = Extract<ChainMessage, { type: 'ack' }>

interface SpaceLimits {
  own: MemberSpaceLimit | null
  /** The limits of the members after this one, from the last ack. */
  others: readonly MemberSpaceLimit[]
  /** `own` and `others` together. It is empty while all disks are large. */
  all: readonly MemberSpaceLimit[]
  /** The log's `addedBytes` when the present configuration began. */
  configuredAtBytes: number
}

declare module '../../events.ts' {
  interface ExtensionEventsByType {
    /** The limits that this server's disk sets for the chain have changed. Null means that there are none. */
    space: { readonly type: 'space'; readonly limit: MemberSpaceLimit | null }
  }
}

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    readonly space: SpaceLimits
  }
}

const NO_LIMITS: readonly MemberSpaceLimit[] = []

export const newSpaceLimits = (): SpaceLimits => ({
  own: null,
  others: [],
  all: [],
  configuredAtBytes: 0,
})

/**
 * A result up to this size is stored even on an exhausted disk, so that a Redis client still gets the reply
 * to a command that changes nothing.
 */
const SMALL_RESULT_BYTES = 1024

// How the limits reach the head.

export function setOwnSpaceLimit(replica: Replica, own: MemberSpaceLimit | null): void {
  replica.space.own = own
  setOtherSpaceLimits(replica, replica.space.others)
}

/** Replaces the limits of the other members. A joiner's limits are ignored, because no write waits for it. */
export function setOtherSpaceLimits(replica: Replica, limits = NO_LIMITS): void {
  const { space, config, self } = replica
  if (limits.length === 0 && space.own === null && space.all.length === 0) return
  // No member follows the tail, or a backup under primary/backup, so these keep no limits of others.
  const isLast = isTail(replica) || (replica.hasPrimary && !isHead(replica))
  space.others = limits.filter(
    ({ server }) => !isLast && server !== self && config !== null && findMember(config, server) !== null,
  )
  const before = space.all
  space.all = space.own === null ? space.others : [space.own, ...space.others]
  if (replica.upstream !== null && !areSameLimits(before, space.all)) replica.upstream.ackWanted = true
}

const areSameLimits = (a: readonly MemberSpaceLimit[], b: readonly MemberSpaceLimit[]): boolean =>
  a.length === b.length &&
  a.every(({ server, level, windowBytes }, i) => {
    const other = b[i]
    return server === other?.server && level === other.level && windowBytes === other.windowBytes
  })

/** Forgets the limits of members that have left. The rest stay, so a new head need not wait for an ack. */
export function adoptSpaceLimits(replica: Replica): void {
  replica.space.configuredAtBytes = replica.log.addedBytes
  setOtherSpaceLimits(replica, replica.space.others)
}

// Mutant: full-member-keeps-silent
export function withSpaceLimits({ space }: Replica, ack: Ack): Ack {
  return space.all.length === 0 ? ack : { ...ack, space: space.all }
}

// What the head does about them.

/** Returns a member whose level is `bound` or worse, or null. */
export const memberShortOfSpace = ({ space }: Replica, bound: SpaceLevel): MemberSpaceLimit | null =>
  space.all.find(({ level }) => isSpaceAtOrBelow(level, bound)) ?? null

/** Whether some member has no room to log more uncommitted entries. */
export function isSpaceWindowFull({ space, log }: Replica): boolean {
  for (const { windowBytes } of space.all) if (log.dirtyBytes >= windowBytes) return true
  return false
}

/**
 * Returns how many bytes the head may add to an entry that it has admitted, such as the old values of a
 * history. The next write waits until the window has room for them, so they at most double what is uncommitted.
 * The head's own entries wait for no window, so they get nothing once it is full.
 */
// Mutant: record-ignores-space
export function spareEntryBytes(replica: Replica): number {
  if (isSpaceWindowFull(replica) || memberShortOfSpace(replica, 'exhausted') !== null) return 0
  return Math.min(...replica.space.all.map(({ windowBytes }) => windowBytes))
}

/**
 * Holds a write while the *window* is full: some member has no room to log more uncommitted entries. A
 * refusal would make a client send its whole pipeline again each time the window fills.
 *
 * @returns whether the write was held, or refused because too many are held.
 */
export function holdWriteIfWindowFull(replica: Replica, write: ClientWrite, out: ReplicaOutbox): boolean {
  if (!isSpaceWindowFull(replica) && !replica.waitingWrites.wouldOvertake(write, 'disk-space')) return false
  holdWrite(replica, write, 'disk-space', out)
  return true
}

/**
 * Returns the outcome of a write, or the refusal that takes its place because a disk is full.
 *
 * `DISK_FULL` is an outcome like that of a failed condition: it gets an entry without writes, and the session
 * records it. So it is final, even if another attempt of the same request arrives when there is room again.
 * And a pipelined write that must follow this one may go ahead, because this one counts as executed.
 *
 * If the full members are about to leave, the refusal is an `OVERLOADED` failure, which the client retries.
 */
export function outcomeWithinSpace(replica: Replica, outcome: CommandOutcome): CommandOutcome | Failure {
  if (replica.space.all.length === 0) return outcome
  const full = memberShortOfSpace(replica, 'exhausted') ?? memberShortOfSpace(replica, 'full')
  // Mutant: full-disk-takes-writes
  if (full === null || fits(replica, outcome, full.level)) return outcome
  const what = `the disk of ${full.server} is full`
  if (willFullMembersLeave(replica))
    return newFailure('OVERLOADED', `${replica.chain}: ${what}; writes go on when it has left the chain`)
  const message = `${what}, so ${replica.chain} takes no write that needs more room. Nothing was changed. Delete keys, or enlarge the disk`
  return { writes: [], result: { type: 'refused', code: 'DISK_FULL', message } }
}

/** Whether an outcome may be stored. A `full` disk allows no growth, an `exhausted` one only shrinking. */
function fits(replica: Replica, { writes, result }: CommandOutcome, level: SpaceLevel): boolean {
  const resultBytes = Math.max(0, bytesOfWriteResult(result) - SMALL_RESULT_BYTES)
  const growth = storeGrowthBytes(writes, (key) => versionToOverwrite(replica, key), resultBytes)
  if (level === 'full') return growth <= 0
  // Overwrites and recorded results need room, too, for example while a backup keeps the old pages in use.
  if (growth + resultBytes < 0) return true
  return resultBytes === 0 && writes.every(({ value }) => value === null)
}

/** Whether the manager is about to remove the full members, because enough others have ample room. */
function willFullMembersLeave({ config, space }: Replica): boolean {
  const ample = config?.members.filter(
    ({ server, serving, leaving }) =>
      serving && !leaving && space.all.every((limit) => limit.server !== server || limit.level === 'ample'),
  )
  return (ample?.length ?? 0) >= AMPLE_MEMBERS_TO_LEAVE
}

/**
 * Ends a join that does not fit on the disk, before it takes the room of the server's other chains. A joiner
 * that lacks only a few entries goes on: a chain needs two members to take the deletes that make room.
 */
export function abandonJoinWithoutSpace(replica: Replica, out: ReplicaOutbox): void {
  const { space, log } = replica
  if (space.own?.level !== 'exhausted' || replica.upstream === null || !isJoiner(replica)) return
  if (replica.incoming === null && log.addedBytes - space.configuredAtBytes <= space.own.windowBytes) return
  replica.upstream = null
  replica.reportState = 'failed'
  out.note('gives up its join: the disk has no room for the data')
}
