/**
 * Estimates how much a server must copy before it can serve a chain (docs/internals/manager.md). The
 * estimate decides only who joins first, so a wrong one costs time and never data.
 */
import type { ServerId } from '../../../protocol/ids.ts'
import { type ChainContext, hasLasted, reportedReplicaState, SERVING_MEMBERS_MIN } from '../chain-context.ts'
import { currentReplicaReport } from '../view.ts'
import type { ServerInRole } from './grades.ts'

/** A smaller store counts as this large, because even a small snapshot costs more than a few entries. */
const WHOLE_COPY_BYTES_MIN = 1024 * 1024
/** The assumed size of a missed entry that has not made the store grow, such as an overwrite. */
const ENTRY_BYTES = 128
/** This fraction of a partial copy counts as missing, because its rows may not have been compared yet. */
const UNCOMPARED_SHARE = 1 / 4
/** A server that has displaced a joiner may begin this many joins before it is held back. */
const JOINS_WITHOUT_WAIT = 2

/** Returns the size of the largest store among the members. */
export const chainBytesOf = ({ view, config }: ChainContext): number =>
  Math.max(0, ...config.members.map(({ server }) => view.servers.get(server)?.bytes?.[config.chain] ?? 0))

/** Whether a joiner reports that it has caught up, and no member reports that the joiner is behind. */
export function hasCaughtUp(chain: ChainContext, who: ServerInRole): boolean {
  const { config, reports } = chain
  if (reportedReplicaState(chain, who) !== 'synced') return false
  return !config.members.some((one) => currentReplicaReport(reports, config, one)?.isJoinerBehind)
}

/**
 * Estimates how many bytes a server must copy. The result is infinite if the server needs a snapshot while a
 * member has lost a row, because that snapshot could never finish. A server that has a complete copy needs no
 * snapshot, and may still have the lost row.
 */
export function estimateBytesToCopy(chain: ChainContext, who: ServerInRole): number {
  if (who.role === 'member' || hasCaughtUp(chain, who)) return 0
  const { view, config, reports } = chain
  const heldBy = ({ server }: { server: ServerId }) => view.servers.get(server)?.holds[config.chain]
  const held = heldBy(who)
  const chainBytes = chainBytesOf(chain)
  const wholeCopyBytes = Math.max(WHOLE_COPY_BYTES_MIN, chainBytes)
  const oldCopyBytes = Math.min(chainBytes, view.servers.get(who.server)?.bytes?.[config.chain] ?? 0)
  if (held === undefined || held.damage !== undefined || held.unreadable !== undefined) {
    if (config.members.some((one) => !one.leaving && currentReplicaReport(reports, config, one)?.hasLostRow))
      return Number.POSITIVE_INFINITY
    // Without `held`, any bytes that the server stores are a partial copy from an interrupted join.
    return held === undefined ? wholeCopyBytes - (1 - UNCOMPARED_SHARE) * oldCopyBytes : wholeCopyBytes
  }
  const chainLastSeq = Math.max(held.last, ...config.members.map((one) => heldBy(one)?.last ?? 0))
  const missedEntries = chainLastSeq - held.last
  // Two stores with the same rows may differ much in size, so the missed entries must explain the growth.
  const grownBytes = Math.min(
    chainBytes - oldCopyBytes,
    (chainBytes * missedEntries) / Math.max(1, chainLastSeq),
  )
  // Even a very old copy counts as better than an empty disk, because some rows may still be right.
  return Math.min(wholeCopyBytes - 1, grownBytes + missedEntries * ENTRY_BYTES)
}

/**
 * Returns whether the chain's writes arrive faster than this joiner can copy them. The finding is stored in
 * `state.outrunUntilMs`, so it still holds when the joiner has become a spare again. Otherwise that spare,
 * which lacks little, would at once displace the next joiner.
 *
 * The result is always false for a chain with one serving member, which needs even a slow joiner.
 */
// Mutant: outrun-joiner-stays
export function trackOutrun(chain: ChainContext, who: ServerInRole): boolean {
  const { view, state, config, reports } = chain
  if (who.role === 'member' || hasCaughtUp(chain, who)) return false
  const serving = config.members.filter((one) => one.serving && !one.leaving)
  if (serving.length < SERVING_MEMBERS_MIN) return false
  const key = `${config.chain}/${who.server}/${who.incarnation}`
  if (who.role === 'spare') return state.outrunUntilMs.has(key)
  if (!serving.some((one) => currentReplicaReport(reports, config, one)?.outrunsJoiner)) return false
  state.outrunUntilMs.set(key, view.nowMs + state.limits.outrunForgottenMs)
  return true
}

/**
 * Returns for how long a spare must run before it may go ahead of others again, or 0 if it may do so now.
 * Without this wait, a server that keeps crashing would starve a joiner:
 * 1. n3 is copying. n2 returns, has less to copy, and displaces n3.
 * 2. n2 crashes before it serves, and registers again at once. With less to copy, it is chosen again.
 *
 * This call also keeps the spare's timer running (`hasLasted`). The timer restarts after a plan that does
 * not assess the spares.
 */
// Mutant: crashing-server-starves-joiner
export function trackHoldBackMs(chain: ChainContext, who: ServerInRole): number {
  const { displacers, limits } = chain.state
  const joins = displacers.get(`${chain.config.chain}/${who.server}`)?.joins ?? 0
  if (who.role !== 'spare' || joins < JOINS_WITHOUT_WAIT) return 0
  const waitMs = Math.min(limits.holdBackMaxMs, limits.holdBackMs * 2 ** (joins - JOINS_WITHOUT_WAIT))
  return hasLasted(chain, who, 'held back', waitMs) ? 0 : waitMs
}

/** Counts a proposed join, if its server displaces a joiner or has recently done so. */
export function countJoin({ view, state, config }: ChainContext, server: ServerId): void {
  const key = `${config.chain}/${server}`
  const previous = state.displacers.get(key)
  if (previous === undefined && config.joining === null) return
  if (previous?.epoch === config.epoch) return // the same proposal again, because its write has failed
  state.displacers.set(key, { joins: (previous?.joins ?? 0) + 1, epoch: config.epoch, atMs: view.nowMs })
}
