/**
 * Finds the servers and links that make a chain slow (docs/internals/health.md). It uses only what the
 * servers have measured about themselves and their links. It never looks at the duration of writes, which
 * includes load and the wait for clients' caches.
 *
 * A *part* of a chain is one server or one link. It is slow if it alone delays a write far more than the
 * *baseline*: the quickest chain that the servers could form. So no part is slow if all are equally slow, and
 * two slow members cannot hide each other's slowness.
 *
 * A slow part is at first only *suspected*. It is *proven* slow after a waiting time, called the *patience*.
 */
import { toServerIds } from '../../../protocol/chain-config.ts'
import type { ServerId } from '../../../protocol/ids.ts'
import type { ChainContext } from '../chain-context.ts'
import { once } from '../once.ts'
import type { SlownessRecord } from '../planner-state.ts'
import { formatServerIds, type ManagerClusterView } from '../view.ts'
import { noteSlowMembers, slowMemberWaitMs } from './futile-replacements.ts'
import { baselineSize, type Condition, type Delays, type ServerInRole } from './grades.ts'
import { hasHungDisk, reportedHealth, reportedLinkHealth } from './reports.ts'

/** A round trip may be this many times the distance (`distanceOf`) before the rest counts as a delay. */
const DISTANCE_TOLERANCE = 1.7

/**
 * A round trip may include this many times the event loop lag that load causes at the two ends of the link.
 * The lag is measured by a timer, which waits for half an iteration on average. A probe waits for up to two.
 */
const LOAD_TOLERANCE = 4

/** Once a part is no longer slow, the share of the patience that it has used up falls to 0 in this time. */
const SLOWNESS_FADES_MS = 2_000

type Part = readonly [ServerInRole] | readonly [ServerInRole, ServerInRole]

/**
 * Returns functions that give the delay of any chain of these servers, and the slowness of one server. A
 * slow link to a neighbour counts against a member. A slow link to the tail counts against any other server.
 *
 * @param notLeaving - the members that are not leaving, and then the joiner.
 * @param candidates - returns those of `notLeaving` and of the spares that have room on their disks. Only the
 * healthy ones are compared.
 */
export function assessDelays(
  chain: ChainContext,
  notLeaving: readonly ServerInRole[],
  candidates: () => readonly ServerInRole[],
  isHealthy: (who: ServerInRole) => boolean,
): Delays & { slowConditionOf: (who: ServerInRole) => Condition | null } {
  const { view, state } = chain
  const isEnabled = view.options.demoteSlow !== false
  const baseline = once(() =>
    findBaseline(chain, candidates().filter(isHealthy), baselineSize(chain, candidates())),
  )
  const tracked = isEnabled ? partsOf(notLeaving) : []
  const records = deferSlowParts(chain, tracked, trackSlowParts(chain, tracked, baseline))

  // A slow spare counts as proven at once, because it costs nothing to skip a spare for a moment.
  const findPartSlowness = (
    part: Part,
  ): Pick<SlownessRecord, 'delayMs' | 'baselineMs' | 'isProven'> | undefined => {
    if (part.every(({ role }) => role !== 'spare'))
      return records.size === 0 ? undefined : records.get(keyOf(part))
    const delayMs = isEnabled ? attributableDelayOf(view, part) : 0
    const isSlow = delayMs >= state.limits.slowMs && delayMs >= baseline().toleratedMs
    return isSlow ? { delayMs, isProven: true, ...baseline() } : undefined
  }

  // The members sync in parallel, so only the slowest counts. The delays of the links add up.
  const chainDelayOf = (list: readonly ServerInRole[], certainty: 'proven' | 'suspected'): number => {
    const countedDelayOf = (part: Part) => {
      const found = findPartSlowness(part)
      return found && (found.isProven || certainty === 'suspected') ? found.delayMs : 0
    }
    let serverMs = 0
    let linksMs = 0
    for (const [i, one] of list.entries()) {
      const next = list[i + 1]
      serverMs = Math.max(serverMs, countedDelayOf([one]))
      if (next) linksMs += countedDelayOf([one, next])
    }
    return serverMs + linksMs
  }

  const members = notLeaving.filter(({ role }) => role === 'member')
  const slowConditionOf = (who: ServerInRole): Condition | null => {
    const i = members.indexOf(who)
    const neighbours = i < 0 ? members.slice(-1) : members.filter((_, j) => Math.abs(i - j) === 1)
    const parts: Part[] = [[who], ...neighbours.map((other) => [who, other] as const)]
    const found = parts.map(findPartSlowness).find((one) => one?.isProven)
    if (found === undefined) return null
    return { grade: 'fine', why: 'is slow', evidence: describeDelay(chain, who.server, found), cause: 'slow' }
  }
  return {
    slowConditionOf,
    provenDelayOf: (list) => chainDelayOf(list, 'proven'),
    suspectedDelayOf: (list) => chainDelayOf(list, 'suspected'),
  }
}

