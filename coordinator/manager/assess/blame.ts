/**
 * Decides who is to blame if members cannot reach each other (docs/internals/health.md). Two things make
 * that hard. Reports arrive one by one, and the last report of a frozen server still says that all is well.
 * So one accusation can mean that the accused is frozen, or that the accuser is cut off:
 * 1. The head n1 loses its links. Its report arrives first, and accuses n2.
 * 2. A moment later it also accuses n3, and both accuse n1. Only n1 must leave.
 *
 * Therefore the manager acts at once only if no further report could change the result. Otherwise it first
 * gives the others a hearing: some time in which their reports can arrive.
 */
import type { ServerIncarnation } from '../../../protocol/chain-config.ts'
import { serverSilenceTimeoutMs } from '../../../protocol/cluster.ts'
import { type ChainContext, reportedReplicaState } from '../chain-context.ts'
import { compareTuples } from '../ranking.ts'
import { currentReplicaReport, formatServerIds } from '../view.ts'
import type { Condition, ServerInRole } from './grades.ts'
import { isLinkCut, reportedLinkHealth, reportsUnreachable } from './reports.ts'

export interface Blame {
  readonly who: ServerInRole
  readonly condition: Condition
  /** The members that accuse `who` and are accused by it, with equally strong evidence. */
  readonly tiedWith: readonly ServerInRole[]
}

/**
 * Blames the member that most other members cannot reach. On a tie, it is the one that is cut off from more
 * servers, spares included, and then one that does not serve yet. A frozen member accuses nobody, so its
 * accusers are not blamed.
 *
 * @param members - the staying members with which nothing else is wrong.
 */
// Mutant: cut-off-member-stays
export function blameStall(chain: ChainContext, members: readonly ServerInRole[]): Blame | null {
  const { view } = chain
  // A member can be blamed only if another one serves, because the chain must go on without it.
  const replaceable = members.filter((who) => members.some((other) => other !== who && other.serving))
  if (!members.some((one) => members.some((other) => isLinkCut(view, one, other))))
    return blameStuckLink(chain, members, replaceable)
  const accused = replaceable
    .map((who) => {
      const accusers = members.filter((other) => reportsUnreachable(view, other.server, who.server))
      const cutOffPeers = [...view.servers.values()].filter((other) => isLinkCut(view, other, who))
      return { who, accusers, cutOffPeers, rank: [accusers.length, cutOffPeers.length, Number(!who.serving)] }
    })
    .filter(({ accusers }) => accusers.length > 0)
    .sort((a, b) => compareTuples(a.rank, b.rank))
  const worst = accused.at(-1)
  if (worst === undefined) return null
  const { who, accusers, cutOffPeers, rank } = worst
  const tiedWith = accused
    .filter((one) => accusers.includes(one.who) && one.accusers.includes(who))
    .filter((one) => compareTuples(one.rank, rank) === 0)
    .map((one) => one.who)
  return { who, tiedWith, condition: cutOffFrom(cutOffPeers, chooseHearingMs(chain, members, who, accusers)) }
}

/** Returns how long the manager waits for further reports before it acts on the accusations against `who`. */
function chooseHearingMs(
  chain: ChainContext,
  members: readonly ServerInRole[],
  who: ServerInRole,
  accusers: readonly ServerInRole[],
): number {
  const { view } = chain
  const { hearingMs, longHearingMs } = hearingDurations(chain)
  const [accuser] = accusers
  if (accuser === undefined || accusers.length > 1) {
    const isUnanimous = accusers.length === members.length - 1
    return isUnanimous ? 0 : hearingMs
  }
  const otherServers = [...view.servers.values()].filter(
    (third) => third.server !== who.server && third.server !== accuser.server,
  )
  // A third server confirms the one accusation if it reaches the accuser, but not the accused.
  const isConfirmed = otherServers.some(
    (third) => isLinkCut(view, third, who) && !isLinkCut(view, third, accuser),
  )
  if (members.length > 2) {
    // An accuser that reaches no member may itself be the one that is cut off.
    const isAlone = members.every((other) => other === accuser || isLinkCut(view, accuser, other))
    return isAlone && !isConfirmed ? longHearingMs : hearingMs
  }
  if (isConfirmed) return 0
  // Without a third server, a second report could only cause a tie. The member nearer the tail then leaves.
  if (otherServers.length === 0) return who === members.at(-1) ? 0 : hearingMs
  // If they accuse each other, both are alive. Only a spare can tell which is cut off, and spares are probed
  // less often.
  return reportsUnreachable(view, who.server, accuser.server) ? longHearingMs : hearingMs
}

