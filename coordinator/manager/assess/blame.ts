/**
 * Decides which member must leave a chain that commits nothing (docs/architecture/health.md). Two things make
 * that hard. Reports arrive one by one, and the last report of a frozen server still says that all is well.
 * So one accusation can mean that the accused is frozen, or that the accuser is cut off:
 * 1. The head n1 loses its links. Its report arrives first, and accuses n2.
 * 2. A moment later it also accuses n3, and both accuse n1. Only n1 must leave.
 *
 * Therefore the manager acts at once only if no further report could change the result. Otherwise it first
 * gives the others a hearing: some time in which their reports can arrive.
 */
import type { Member, ServerIncarnation } from '../../../protocol/chain-config.ts'
import { serverSilenceTimeoutMs } from '../../../protocol/cluster.ts'
import type { ServerId } from '../../../protocol/ids.ts'
import type { DemotionCause } from '../../../protocol/probation.ts'
import { type ChainPlanningContext, reportedReplicaState } from '../chain-context.ts'
import {
  compareTuples,
  currentReplicaReport,
  formatServerIds,
  isMemberAlive,
  longestSessionTimeoutMs,
  type ManagerClusterView,
} from '../view.ts'
import {
  hasHungDisk,
  isLinkCut,
  registeredMembersNotLeaving,
  reportedHealth,
  reportedLinkHealth,
  reportsUnreachable,
} from './reports.ts'

/** The evidence against one server. */
export interface FaultEvidence<Who extends ServerIncarnation = Member> {
  readonly who: Who
  /** The reason for a probation, or null if the server may rejoin at once. */
  readonly cause: DemotionCause | null
  /** The evidence in words. It continues a sentence that begins with the server's id. */
  readonly why: string
  /** How long the charge must have stood before the manager acts on it, in milliseconds. */
  readonly waitMs: number
}

/**
 * Returns the charge against the member that is most to blame, or null. A member is charged only if another
 * one can carry the chain, so the last member stays, and so do members whose disks all hang.
 */
export function findWorstMemberFault(chain: ChainPlanningContext): FaultEvidence | null {
  const { view, config } = chain
  const members = registeredMembersNotLeaving(view, config)
  const carriers = members.filter(
    (one) => one.serving && !hasHungDisk(view, one) && !refuser(view, members, one),
  )
  const living = members.filter((one) => one.serving && !refuser(view, members, one))
  // Mutant: last-member-blamed
  const hasOther = (servers: readonly Member[], member: Member) => servers.some((other) => other !== member)
  for (const member of members) {
    const by = refuser(view, members, member)
    if (by && hasOther(living, member)) return deadCharge(member, by)
  }
  const replaceable = members.filter((member) => hasOther(carriers, member))
  const hung = replaceable.find((member) => hasHungDisk(view, member))
  // Mutant: hung-member-stays
  if (hung) return hungCharge(chain, hung)
  if (members.some((one) => members.some((other) => isLinkCut(view, one, other))))
    return silenceCharge(chain, members, replaceable)
  if (members.some((member) => hasHungDisk(view, member))) return null
  // No report on health explains a stall, so the servers answer probes and only this chain's link is stuck.
  for (const who of [...replaceable].reverse()) {
    const by = members.find((other) => other !== who && suspectOf(chain, other) === who.server)
    const why = `sends nothing to ${by?.server}, although it answers probes`
    if (by) return { who, cause: 'unreachable', why, waitMs: hearingsOf(chain).longHearingMs }
  }
  return null
}

/**
 * Returns the charge against a joiner, or null. No write waits for a joiner, so there is no hurry, and the
 * joiner never makes a member leave.
 */
export function findJoiningServerFault(chain: ChainPlanningContext): FaultEvidence<ServerIncarnation> | null {
  const { view, config } = chain
  const { joining: who } = config
  if (who === null || !isMemberAlive(view, who)) return null
  const members = registeredMembersNotLeaving(view, config)
  const by = refuser(view, members, who)
  if (by) return deadCharge(who, by)
  if (hasHungDisk(view, who)) return hungCharge(chain, who)
  const cut = members.filter((member) => isLinkCut(view, member, who))
  const { hearingMs, longHearingMs } = hearingsOf(chain)
  if (cut.length > 0)
    return {
      who,
      cause: 'unreachable',
      why: `is cut off from ${formatServerIds(cut, ' and ')}`,
      waitMs: hearingMs,
    }
  const stuck = members.find(
    (member) => suspectOf(chain, member) === who.server || suspectOf(chain, who) === member.server,
  )
  if (!stuck) return null
  return { who, cause: 'unreachable', why: `has a stuck link to ${stuck.server}`, waitMs: longHearingMs }
}

/**
 * Returns why a member cannot carry the chain that `leaver` is about to leave, or null if it may be able to.
 * If the two accuse each other, both were alive a moment ago, and the earlier decision stands.
 */