/** Returns a key that is the same for both directions of a link. */
function keyOf([a, b]: Part): string {
  if (b === undefined) return a.server
  return a.server < b.server ? `${a.server},${b.server}` : `${b.server},${a.server}`
}

/**
 * Updates for how long each part has been slow. A report stays true until the next one, so the time since the
 * last plan is counted at the rate that was found then.
 */
function trackSlowParts(
  { view, state, config }: ChainContext,
  parts: readonly Part[],
  currentBaseline: () => Baseline,
): ReadonlyMap<string, SlownessRecord> {
  const { slowMs, slowPatienceMinMs, slowPatienceMaxMs } = state.limits
  const records = new Map<string, SlownessRecord>()
  for (const part of parts) {
    const key = keyOf(part)
    const delayMs = attributableDelayOf(view, part)
    const stored = state.slowness.get(config.chain)?.get(key)
    if (delayMs < slowMs && stored === undefined) continue
    // Discard a record whose baseline was a chain of another length.
    const previous = stored?.size === currentBaseline().size ? stored : undefined
    const progress = advancePatience(previous, view.nowMs)
    // Copying the data to a joiner slows the other servers, which raises the baseline. A part that is proven
    // slow could then seem normal, so it keeps its earlier baseline during the join.
    const keepsEarlierBaseline =
      previous &&
      progress.isProven &&
      config.joining !== null &&
      previous.toleratedMs < currentBaseline().toleratedMs
    const baseline = keepsEarlierBaseline ? previous : currentBaseline()
    // The slower a part is, the shorter is its patience.
    const patienceMs = Math.max(
      slowPatienceMinMs,
      (slowPatienceMaxMs * slowMs) / (delayMs - baseline.baselineMs),
    )
    if (delayMs >= baseline.toleratedMs)
      records.set(key, { ...baseline, ...progress, delayMs, sharePerMs: 1 / patienceMs })
    else if (previous && progress.share > 0)
      records.set(key, { ...previous, ...progress, sharePerMs: -1 / SLOWNESS_FADES_MS })
  }
  if (records.size === 0) state.slowness.delete(config.chain)
  else state.slowness.set(config.chain, records)
  return records
}

/** Returns the share of the patience that a part has used up by `nowMs`, and whether that proves it slow. */
function advancePatience(
  previous: SlownessRecord | undefined,
  nowMs: number,
): Pick<SlownessRecord, 'share' | 'atMs' | 'isProven' | 'provenForMs'> {
  if (previous === undefined) return { share: 0, atMs: nowMs, isProven: false, provenForMs: 0 }
  const share = Math.min(1, previous.share + (nowMs - previous.atMs) * previous.sharePerMs)
  const isProven = share === 1 || (share > 0 && previous.isProven)
  const provenForMs = isProven && previous.isProven ? previous.provenForMs + nowMs - previous.atMs : 0
  return { share: Math.max(0, share), atMs: nowMs, isProven, provenForMs }
}

/**
 * Defers the replacement of a chain's slow parts if its last replacements gained nothing. It notes their
 * servers in the streak (futile-replacements.ts), and tells operators why the chain waits.
 *
 * @returns the records of the parts that are not deferred.
 */
