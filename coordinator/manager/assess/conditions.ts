/**
 * Everything that can be wrong with a server by itself. A new condition needs only this file:
 * - If the server cannot work for a chain, add a check to `FAULTS`.
 * - If it works, but is to be replaced, extend `whyRetiring`.
 * - If it works, but must not be the head, extend `whyUnfitAsHead`.
 */
import {
  type ChainConfig,
  protocolVersionOf,
  type ServerIncarnation,
  servingMembers,
} from '../../../protocol/chain-config.ts'
import type { ServerId } from '../../../protocol/ids.ts'
import { type ChainContext, reportedReplicaState } from '../chain-context.ts'
import {
  isMemberAlive,
  isServerDraining,
  latestReplicaReport,
  type ManagerClusterView,
  reportedDamage,
} from '../view.ts'
import { cutOffFrom, findGoneFault, hearingDurations, stuckNeighbourOf } from './blame.ts'
import { hungMemberWaitMs } from './futile-replacements.ts'
import type { Condition, ServerInRole } from './grades.ts'
import { hasHungDisk, isLinkCut, registeredMembersNotLeaving, reportedHealth } from './reports.ts'
import { classifyRoom } from './room.ts'

type FaultCheck = (chain: ChainContext, who: ServerInRole) => Condition | null

/** The first check that finds something decides, so the worse conditions come first. */
const FAULTS: readonly FaultCheck[] = [
  function lostSession({ view }, who) {
    if (isMemberAlive(view, who)) return null
    const why = view.servers.has(who.server) ? 'restarted, or lost its session' : 'has lost its session'
    return { grade: 'expired', why }
  },

  // Damage has no probation, because nothing is wrong with the server once a snapshot has rebuilt it.
  function damagedCopy({ reports }, who) {
    const damage = who.role === 'member' ? reportedDamage(reports, who) : null
    return damage === null ? null : { grade: 'damaged', why: 'is damaged', evidence: damage }
  },

  function refusedConnection(chain, who) {
    if (who.leaving && hasReported(chain, who)) return null
    return findGoneFault(chain, registeredMembersNotLeaving(chain.view, chain.config), who)
  },

  // The manager first waits for the reports of the other members, in case their disks hang too.
  // Mutant: hung-member-stays
  function hungDisk(chain, who) {
    if (!hasHungDisk(chain.view, who)) return null
    const evidence = `a sync has run for ${Math.round(reportedHealth(chain.view, who.server)?.syncMs ?? 0)} ms`
    const hearingMs = hearingDurations(chain).hearingMs + hungMemberWaitMs(chain, who)
    return { grade: 'blocks-commits', why: 'has a hung disk', evidence, cause: 'hung', hearingMs }
  },

  // The server may be healthy. For example, a head fails if it becomes the tail while it has dirty entries.
  function failedReplica(chain, who) {
    if (reportedReplicaState(chain, who) !== 'failed') return null
    const why = who.role === 'member' ? 'reports that it cannot take part' : 'failed to catch up'
    return { grade: 'blocks-commits', why }
  },

  // A leaving member counts as working only if it has reported in this epoch, and can read its log.
  function doubtfulLeaver(chain, who) {
    const held = chain.view.servers.get(who.server)?.holds[chain.config.chain]
    const isInDoubt = who.leaving && (!hasReported(chain, who) || held?.unreadable !== undefined)
    return isInDoubt ? { grade: 'blocks-commits', why: 'has not shown that it works' } : null
  },

  // No write waits for a server outside the chain, so that server takes the blame for a link to a member.
  function cutOffNonMember(chain, who) {
    if (who.role === 'member') return null
    const members = registeredMembersNotLeaving(chain.view, chain.config)
    const { hearingMs, longHearingMs } = hearingDurations(chain)
    const cut = members.filter((member) => isLinkCut(chain.view, member, who))
    if (cut.length > 0) return cutOffFrom(cut, hearingMs)
    const isStuck = (member: ServerIncarnation) =>
      stuckNeighbourOf(chain, member) === who.server || stuckNeighbourOf(chain, who) === member.server
    const stuck = who.role === 'joiner' ? members.filter(isStuck) : []
    return stuck.length > 0 ? cutOffFrom(stuck, longHearingMs) : null
  },

  function drainedNewcomer({ view }, { server, serving }) {
    return !serving && isServerDraining(view, server) ? cannotJoin('is being drained') : null
  },

  // An older server might be unable to read the entries of the chain's log.
  function olderProtocol({ view, config }, { server, role }) {
    if (role !== 'spare') return null
    const isOlder = protocolVersionOf(view.servers.get(server) ?? {}) < protocolVersionOf(config)
    return isOlder
      ? cannotJoin(`has an older version of the protocol than the chain: upgrade ${server}`)
      : null
  },

  function noRoom(chain, who) {
    return classifyRoom(chain, who) === 'none' ? cannotJoin('has no room on its disk') : null
  },

  function recentlyFailedJoin({ state, config, reports }, { server, role }) {
    if (role !== 'spare' || !state.joinBackoffs.has(`${config.chain}/${server}`)) return null
    const refusal = reports.find((one) => one.server === server)?.refusal ?? 'could not join'
    return cannotJoin(`${refusal}, and will be tried again`)
  },

  function tooManyJoins({ state, loads }, { server, role }) {
    const isBusy = role === 'spare' && loads.of(server).joins >= state.limits.joinsPerServerMax
    return isBusy ? cannotJoin('is busy with other joins') : null
  },
]

