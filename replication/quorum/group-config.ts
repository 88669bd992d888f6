/** Tells clients who leads a quorum: they send writes to the first member of the newest configuration. */
import type { MemberId } from '../../coordinator/raft/ids.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import { asEpoch, type Epoch, type ServerId } from '../../protocol/ids.ts'

/** The epoch of a group: above that of the manager, and growing with the term. */
export const epochOf = (term: number): Epoch => asEpoch(1 + term)

export function ledBy(group: ChainConfig, leader: MemberId, epoch: Epoch): ChainConfig {
  const isLeader = ({ server }: { readonly server: ServerId }) => (server as string) === leader
  const members = [...group.members.filter(isLeader), ...group.members.filter((one) => !isLeader(one))]
  return { ...group, epoch, members: members.map((member) => ({ ...member, serving: true, leaving: false })) }
}
