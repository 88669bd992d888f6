/** The traits of each protocol that the formulas use. */
import type { CatenaryContender, Contender } from '../description/contenders.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'

/** Who takes a write, and whose confirmation it needs. */
type WritePath = 'chain' | 'leader and majority' | 'leader and all' | 'anyone and all' | 'anyone and majority'

/** Whether any replica takes writes. */
export const hasNoLeader = (writePath: WritePath): boolean =>
  writePath === 'anyone and all' || writePath === 'anyone and majority'

/** Whether any majority of the replicas can confirm a write. */
export const needsOnlyMajority = (writePath: WritePath): boolean =>
  writePath === 'leader and majority' || writePath === 'anyone and majority'

/** A protocol that is not listed has no formulas. */
const WRITE_PATHS: Readonly<Record<string, WritePath>> = {
  craq: 'chain',
  chain: 'chain',
  raft: 'leader and majority',
  'raft-lease': 'leader and majority',
  // Here "all" means only a majority and the followers that serve reads (`confirmingReplicas`).
  'raft-quorum-leases': 'leader and all',
  'primary-backup': 'leader and all',
  'primary-backup-local': 'leader and all',
  hermes: 'anyone and all',
  abd: 'anyone and majority',
  'abd-no-write-back': 'anyone and majority',
}

/** A contender that has formulas. */
export type ModelledProtocol = CatenaryContender & { readonly writePath: WritePath }

/** Returns null if a contender has no formulas. */
export function modelledProtocolOf(contender: Contender): ModelledProtocol | null {
  if (contender.kind !== 'catenary') return null
  const writePath = WRITE_PATHS[contender.replication]
  return writePath === undefined ? null : { ...contender, writePath }
}

/**
 * Returns whether writes must wait if the replica at a position fails, or null if the contender has no
 * formulas. The first `chains` positions are the leaders, one for each chain.
 */
export function writesWaitForFaultyReplica(
  contender: Contender,
  { replicas, chains }: MeasurementPoint,
  position: number,
): boolean | null {
  const writePath = modelledProtocolOf(contender)?.writePath
  if (writePath === undefined) return null
  const isMajorityLeft = replicas > 2
  if (!needsOnlyMajority(writePath) || !isMajorityLeft) return true
  return writePath === 'leader and majority' && position < chains
}