export function findFaultPreventingTakeover(
  chain: ChainPlanningContext,
  leaver: Member,
  who: Member,
): FaultEvidence | null {
  const { view } = chain
  if (refuser(view, [leaver], who)) return deadCharge(who, leaver)
  if (hasHungDisk(view, who)) return hungCharge(chain, who)
  const isMute =
    reportedReplicaState(chain, who) === undefined && !reportsUnreachable(view, who.server, leaver.server)
  if (!isMute || !reportsUnreachable(view, leaver.server, who.server)) return null
  const why = `is cut off from ${leaver.server}`
  return { who, cause: 'unreachable', why, waitMs: hearingsOf(chain).hearingMs }
}

/**
 * Returns the charge against a hung member whose place the restarted server `heir` could take. If the member
 * cannot reach that server, it may have died again. It is alive if its session outlasts two timeouts.
 */
export function findReplaceableHungMember(
  chain: ChainPlanningContext,
  heir: ServerIncarnation,
  who: Member,
): FaultEvidence {
  const { view } = chain
  const charge = hungCharge(chain, who)
  const doubtMs = reportsUnreachable(view, who.server, heir.server) ? 2 * longestSessionTimeoutMs(view) : 0
  return { ...charge, waitMs: charge.waitMs + doubtMs }
}

/**
 * Returns a member that has found the server's process gone. Two servers that refuse each other are both
 * alive, with a firewall between them.
 */
function refuser(
  view: ManagerClusterView,
  members: readonly Member[],
  { server }: ServerIncarnation,
): Member | undefined {
  const refuses = (from: ServerId, to: ServerId) => reportedLinkHealth(view, from, to)?.state === 'refuses'
  return members.find((other) => refuses(other.server, server) && !refuses(server, other.server))
}

const deadCharge = <Who extends ServerIncarnation>(who: Who, by: Member): FaultEvidence<Who> => ({
  who,
  cause: null,
  why: `is gone: it refuses connections from ${by.server}`,
  waitMs: 0,
})

/** The hearing lets the other members report, in case their disks hang too. */
const hungCharge = <Who extends ServerIncarnation>(
  chain: ChainPlanningContext,
  who: Who,
): FaultEvidence<Who> => ({
  who,
  cause: 'hung',
  why: `has a hung disk (a sync has run for ${Math.round(reportedHealth(chain.view, who.server)?.syncMs ?? 0)} ms)`,
  waitMs: hearingsOf(chain).hearingMs,
})

/**
 * Charges the member that most other members cannot reach. On a tie, it is the one that is cut off from more
 * servers, spares included, and then the successor. A frozen member accuses nobody, so its accusers are safe.
 */
// Mutant: cut-off-member-stays
function silenceCharge(
  chain: ChainPlanningContext,
  members: readonly Member[],
  replaceable: readonly Member[],
): FaultEvidence | null {
  const { view } = chain
  const [worst] = replaceable
    .map((who, position) => {
      const accusers = members.filter((other) => reportsUnreachable(view, other.server, who.server))
      const cut = [...view.servers.values()].filter((other) => isLinkCut(view, other, who))
      const rank = [accusers.length, cut.length, position]
      return { who, accusers, cut, rank }
    })
    .filter(({ accusers }) => accusers.length > 0)
    .sort((a, b) => compareTuples(b.rank, a.rank))
  if (worst === undefined) return null
  const { who, accusers, cut } = worst
  const why = `is cut off from ${formatServerIds(cut, ' and ')}`
  const waitMs = hearingFor(chain, members, who, accusers)
  return { who, cause: 'unreachable', why, waitMs }
}

/** Returns how long the manager waits for further reports before it acts on the silence of `who`. */
function hearingFor(
  chain: ChainPlanningContext,
  members: readonly Member[],
  who: Member,
  accusers: readonly Member[],
): number {
  const { view } = chain
  const { hearingMs, longHearingMs } = hearingsOf(chain)
  const [accuser] = accusers
  if (accuser === undefined || accusers.length > 1)
    return accusers.length === members.length - 1 ? 0 : hearingMs
  const thirds = [...view.servers.values()].filter(
    (third) => third.server !== who.server && third.server !== accuser.server,
  )
  const isConfirmed = thirds.some((third) => isLinkCut(view, third, who) && !isLinkCut(view, third, accuser))
  if (members.length > 2) {
    // An accuser that reaches no member may itself be the one that is cut off.
    const isAlone = members.every((other) => other === accuser || isLinkCut(view, accuser, other))
    return isAlone && !isConfirmed ? longHearingMs : hearingMs
  }
  if (isConfirmed || (thirds.length === 0 && who === members.at(-1))) return 0
  // Both members are alive, and only a spare can tell which is cut off. Spares are probed less often.
  return thirds.length > 0 && reportsUnreachable(view, who.server, accuser.server) ? longHearingMs : hearingMs
}

/** Servers notice a silence at different moments, but within the cluster's time of silence of each other. */
function hearingsOf({ view, state }: ChainPlanningContext) {
  const hearingMs = serverSilenceTimeoutMs(view.options)
  return { hearingMs, longHearingMs: hearingMs + state.limits.longerHearingMs }
}

/** Returns the neighbour from which a replica has received nothing for some seconds. */
const suspectOf = ({ reports, config }: ChainPlanningContext, who: ServerIncarnation) =>
  currentReplicaReport(reports, config, who)?.suspects
