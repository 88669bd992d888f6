/**
 * Decides which servers have enough disk space for a chain (docs/internals/storage.md).
 *
 * Each disk has a *reserve*: free space that is kept for logs and deletions. A store's *room* is the number
 * of bytes by which it can grow before it reaches the reserve. The room is negative once the store uses a
 * part of the reserve. A server that reports no disk space is assumed to have ample room.
 */

import { awaitsSecondMember } from '../../../protocol/chain-config.ts'
import type { ServerId } from '../../../protocol/ids.ts'
import { AMPLE_MEMBERS_TO_LEAVE, isSpaceAtOrBelow } from '../../../protocol/space.ts'
import type { ChainContext } from '../chain-context.ts'
import { once } from '../once.ts'
import { chainBytesOf } from './copies.ts'
import { baselineSize, type Condition, type ServerInRole } from './grades.ts'
import { registeredMembersNotLeaving } from './reports.ts'

/** The room that a member has, or that a spare would have after it has copied the chain. */
export type RoomClass =
  /** The room is at least as large as the reserve. The server can replace a member that is low on room. */
  | 'ample'
  /** The server can take writes, but has too little room to justify the replacement of another member. */
  | 'enough'
  /** The disk is nearly or completely full. The chain prefers servers with ample room. */
  | 'low'
  /** The copy would not fit, so the spare cannot join. A member never has this class. */
  | 'none'

// The following thresholds are fractions of the size of the reserve.

/**
 * A spare needs this much room after the copy to count as `enough`. A member counts as `low` only below a
 * quarter. The gap keeps a server from being asked to leave right after it has joined.
 */
const ENOUGH_ROOM_FRACTION = 1 / 2
/** A copy may use this much of the reserve, so that a chain can replace a member when all disks are full. */
const USABLE_RESERVE_FRACTION = 1 / 4
/** A former member may copy this much even if its disk is at the level `exhausted`. */
const SMALL_COPY_FRACTION = 1 / 8

/**
 * Returns a function that grades a server as `refuses-writes` if the server is low on room, and enough other
 * servers have ample room to form the chain. The second condition is needed because the disks of a chain
 * usually fill at the same rate, and replacing one full server with another would not help.
 *
 * @param candidates - returns the members and spares that are healthy apart from their disk space.
 */
// Mutant: full-member-stays
export function assessRoom(
  chain: ChainContext,
  candidates: () => readonly ServerInRole[],
): (who: ServerInRole) => Condition | null {
  const hasAmpleBaseline = once(() => countAmple(chain, candidates()) >= baselineSize(chain, candidates()))
  const hearingMs = chain.state.limits.spaceHearingMs
  return (who) =>
    classifyRoom(chain, who) === 'low' && hasAmpleBaseline()
      ? { grade: 'refuses-writes', why: 'has hardly any room on its disk', cause: 'full', hearingMs }
      : null
}

const countAmple = (chain: ChainContext, servers: readonly ServerInRole[]): number =>
  servers.filter((who) => classifyRoom(chain, who) === 'ample').length

/** Whether so many staying members have ample room that a full member could leave. */
export function haveMembersAmpleRoom(chain: ChainContext): boolean {
  const members = registeredMembersNotLeaving(chain.view, chain.config)
  const listed = members.map((member): ServerInRole => ({ role: 'member', ...member }))
  return countAmple(chain, listed) >= AMPLE_MEMBERS_TO_LEAVE
}

/** Classifies a member by the level that it reports, and a spare by its estimated room after the copy. */
export function classifyRoom(chain: ChainContext, { server, role }: ServerInRole): RoomClass {
  // A joiner's report is ignored, because it may count an old copy that the join is about to replace. A
  // joiner that really runs out of room aborts the join itself.
  if (role === 'joiner') return 'ample'
  if (role === 'spare') return classifyRoomAfterCopy(chain, server)
  const level = chain.view.servers.get(server)?.space?.chains[chain.config.chain]?.level ?? 'ample'
  if (level === 'ample') return 'ample'
  return isSpaceAtOrBelow(level, 'low') ? 'low' : 'enough'
}

function classifyRoomAfterCopy(chain: ChainContext, spare: ServerId): RoomClass {
  const { view, config } = chain
  const { space, full, holds, bytes } = view.servers.get(spare) ?? {}
  const store = space?.chains[config.chain]
  const level = store?.level ?? 'ample'
  const holdsData = holds?.[config.chain] !== undefined
  if (full && !holdsData && store === undefined) return 'none' // the server would refuse to create a store
  if (space === undefined) return 'ample'
  const chainBytes = chainBytesOf(chain)
  const oldCopyBytes = bytes?.[config.chain] ?? 0
  const bytesToCopy = Math.max(0, chainBytes - oldCopyBytes)
  // Replacing a large old copy frees space. The new copy may need more pages than the same keys do at the
  // members, so the estimate allows it twice the chain's size.
  const freedBytes = Math.max(0, oldCopyBytes - 2 * chainBytes)
  const roomAfterCopyBytes = (store ?? space).roomBytes - bytesToCopy + freedBytes
  const staysExhausted = level === 'exhausted' && freedBytes === 0
  if (roomAfterCopyBytes >= space.reserveBytes * ENOUGH_ROOM_FRACTION && !staysExhausted)
    return roomAfterCopyBytes >= space.reserveBytes ? 'ample' : 'enough'
  // A former member may try to rejoin even if the estimate says that the copy does not fit, because the
  // estimate can be too high. With an exhausted disk, it may try only if the copy is small, or if the chain
  // needs a second member to take writes. Such a chain refuses even the deletions that would free space.
  const mayTryToRejoin =
    level !== 'exhausted' ||
    bytesToCopy <= space.reserveBytes * SMALL_COPY_FRACTION ||
    awaitsSecondMember(config) ||
    config.lone !== undefined
  const fitsIntoReserve = roomAfterCopyBytes >= -space.reserveBytes * USABLE_RESERVE_FRACTION
  return fitsIntoReserve || (holdsData && mayTryToRejoin) ? 'low' : 'none'
}
