/**
 * Finds the member that makes a chain slow (docs/architecture/health.md). It uses only what the servers have
 * measured about themselves and their links. It never looks at the duration of writes, which includes load
 * and the wait for clients' caches.
 */

import type { ChainConfig, ServerIncarnation } from '../../../protocol/chain-config.ts'
import type { ServerId } from '../../../protocol/ids.ts'
import type { PlannerLimits } from '../limits.ts'
import type {
  ManagerClusterView,
  PlannerState,
  ServerSlownessRecord,
  WriteDelayWithAndWithoutServer,
} from '../view.ts'
import { isServerDraining } from '../view.ts'
import { registeredMembersNotLeaving, reportedHealth, reportedLinkHealth } from './reports.ts'

/** A round trip may be this many times the normal one before the rest counts as a delay. */
const DISTANCE_TOLERANCE = 1.7

/**
 * Load explains this many times the lag that it causes at the two ends of a link. A timer waits for half an
 * iteration of the event loop on average, and a probe for up to two.
 */
const LOAD_TOLERANCE = 4

/** The `share` of a server that no longer drags falls from 1 to 0 in this time. */
const DRAG_FADES_MS = 2_000

/** Whether the manager acts on slowness. An operator can turn that off. */
export const isSlowMemberEvictionEnabled = ({ options }: ManagerClusterView): boolean =>
  options.demoteSlow !== false

/**
 * Updates how long each server has dragged the chain. A report stays true until the next one, so the time
 * since the last call is charged at the rate that was found then.
 */
export function trackSlowMembers(view: ManagerClusterView, state: PlannerState, config: ChainConfig): void {
  const { nowMs } = view
  const found = isSlowMemberEvictionEnabled(view) ? findDragging(view, state.limits, config) : null
  const drags = new Map<ServerId, ServerSlownessRecord>()
  for (const [server, last] of state.drags.get(config.chain) ?? []) {
    const share = Math.min(1, last.share + (nowMs - last.atMs) * last.sharePerMs)
    const isListed = [...registeredMembersNotLeaving(view, config), config.joining].some(
      (one) => one?.server === server,
    )
    if (share <= 0 || !isListed) continue
    const isProven = last.isProven || share === 1
    drags.set(server, { share, atMs: nowMs, sharePerMs: -1 / DRAG_FADES_MS, isProven, slowdown: null })
  }
  if (found !== null) {
    const { server, slowdown } = found
    const { share = 0, isProven = false } = drags.get(server) ?? {}
    const sharePerMs = 1 / patienceMs(state.limits, slowdown)
    drags.set(server, { share, atMs: nowMs, sharePerMs, isProven, slowdown })
  }
  if (drags.size === 0) state.drags.delete(config.chain)
  else state.drags.set(config.chain, drags)
}

/** Returns how long a server may drag before it is demoted. The worse it drags, the shorter that is. */
const patienceMs = (limits: PlannerLimits, { withMs, withoutMs }: WriteDelayWithAndWithoutServer): number =>
  Math.max(limits.dragPatienceMinMs, (limits.dragPatienceMaxMs * limits.dragMs) / (withMs - withoutMs))

interface Dragging {
  readonly server: ServerId
  readonly slowdown: WriteDelayWithAndWithoutServer
}

/** Returns the member or joiner that drags the chain now. */
function findDragging(view: ManagerClusterView, limits: PlannerLimits, config: ChainConfig): Dragging | null {
  const members = registeredMembersNotLeaving(view, config)
  const member = draggingAmong(view, limits, members)
  if (member !== null || config.joining === null) return member
  // The copying of the data loads a joiner's disk and links, so only the lag of its event loop counts.
  const { server } = config.joining
  const slowdown = { withMs: reportedHealth(view, server)?.lagMs ?? 0, withoutMs: delayOf(view, members) }
  return isDrag(limits, slowdown) ? { server, slowdown } : null
}

/** Returns the member that drags. If a slow link makes both its ends drag, it is the successor. */
function draggingAmong(
  view: ManagerClusterView,
  limits: PlannerLimits,
  members: readonly ServerIncarnation[],
): Dragging | null {
  const withMs = delayOf(view, members)
  if (members.length < 2 || withMs < limits.dragMs) return null
  for (const member of [...members].reverse()) {
    const others = members.filter((other) => other !== member)
    const slowdown = slowdownOf(view, member.server, withMs, others)
    if (isDrag(limits, slowdown)) return { server: member.server, slowdown }
  }
  return slowestBesideBestPair(view, limits, members)
}