function deferSlowParts(
  chain: ChainContext,
  parts: readonly Part[],
  records: ReadonlyMap<string, SlownessRecord>,
): ReadonlyMap<string, SlownessRecord> {
  const waitMs = records.size === 0 ? 0 : slowMemberWaitMs(chain)
  if (waitMs === 0) return records
  const due = new Map(records)
  const slow: ServerInRole[] = []
  for (const part of parts.filter(([one]) => one.role === 'member')) {
    const record = records.get(keyOf(part))
    if (record === undefined || record.provenForMs >= waitMs) continue
    due.delete(keyOf(part))
    // A hung disk counts without proof: the streak also covers replacements of hung members, and a hang may
    // end before the patience is used up.
    if (record.isProven || (part.length === 1 && hasHungDisk(chain.view, part[0]))) slow.push(...part)
    if (!record.isProven) continue
    const subject = `${part.length === 1 ? '' : 'the link between '}${formatServerIds(part, ' and ')}`
    const replaced = formatServerIds(part, ' or ')
    chain.waiting.push(
      `${subject} is slow. Earlier replacements did not make ${chain.config.chain} faster, so the manager replaces ${replaced} only after ${part.length === 1 ? 'it' : 'the link'} has been slow for ${waitMs / 1000} s. \`catenary chain drain\` does not wait`,
    )
  }
  noteSlowMembers(chain, slow)
  return due
}

/**
 * Returns the delay for which a part is to blame. The copying of the data loads a joiner's disk and links, so
 * only the lag of its event loop counts. A crowd of mirrors delays the probes on all links of its head.
 */
function attributableDelayOf(view: ManagerClusterView, part: Part): number {
  if (part.length === 2 && part.some(({ server }) => reportedHealth(view, server)?.isCrowded)) return 0
  if (part.every(({ role }) => role !== 'joiner')) return measuredDelayOf(view, part)
  return part.length === 1 ? (reportedHealth(view, part[0].server)?.lagMs ?? 0) : 0
}

/** Lists each server, and each link that has a member at one end. */
const partsOf = (servers: readonly ServerInRole[]): Part[] =>
  servers.flatMap((one, i): Part[] => [
    [one],
    ...(one.role === 'member' ? servers.slice(i + 1).map((other) => [one, other] as const) : []),
  ])

/** The length and delay of the baseline chain, and the delay from which a part counts as slow. */
type Baseline = Pick<SlownessRecord, 'size' | 'baselineMs' | 'toleratedMs'>

/**
 * Finds the baseline for slowness: the chain of `size` servers that gives the lowest tolerated delay. It must
 * include a member, because a spare may be quick only because it is idle.
 *
 * With `distanceMs` as the distance between the baseline's servers, a part is slow if both of these hold:
 * - `delayMs >= baselineMs + slowMs`
 * - `distanceMs + delayMs >= slowFactor * (distanceMs + baselineMs)`
 *
 * So a chain across sites keeps a member whose delay is small compared with the distance.
 *
 * @param size - 1 or 2 (`baselineSize`), so each possible chain is one server, or the two ends of a link.
 */
// Mutant: slow-members-shield-each-other
function findBaseline(
  { view, state }: ChainContext,
  healthy: readonly ServerInRole[],
  size: number,
): Baseline {
  const { slowMs, slowFactor } = state.limits
  const jitterMs = sharedJitterOf(view)
  let best = { size, baselineMs: Number.POSITIVE_INFINITY, toleratedMs: Number.POSITIVE_INFINITY }
  for (const [a, b] of partsOf(healthy).filter((part) => part.length === size && part[0].role === 'member')) {
    const serverMs = Math.max(serverDelayOf(view, a.server), b ? serverDelayOf(view, b.server) : 0)
    const baselineMs = Math.max(jitterMs, serverMs + (b ? measuredDelayOf(view, [a, b]) : 0))
    const distanceMs = b ? distanceOf(view, a.server, b.server) : 0
    const toleratedMs = Math.max(baselineMs + slowMs, slowFactor * (distanceMs + baselineMs) - distanceMs)
    if (toleratedMs < best.toleratedMs) best = { size, baselineMs, toleratedMs }
  }
  return best
}

/**
 * Returns the jitter that at least three quarters of all links have. Every chain is assumed to have this
 * delay, even if its links happen to be quick at the moment.
 */
