/**
 * Makes a chain wait ever longer before it replaces a slow member, if such replacements gain nothing
 * (docs/internals/health.md). That is so if all disks or links are equally bad:
 * 1. n1 is slow, and the idle n4 seems quick. So n4 replaces n1.
 * 2. Without its load, n1 seems quick at once. Now n2 is slow, and n1 replaces it.
 * 3. n2 seems quick at once, too. So the slowness belongs to the chain's work, and not to one server.
 *
 * The length of such a *streak* is stored with the probations, so the next manager knows it.
 */
import { toServerIds } from '../../../protocol/chain-config.ts'
import type { ServerDemotionRecord } from '../../../protocol/probation.ts'
import { type ChainContext, endedAfterMs, reportedReplicaState } from '../chain-context.ts'
import type { PlannerLimits } from '../limits.ts'
import type { ProbationTimers } from '../planner-state.ts'
import { lowestBy } from '../ranking.ts'
import { hearingDurations } from './blame.ts'
import type { ServerInRole } from './grades.ts'
import { hasHungDisk, registeredMembersNotLeaving, reportsUnreachable } from './reports.ts'

/** Returns the chain's probation with the highest `streak`, which is the last one that was added to it. */
const lastProbationOfStreak = ({ state, config }: ChainContext): ProbationTimers | undefined =>
  lowestBy(
    [...state.probations.values()].filter(({ record }) => record.chain === config.chain && record.streak),
    ({ record }) => [-(record.streak ?? 0)],
  )

/** Counts the replacements of a streak that gained nothing. The last one is left out, as it may yet help. */
// Mutant: futile-replacements-go-on
function countFutileReplacements(record: ServerDemotionRecord | undefined): number {
  return Math.max(0, (record?.streak ?? 0) - 1)
}

/** Returns the extra wait that a streak causes. It doubles with each replacement that gained nothing. */
export function waitAfterStreakMs(limits: PlannerLimits, record: ServerDemotionRecord | undefined): number {
  const count = countFutileReplacements(record)
  return count === 0 ? 0 : Math.min(limits.futileWaitMaxMs, limits.futileWaitMs * 2 ** (count - 1))
}

/** Returns for how long a member must have been proven slow, without a break, before it is replaced. */
export const slowMemberWaitMs = (chain: ChainContext): number =>
  waitAfterStreakMs(chain.state.limits, lastProbationOfStreak(chain)?.record)

/**
 * Returns how much longer than usual a member's disk may hang before the member is replaced. If all disks
 * hang now and then, only a longer hang than theirs shows a failure. So the wait is the streak's longest
 * hang. There is no wait if the member shows any other sign of a failure. Nor is there one in a chain
 * with one member, for that member or for a joiner: the wait would delay the second copy.
 */
export function hungMemberWaitMs(chain: ChainContext, who: ServerInRole): number {
  const { view, state, config } = chain
  const record = lastProbationOfStreak(chain)?.record
  const hasFailed =
    reportedReplicaState(chain, who) === 'failed' ||
    registeredMembersNotLeaving(view, config).some(({ server }) =>
      reportsUnreachable(view, server, who.server),
    )
  if (hasFailed || config.members.length === 1 || countFutileReplacements(record) === 0) return 0
  return Math.min(state.limits.transientHangMs, record?.longestHangMs ?? 0)
}

/**
 * Measures each hang of a member's disk, even if the member is demoted meanwhile. The streak keeps the
 * longest hang that has ended. A hang that outlasts the longest possible wait is a failure, and is not kept.
 *
 * @param running - the server's probation, if one is running.
 */
export function noteHang(chain: ChainContext, who: ServerInRole, running: ProbationTimers | undefined): void {
  if (who.role !== 'member' && !running?.awaitsRecovery) return
  const hangMs = endedAfterMs(chain, who, 'timed hang', hasHungDisk(chain.view, who))
  if (hangMs === null) return
  if (hangMs > hearingDurations(chain).hearingMs + chain.state.limits.transientHangMs) return
  const probation = running ?? lastProbationOfStreak(chain)
  if (probation) keepLongestHang(probation, Math.ceil(hangMs))
}

function keepLongestHang(probation: ProbationTimers, hangMs: number): void {
  const { record } = probation
  if (hangMs > (record.longestHangMs ?? 0)) probation.record = { ...record, longestHangMs: hangMs }
}

/**
 * Adds a demoted member to the streak if it has recovered soon after it became idle. A server does not count
 * twice in a row, because a chain does gain if it loses its only bad server.
 */
export function noteRecovery(chain: ChainContext, probation: ProbationTimers): void {
  const { record, sinceMs } = probation
  const { transientHangMs, transientSlownessMs } = chain.state.limits
  if (record.cause !== 'slow' && record.cause !== 'hung') return
  if (chain.view.nowMs - sinceMs > (record.cause === 'slow' ? transientSlownessMs : transientHangMs)) return
  const last = lastProbationOfStreak(chain)
  if (last !== probation) probation.record = { ...record, streak: (last?.record.streak ?? 0) + 1 }
  keepLongestHang(probation, last?.record.longestHangMs ?? 0)
}

/**
 * Records which members are slow now. If all of them differ from those recorded before, the slowness still
 * moves between the members. The timer after which the streak is forgotten then starts again.
 */
export function noteSlowMembers(chain: ChainContext, members: readonly ServerInRole[]): void {
  const last = members.length === 0 ? undefined : lastProbationOfStreak(chain)
  if (!last?.record.isOver) return
  const servers = toServerIds(members)
  if (!servers.some((server) => last.slowMembers.includes(server))) last.sinceMs = chain.view.nowMs
  last.slowMembers = servers
}