/**
 * Several slow members shield each other, because the chain stays slow without any one of them. So the
 * slowest is also compared with the best chain that the members and spares allow, which has two servers. One
 * of those must be a member, because an idle spare may be quick only for lack of load.
 */
// Mutant: slow-members-shield-each-other
function slowestBesideBestPair(
  view: ManagerClusterView,
  limits: PlannerLimits,
  members: readonly ServerIncarnation[],
): Dragging | null {
  const byDelay = (a: ServerIncarnation, b: ServerIncarnation) =>
    ownDelayOf(view, a.server) - ownDelayOf(view, b.server)
  const sorted = [...members].sort(byDelay)
  const [quickest, slowest] = [sorted[0], sorted.at(-1)]
  if (quickest === undefined || slowest === undefined) return null
  const partners = [...view.servers.values()].filter(
    (other) =>
      other.server !== quickest.server &&
      !isServerDraining(view, other.server) &&
      reportedHealth(view, other.server)?.isDiskHung === false &&
      measured(view, quickest.server, other.server, 'roundTripMs') !== null,
  )
  const { server } = slowest
  const slowdowns = partners.map((partner) =>
    slowdownOf(view, server, ownDelayOf(view, server), [quickest, partner]),
  )
  const slowdown = slowdowns.find((one) => isDrag(limits, one))
  return slowdown === undefined ? null : { server, slowdown }
}

/** Whether one of the members would be demoted once the spare serves beside them. */
export function wouldSpareReplaceSlowMember(
  view: ManagerClusterView,
  limits: PlannerLimits,
  members: readonly ServerIncarnation[],
  spare: ServerIncarnation,
): boolean {
  const dragging = draggingAmong(view, limits, [...members, spare])
  return dragging !== null && dragging.server !== spare.server
}

/**
 * Whether a server would drag the chain if it joined. It is also compared with each single member, because
 * beside a slow member no spare would seem slow.
 */
export function wouldJoinerSlowChain(
  view: ManagerClusterView,
  limits: PlannerLimits,
  members: readonly ServerIncarnation[],
  spare: ServerIncarnation,
): boolean {
  if (!isSlowMemberEvictionEnabled(view) || members.length === 0) return false
  const inChain = slowdownOf(view, spare.server, delayOf(view, [...members, spare]), members)
  const inBestPair = {
    withMs: Math.min(...members.map((member) => delayOf(view, [member, spare]))),
    withoutMs: Math.max(
      sharedJitterBeside(view, spare.server),
      Math.min(...members.map((member) => delayOf(view, [member]))),
    ),
  }
  return isDrag(limits, inChain) || isDrag(limits, inBestPair)
}

/**
 * Compares the delay of a chain with that of the members that would remain. Their normal distances count on
 * both sides, because a demotion does not shorten them. So a chain across sites keeps a member whose delay is
 * small beside the distance.
 */
function slowdownOf(
  view: ManagerClusterView,
  suspect: ServerId,
  delayMs: number,
  remaining: readonly ServerIncarnation[],
): WriteDelayWithAndWithoutServer {
  const distanceMs = sumOverLinks(remaining, (a, b) => distanceOf(view, a, b))
  const remainingMs = Math.max(delayOf(view, remaining), sharedJitterBeside(view, suspect))
  return { withMs: distanceMs + delayMs, withoutMs: distanceMs + remainingMs }
}

/**
 * Returns the jitter that three quarters of the other servers' links have. No chain escapes it, although some
 * always seem quick for a moment.
 */
function sharedJitterBeside({ health }: ManagerClusterView, suspect: ServerId): number {
  const jitters: number[] = []
  for (const [from, { links }] of health ?? [])
    for (const [to, { state, jitterMs = 0 }] of Object.entries(links))
      if (from !== suspect && to !== suspect && state === 'answers') jitters.push(jitterMs)
  return jitters.sort((a, b) => a - b)[Math.floor((jitters.length - 1) / 4)] ?? 0
}

/** The factor keeps all members in a chain whose members are all slow. */
const isDrag = (
  { dragMs, dragFactor }: PlannerLimits,
  { withMs, withoutMs }: WriteDelayWithAndWithoutServer,
): boolean => withMs - withoutMs >= dragMs && withMs >= dragFactor * withoutMs