function sharedJitterOf({ health }: ManagerClusterView): number {
  const jitters = [...(health?.values() ?? [])]
    .flatMap(({ links }) => Object.values(links))
    .flatMap(({ state, jitterMs = 0 }) => (state === 'answers' ? jitterMs : []))
  return jitters.sort((a, b) => a - b)[Math.floor((jitters.length - 1) / 4)] ?? 0
}

const measuredDelayOf = (view: ManagerClusterView, [a, b]: Part): number =>
  b === undefined ? serverDelayOf(view, a.server) : linkDelayOf(view, a.server, b.server)

/**
 * Returns the delay of a server's disk or event loop. A busy server notices the end of a sync late, by as
 * much as it delays probes. That time is not counted, because a replacement would get the same load.
 */
function serverDelayOf(view: ManagerClusterView, server: ServerId): number {
  const report = reportedHealth(view, server)
  if (report === undefined) return 0
  if (!report.isBusy) return Math.max(report.syncMs, report.lagMs)
  const waits = Object.values(report.links).map((link) => link.roundTripMs - link.shortestMs)
  return Math.max(0, report.syncMs - Math.max(0, ...waits))
}

/** Returns the part of a round trip that neither distance nor load explains. */
function linkDelayOf(view: ManagerClusterView, a: ServerId, b: ServerId): number {
  const loadMs = (reportedHealth(view, a)?.loadMs ?? 0) + (reportedHealth(view, b)?.loadMs ?? 0)
  const roundTripMs = lesserMeasurement(view, a, b, 'roundTripMs') ?? 0
  return Math.max(0, roundTripMs - DISTANCE_TOLERANCE * distanceOf(view, a, b) - LOAD_TOLERANCE * loadMs)
}

/**
 * Returns the *distance* between two servers: the time that a round trip takes if nothing delays it.
 * - In one site it is 0, because the operator has said that they are near each other.
 * - Between two sites it is the best present round trip from either server to the other site. So a slow link
 *   between the sites makes nobody slow, and a server whose own links are slow differs from its neighbours.
 * - If a server names no site, it is the shortest round trip that was measured. So a server that has always
 *   been far is not slow.
 */
function distanceOf(view: ManagerClusterView, a: ServerId, b: ServerId): number {
  const here = view.servers.get(a)?.site
  const there = view.servers.get(b)?.site
  if (here === undefined || there === undefined) return lesserMeasurement(view, a, b, 'shortestMs') ?? 0
  if (here === there) return 0
  const trips = [...view.servers.values()].flatMap(({ server, site }) => {
    if (site !== here && site !== there) return []
    return lesserMeasurement(view, server, site === here ? b : a, 'roundTripMs') ?? []
  })
  return trips.length === 0 ? 0 : Math.min(...trips)
}

/** Returns the lesser of the measurements at both ends of a working link, or null if there is none. */
function lesserMeasurement(
  view: ManagerClusterView,
  a: ServerId,
  b: ServerId,
  field: 'roundTripMs' | 'shortestMs',
): number | null {
  const links = [reportedLinkHealth(view, a, b), reportedLinkHealth(view, b, a)]
  if (links.some((link) => link !== undefined && link.state !== 'answers')) return null
  const times = links.flatMap((link) => link?.[field] ?? [])
  return times.length === 0 ? null : Math.min(...times)
}

/** Lists the measurements of a slow server for operators, with the numbers that decided it. */
function describeDelay(
  { view, config }: ChainContext,
  server: ServerId,
  record: Pick<SlownessRecord, 'delayMs' | 'baselineMs'>,
): string {
  const ms = (time: number) => `${Math.round(time)} ms`
  const { syncMs = 0, lagMs = 0 } = reportedHealth(view, server) ?? {}
  const trips = toServerIds(config.members).flatMap((other) => {
    const roundTripMs = lesserMeasurement(view, server, other, 'roundTripMs')
    return roundTripMs === null ? [] : [`round trip to ${other} ${ms(roundTripMs)}`]
  })
  const numbers = [`sync ${ms(syncMs)}`, `event loop lag ${ms(lagMs)}`, ...trips].join(', ')
  return `${numbers}; a write is delayed by ${ms(record.delayMs)} with it, and by ${ms(record.baselineMs)} without it`
}
