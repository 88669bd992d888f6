/**
 * Decides which servers have room for a chain (docs/internals/space.md). A server that states nothing
 * about its disk counts as having ample room.
 */

import { awaitsSecondMember } from '../../../protocol/chain-config.ts'
import { AMPLE_MEMBERS_TO_LEAVE, isSpaceAtOrBelow } from '../../../protocol/space.ts'
import type { ChainContext } from '../chain-context.ts'
import { once } from '../view.ts'
import { chainBytesOf } from './copies.ts'
import { alternativeSize, type Condition, type ListedServer } from './grades.ts'
import { registeredMembersNotLeaving } from './reports.ts'

/** A spare has enough room if this fraction of its reserve's size is left as room after the copy. */
const ENOUGH_ROOM_FRACTION = 1 / 2
/** A spare that is low on room may use this fraction of its reserve for the copy. */
const USABLE_RESERVE_FRACTION = 1 / 4
/** A former member with an exhausted disk may join if it lacks at most this fraction of its reserve's size. */
const SMALL_COPY_FRACTION = 1 / 8

/**
 * Returns a function that finds a nearly full disk, if the chain could do clearly better without that server.
 * The disks of a chain usually fill together, and then no change would gain anything.
 *
 * @param candidates - returns the members and spares with which nothing else is wrong.
 */
// Mutant: full-member-stays
export function assessRoom(
  chain: ChainContext,
  candidates: () => readonly ListedServer[],
): (who: ListedServer) => Condition | null {
  const canDoBetter = once(() => countAmple(chain, candidates()) >= alternativeSize(chain, candidates()))
  const hearingMs = chain.state.limits.spaceHearingMs
  return (who) =>
    roomOf(chain, who) === 'low' && canDoBetter()
      ? { grade: 'refuses-writes', why: 'has hardly any room on its disk', cause: 'full', hearingMs }
      : null
}

const countAmple = (chain: ChainContext, servers: readonly ListedServer[]): number =>
  servers.filter((who) => roomOf(chain, who) === 'ample').length

export function haveMembersAmpleRoom(chain: ChainContext): boolean {
  const members = registeredMembersNotLeaving(chain.view, chain.config)
  const listed = members.map((member): ListedServer => ({ role: 'member', ...member }))
  return countAmple(chain, listed) >= AMPLE_MEMBERS_TO_LEAVE
}

/**
 * Returns the room of a member, or the room that a spare would have as a member. A spare needs twice the room
 * at which a member counts as low, so that it does not leave again. A low one may use a part of its reserve,
 * because all disks may be full together, and the chain must still get its members back.
 */
export function roomOf(
  chain: ChainContext,
  { server, role }: ListedServer,
): 'ample' | 'enough' | 'low' | 'none' {
  const { view, config } = chain
  const { space, full, holds, bytes } = view.servers.get(server) ?? {}
  const store = space?.chains[config.chain]
  const level = store?.level ?? 'ample'
  if (role === 'member') {
    if (level === 'ample') return 'ample'
    return isSpaceAtOrBelow(level, 'low') ? 'low' : 'enough'
  }
  // A joiner's old copy may still fill its disk. It gives up by itself if it runs out of room.
  if (role === 'joiner') return 'ample'
  const holdsData = holds?.[config.chain] !== undefined
  if (full && !holdsData && store === undefined) return 'none' // the server would refuse to create a store
  if (space === undefined) return 'ample'
  const chainBytes = chainBytesOf(chain)
  const ownBytes = bytes?.[config.chain] ?? 0
  const lackingBytes = Math.max(0, chainBytes - ownBytes)
  // One store may need more pages than another for the same keys. So an old copy counts as freeing room
  // only as far as it is over twice as large.
  const freedBytes = Math.max(0, ownBytes - 2 * chainBytes)
  const roomAfterCopyBytes = (store ?? space).roomBytes - lackingBytes + freedBytes
  const staysExhausted = level === 'exhausted' && freedBytes === 0
  if (roomAfterCopyBytes >= space.reserveBytes * ENOUGH_ROOM_FRACTION && !staysExhausted)
    return roomAfterCopyBytes >= space.reserveBytes ? 'ample' : 'enough'
  // A former member may lack less than the sizes suggest. And a chain that was down serves nobody, not even
  // deletes, until a second member is back.
  const mayFit =
    level !== 'exhausted' ||
    lackingBytes <= space.reserveBytes * SMALL_COPY_FRACTION ||
    awaitsSecondMember(config)
  const fitsIntoReserve = roomAfterCopyBytes >= -space.reserveBytes * USABLE_RESERVE_FRACTION
  return fitsIntoReserve || (holdsData && mayFit) ? 'low' : 'none'
}
