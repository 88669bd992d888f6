/**
 * Decides which servers have room for a chain (docs/architecture/space.md). A server that states nothing about
 * its disk counts as having ample room.
 */
import { awaitsSecondMember, type ChainConfig, type Member } from '../../../protocol/chain-config.ts'
import type { ServerRegistration } from '../../../protocol/cluster.ts'
import type { ServerId } from '../../../protocol/ids.ts'
import { AMPLE_MEMBERS_TO_LEAVE, isSpaceAtOrBelow, type SpaceLevel } from '../../../protocol/space.ts'
import type { ManagerClusterView } from '../view.ts'
import { registeredMembersNotLeaving } from './reports.ts'

const levelOfServer = (view: ManagerClusterView, { chain }: ChainConfig, server: ServerId): SpaceLevel =>
  view.servers.get(server)?.space?.chains[chain]?.level ?? 'ample'

/** Whether so many members have ample room that the chain does better without a server that has little. */
export const hasEnoughAmpleMembers = (view: ManagerClusterView, config: ChainConfig): boolean =>
  registeredMembersNotLeaving(view, config).filter(
    ({ server, serving }) => serving && levelOfServer(view, config, server) === 'ample',
  ).length >= AMPLE_MEMBERS_TO_LEAVE

/** Returns a member that should leave because its disk is nearly full, or null. */
// Mutant: full-member-stays
export function findMemberLowOnSpace(view: ManagerClusterView, config: ChainConfig): Member | null {
  const low = registeredMembersNotLeaving(view, config).find(({ server }) =>
    isSpaceAtOrBelow(levelOfServer(view, config, server), 'low'),
  )
  return low !== undefined && hasEnoughAmpleMembers(view, config) ? low : null
}

/**
 * Whether a server has room to join a chain. Beside members with ample room, it needs twice the room at which
 * it would be asked to leave again. Otherwise it may use a part of its reserve, because all disks may be full
 * together, and the chain must still get its members back.
 */
export function hasSpaceToJoin(
  view: ManagerClusterView,
  config: ChainConfig,
  { space, full, holds, bytes }: ServerRegistration,
): boolean {
  const { chain, members } = config
  const store = space?.chains[chain]
  const holdsData = holds[chain] !== undefined
  if (full && !holdsData && store === undefined) return false // the server would refuse to create a store
  // A chain that was down serves nobody, not even deletes, until a second member is back.
  if (space === undefined || (holdsData && awaitsSecondMember(config))) return true
  const chainBytes = Math.max(
    0,
    ...members.map(({ server }) => view.servers.get(server)?.bytes?.[chain] ?? 0),
  )
  const ownBytes = bytes?.[chain] ?? 0
  const lackingBytes = Math.max(0, chainBytes - ownBytes)
  // The same keys may fill more pages in one store than in another. So an old copy counts as freeing room
  // only as far as it is over twice as large.
  const freedBytes = Math.max(0, ownBytes - 2 * chainBytes)
  const leftBytes = (store ?? space).roomBytes - lackingBytes + freedBytes
  if (hasEnoughAmpleMembers(view, config))
    return leftBytes >= space.reserveBytes / 2 && (store?.level !== 'exhausted' || freedBytes > 0)
  if (leftBytes >= -space.reserveBytes / 4) return true
  // A former member may lack less than the sizes suggest. It gives up by itself if it runs out of room.
  return holdsData && (store?.level !== 'exhausted' || lackingBytes <= space.reserveBytes / 8)
}