export function findOwnFault(chain: ChainContext, who: ServerInRole): Condition | null {
  for (const check of FAULTS) {
    const condition = check(chain, who)
    if (condition) return condition
  }
  return null
}

/**
 * Returns why a working server must leave once its replacement serves, or null. The text continues a sentence
 * that begins with the server's id.
 */
export const whyRetiring = (view: ManagerClusterView, server: ServerId): string | null =>
  isServerDraining(view, server) ? 'is being drained' : null

/**
 * Returns why a server may not be the head of a chain, or null if it may.
 *
 * @param config - the chain, or null if it is new.
 */
export function whyUnfitAsHead(
  view: ManagerClusterView,
  server: ServerId,
  config: ChainConfig | null,
): string | null {
  if (hasWrongClock(view, server)) return `the clock of ${server} is wrong`
  return config && isOutvotedMember(view, server, config) ? `a scrub has outvoted ${server}` : null
}

export const mayBeHead = (view: ManagerClusterView, server: ServerId, config: ChainConfig | null): boolean =>
  whyUnfitAsHead(view, server, config) === null

/** Keys expire by the head's clock. */
// Mutant: wrong-clock-stays-head
const hasWrongClock = (view: ManagerClusterView, server: ServerId): boolean =>
  reportedHealth(view, server)?.isClockWrong === true

/**
 * Whether a member reports that it is outvoted, and another one would be a better head. Without that other
 * one, a spare would replace a member, whose rows may be the only right ones of some keys. A report of an
 * earlier epoch counts, too, so that the chain does not rotate back.
 */
export function isOutvotedMember(view: ManagerClusterView, server: ServerId, config: ChainConfig): boolean {
  const reports = view.chains.get(config.chain)?.reports ?? []
  const isOutvoted = (member: ServerIncarnation) => latestReplicaReport(reports, member)?.isOutvoted === true
  const serving = servingMembers(config)
  return (
    serving.some((member) => member.server === server && isOutvoted(member)) &&
    serving.some((member) => !isOutvoted(member) && !hasWrongClock(view, member.server))
  )
}

/** Whether the server has reported in this epoch, which shows that its process and disk worked recently. */
const hasReported = (chain: ChainContext, who: ServerInRole): boolean =>
  reportedReplicaState(chain, who) !== undefined

const cannotJoin = (why: string): Condition => ({ grade: 'cannot-join', why })