/**
 * Handles the case that all members answer probes, but one reports that a neighbour sends it nothing for this
 * chain. That neighbour is blamed. If there are several, it is the one nearest to the tail.
 */
function blameStuckLink(
  chain: ChainContext,
  members: readonly ServerInRole[],
  replaceable: readonly ServerInRole[],
): Blame | null {
  for (const who of replaceable.toReversed()) {
    const reporter = members.find((other) => other !== who && stuckNeighbourOf(chain, other) === who.server)
    if (reporter === undefined) continue
    const why = `sends nothing to ${reporter.server}, although it answers probes`
    return {
      who,
      tiedWith: [],
      condition: { ...cutOffFrom([reporter], hearingDurations(chain).longHearingMs), why },
    }
  }
  return null
}

/**
 * Returns the faults that a leaving member reports about the serving members that stay. The leaving member is
 * usually the faulty one, so its report counts only if it finds all of them dead or frozen. If one of them
 * accuses it too, both were alive a moment ago, and the decision that it leaves stands.
 */
export function blameStayingMembers(
  chain: ChainContext,
  leavers: readonly ServerInRole[],
  staying: readonly ServerInRole[],
): (readonly [ServerInRole, Condition | null])[] {
  const { view } = chain
  const accuse = (leaver: ServerInRole, who: ServerInRole) => {
    const isFrozen =
      reportedReplicaState(chain, who) === undefined &&
      reportsUnreachable(view, leaver.server, who.server) &&
      !reportsUnreachable(view, who.server, leaver.server)
    return (
      findGoneFault(chain, [leaver], who) ??
      (isFrozen ? cutOffFrom([leaver], hearingDurations(chain).hearingMs) : null)
    )
  }
  const accused = staying.filter(({ serving }) => serving)
  for (const leaver of leavers.filter(({ serving }) => serving)) {
    const accusations = accused.map((who) => [who, accuse(leaver, who)] as const)
    if (accusations.every(([, condition]) => condition !== null)) return accusations
  }
  return []
}

/**
 * Returns the condition `gone` if `who` refuses the connections of a member, and otherwise null. Two servers
 * that refuse each other are both alive, with a firewall between them.
 */
export function findGoneFault(
  { view }: ChainContext,
  members: readonly ServerIncarnation[],
  who: ServerIncarnation,
): Condition | null {
  const reportsRefusal = (from: ServerIncarnation, to: ServerIncarnation) =>
    reportedLinkHealth(view, from.server, to.server)?.state === 'refuses'
  const reporter = members.find((other) => reportsRefusal(other, who) && !reportsRefusal(who, other))
  return reporter ? { grade: 'gone', why: `is gone: it refuses connections from ${reporter.server}` } : null
}

export const cutOffFrom = (others: readonly ServerIncarnation[], hearingMs: number): Condition => ({
  grade: 'blocks-commits',
  why: `is cut off from ${formatServerIds(others, ' and ')}`,
  cause: 'unreachable',
  hearingMs,
})

/**
 * Returns the durations of a normal and a long hearing. A normal one lasts for the cluster's silence timeout,
 * because all servers notice a silent peer within that time of each other.
 */
export function hearingDurations({ view, state }: ChainContext) {
  const hearingMs = serverSilenceTimeoutMs(view.options)
  return { hearingMs, longHearingMs: hearingMs + state.limits.longerHearingMs }
}

/** Returns the neighbour from which a replica has received nothing for some seconds. */
export const stuckNeighbourOf = ({ reports, config }: ChainContext, who: ServerIncarnation) =>
  currentReplicaReport(reports, config, who)?.suspects