/**
 * Estimates what these servers add to a write. They sync at the same time, and their links follow each other.
 */
function delayOf(view: ManagerClusterView, servers: readonly ServerIncarnation[]): number {
  const slowestMs = Math.max(0, ...servers.map(({ server }) => ownDelayOf(view, server)))
  return slowestMs + sumOverLinks(servers, (a, b) => linkDelayOf(view, a, b))
}

function sumOverLinks(
  servers: readonly ServerIncarnation[],
  msOf: (a: ServerId, b: ServerId) => number,
): number {
  let sum = 0
  for (const [i, { server }] of servers.entries()) {
    const next = servers[i + 1]
    if (next !== undefined) sum += msOf(server, next.server)
  }
  return sum
}

/**
 * Returns the delay of a server's disk or event loop. A busy server notices the end of a sync as late as it
 * answers a probe. That part is load, which would move on to the next head, so it does not count.
 */
function ownDelayOf(view: ManagerClusterView, server: ServerId): number {
  const report = reportedHealth(view, server)
  if (report === undefined) return 0
  if (!report.isBusy) return Math.max(report.syncMs, report.lagMs)
  const waits = Object.values(report.links).map((link) => link.roundTripMs - link.shortestMs)
  return Math.max(0, report.syncMs - Math.max(0, ...waits))
}

/** Returns the part of a round trip that neither distance nor load explains. */
function linkDelayOf(view: ManagerClusterView, a: ServerId, b: ServerId): number {
  const loadMs = (reportedHealth(view, a)?.loadMs ?? 0) + (reportedHealth(view, b)?.loadMs ?? 0)
  const roundTripMs = measured(view, a, b, 'roundTripMs') ?? 0
  return Math.max(0, roundTripMs - DISTANCE_TOLERANCE * distanceOf(view, a, b) - LOAD_TOLERANCE * loadMs)
}

/**
 * Returns the normal round trip between two servers.
 * - In one site it is 0, because the operator has said that they are near each other.
 * - Between two sites it is the best present round trip from either server to the other site. So a slow link
 *   between the sites makes nobody slow, and a server whose own links are slow differs from its neighbours.
 * - If a server names no site, it is the shortest round trip that was measured. So a server that has always
 *   been far is not slow.
 */
function distanceOf(view: ManagerClusterView, a: ServerId, b: ServerId): number {
  const [here, there] = [view.servers.get(a)?.site, view.servers.get(b)?.site]
  if (here === undefined || there === undefined) return measured(view, a, b, 'shortestMs') ?? 0
  if (here === there) return 0
  const trips = [...view.servers.values()].flatMap(({ server, site }) => {
    if (site !== here && site !== there) return []
    return measured(view, server, site === here ? b : a, 'roundTripMs') ?? []
  })
  return trips.length === 0 ? 0 : Math.min(...trips)
}

/** Returns the lesser of the measurements at both ends of a working link, or null if there is none. */
function measured(
  view: ManagerClusterView,
  a: ServerId,
  b: ServerId,
  what: 'roundTripMs' | 'shortestMs',
): number | null {
  const links = [reportedLinkHealth(view, a, b), reportedLinkHealth(view, b, a)]
  if (links.some((link) => link !== undefined && link.state !== 'answers')) return null
  const times = links.flatMap((link) => link?.[what] ?? [])
  return times.length === 0 ? null : Math.min(...times)
}

/** Describes a slow server for operators, with the numbers that decided it. */
export function describeSlowServer(
  view: ManagerClusterView,
  config: ChainConfig,
  server: ServerId,
  slowdown: WriteDelayWithAndWithoutServer,
): string {
  const { syncMs = 0, lagMs = 0 } = reportedHealth(view, server) ?? {}
  const trips = config.members.flatMap(({ server: other }) => {
    const roundTripMs = measured(view, server, other, 'roundTripMs')
    return roundTripMs === null ? [] : [`round trip to ${other} ${ms(roundTripMs)}`]
  })
  const numbers = [`sync ${ms(syncMs)}`, `event loop lag ${ms(lagMs)}`, ...trips].join(', ')
  return `is slow (${numbers}; a write is delayed by ${ms(slowdown.withMs)} with it, and by ${ms(slowdown.withoutMs)} without it)`
}

const ms = (time: number) => `${Math.round(time)} ms`
