/**
 * The network of an experiment. Its hosts are the replicas `n1`, `n2`, ... and the clients `client1`,
 * `client2`, .... A replica is named after its position when the load begins, so `n1` is the head, the leader
 * or the primary in every run. The coordinators are not hosts: their links are never delayed or limited.
 */
import { ExperimentError } from './experiment-error.ts'
import {
  appliesToLink,
  type HostGroups,
  type LinkRule,
  lowestLimit,
  meanOfGiven,
  mergeRepeatedPairs,
  pairKey,
  parseLinkRule,
  parseSite,
} from './link-rules.ts'
import { regionDelayMs } from './regions.ts'
import { sumOf } from './shares.ts'

export interface NetworkConditions {
  /** The links that have a delay or a bandwidth limit, once for each direction. */
  readonly links: readonly LinkConditions[]
  /** The bandwidth of each host that has a limit, in Mbit/s. All its links share it, in each direction. */
  readonly bandwidths: Readonly<Record<string, number>>
  /** The site of each host that has one. */
  readonly sites: Readonly<Record<string, string>>
}

export interface LinkConditions {
  readonly from: string
  readonly to: string
  /** The time that the link adds to a message, one way. */
  readonly delayMs: number
  /** The delay of a message varies evenly by up to this much, up and down. Default: 0. */
  readonly jitterMs?: number
  /** The bandwidth in Mbit/s, or null if only the bandwidths of the hosts limit it. */
  readonly megabits: number | null
}

/** The round trips between the user's own sites. A pair may be listed in either direction, or in both. */
export type RoundTripTable = readonly (readonly [from: string, to: string, ms: number])[]

interface NetworkSettings {
  readonly replicas: number
  readonly clients: number
  /** The delay of every link. */
  readonly delayMs: number
  /** The bandwidth of every replica in Mbit/s, or null for no limit. */
  readonly megabits: number | null
  /** The region of each client. The replica with the same number, if any, is there too. Default: none. */
  readonly regions?: readonly string[]
  /** Gives the distances between regions or sites. Default: regions are those of AWS, and sites have none. */
  readonly roundTrips?: RoundTripTable | undefined
  /** See `ExperimentInputs`. */
  readonly addsRepeatedLinks?: boolean | undefined
  /** Texts such as `east=n1,n2,client1`. */
  readonly sites: readonly string[]
  /** Texts such as `n5=20ms`, `n1=100Mbit`, `n1-n2=5ms,10Mbit` or `east-west=40ms`. */
  readonly links: readonly string[]
}

const BYTES_PER_MEGABIT = 125_000

/** Returns the name of a replica. `index` counts from 0. */
export const replicaNameAtIndex = (index: number): string => `n${index + 1}`
export const clientNameAtIndex = (index: number): string => `client${index + 1}`

/** Whether no link or host has a delay or a bandwidth limit. */
export const hasNoDelaysOrLimits = ({ links, bandwidths }: NetworkConditions): boolean =>
  links.length === 0 && Object.keys(bandwidths).length === 0

/**
 * Returns how many values one replica can send in a second. It is null unless all replicas have the same
 * limit on their bandwidth.
 */
export function valuesPerSecondOfReplica(point: {
  readonly replicas: number
  readonly network: NetworkConditions
  readonly workload: { readonly valueBytes: number }
}): number | null {
  const limits = Array.from(
    { length: point.replicas },
    (_, i) => point.network.bandwidths[replicaNameAtIndex(i)],
  )
  const [megabits] = limits
  if (megabits === undefined || limits.some((other) => other !== megabits)) return null
  return (megabits * BYTES_PER_MEGABIT) / point.workload.valueBytes
}

/** Returns the conditions of a link. A link that the network does not list has no delay and no limit. */
export const findLinkConditions = (
  { links }: NetworkConditions,
  ends: Pick<LinkConditions, 'from' | 'to'>,
): LinkConditions =>
  links.find(({ from, to }) => from === ends.from && to === ends.to) ?? {
    ...ends,
    delayMs: 0,
    megabits: null,
  }

/**
 * Builds a network from its description. The delays of different rules for one link add up, and the lowest
 * bandwidth counts. A pair that is given twice takes the mean, and a pair of sites overrides their round trip.
 *
 * @throws {ExperimentError} a text is malformed, it names a host, site or region that does not exist, or the
 * delay between two sites is missing.
 */
export function parseNetworkConditions(settings: NetworkSettings): NetworkConditions {
  const replicas = Array.from({ length: settings.replicas }, (_, i) => replicaNameAtIndex(i))
  const clients = Array.from({ length: settings.clients }, (_, i) => clientNameAtIndex(i))
  const hosts = [...replicas, ...clients]
  const { sites, groups } = placeHosts(settings, { replicas, clients })
  const givenRules = settings.links.map((text) => parseLinkRule(text, groups))
  const rules = settings.addsRepeatedLinks ? givenRules : mergeRepeatedPairs(givenRules)

  const bandwidths: Record<string, number> = {}
  for (const host of hosts) {
    const hostLimits = rules.filter((rule) => soleHostOf(rule) === host).map(({ megabits }) => megabits)
    const megabits = lowestLimit([...hostLimits, replicas.includes(host) ? settings.megabits : null])
    if (megabits !== null) bandwidths[host] = megabits
  }
  const paths = hosts.flatMap((from) =>
    hosts
      .filter((to) => to !== from && !(clients.includes(from) && clients.includes(to)))
      .map((to) => ({ from, to, rules: rules.filter((rule) => appliesToLink(rule, [from, to])) })),
  )
  const needsAllPairs =
    !settings.addsRepeatedLinks &&
    paths.some((path) => areApart(sites[path.from], sites[path.to]) && path.rules.some(hasDelay))
  const links = paths.flatMap(({ from, to, rules }): LinkConditions[] => {
    const distanceMs = delayBetweenSitesMs(settings, [sites[from], sites[to]], {
      rules,
      groups,
      needsAllPairs,
    })
    const delayMs = settings.delayMs + distanceMs + sumOf(rules.map((rule) => rule.delayMs ?? 0))
    const jitterMs = Math.min(delayMs, sumOf(rules.map((rule) => rule.jitterMs ?? 0)))
    const megabits = lowestLimit(rules.map((rule) => (soleHostOf(rule) === null ? rule.megabits : null)))
    return delayMs === 0 && megabits === null
      ? []
      : [{ from, to, delayMs, megabits, ...(jitterMs > 0 && { jitterMs }) }]
  })
  if (rules.some(({ jitterMs }) => jitterMs) && !hasJitter({ links }))
    throw new ExperimentError('link: jitter needs a delay that is at least as long, as in n1-n2=5ms+-5ms')
  return { links, bandwidths, sites }
}

/** Returns the site of each host that has one, and the hosts that each name stands for. */
function placeHosts(
  settings: NetworkSettings,
  { replicas, clients }: { readonly replicas: readonly string[]; readonly clients: readonly string[] },
): { sites: Record<string, string>; groups: HostGroups } {
  const groups = new Map<string, readonly string[]>([
    ...[...replicas, ...clients].map((host) => [host, [host]] as const),
    ['last', replicas.slice(-1)],
    ['clients', clients],
  ])
  const sites: Record<string, string> = {}
  const addSite = ({ site, hosts }: { site: string; hosts: string[] }) => {
    if (groups.has(site)) throw new ExperimentError(`site: the name ${site} is in use already`)
    for (const host of hosts) {
      if (sites[host] !== undefined) throw new ExperimentError(`site: ${host} is in ${sites[host]} already`)
      sites[host] = site
    }
    groups.set(site, hosts)
  }
  const { regions = [] } = settings
  for (const site of new Set(regions))
    addSite({
      site,
      hosts: [replicas, clients].flatMap((hosts) => hosts.filter((_, i) => regions[i] === site)),
    })
  for (const text of settings.sites) addSite(parseSite(text, groups))
  return { sites, groups }
}

/**
 * Returns the part of a link's delay that comes from a table of round trips.
 *
 * @param link.rules - the rules that apply to this link.
 * @throws {ExperimentError} neither a table nor a rule has a delay, although other sites have one.
 */
function delayBetweenSitesMs(
  { roundTrips, regions = [] }: NetworkSettings,
  [from, to]: readonly [string | undefined, string | undefined],
  link: { readonly rules: readonly LinkRule[]; readonly groups: HostGroups; readonly needsAllPairs: boolean },
): number {
  if (from === undefined || to === undefined) return 0
  const delaying = link.rules.filter(hasDelay)
  const pair = pairKey({ first: link.groups.get(from) ?? [], second: link.groups.get(to) ?? [] })
  if (delaying.some((rule) => pairKey(rule) === pair)) return 0
  if (roundTrips !== undefined) return delayInTableMs(roundTrips, { from, to })
  if (regions.length > 0) return regionDelayMs({ from, to })
  if (from === to || delaying.length > 0 || !link.needsAllPairs) return 0
  throw new ExperimentError(
    `link: the delay between ${from} and ${to} is missing; add it like --link ${from}-${to}=0ms`,
  )
}

function delayInTableMs(table: RoundTripTable, { from, to }: { from: string; to: string }): number {
  const known = sitesOfTable(table)
  const unknown = [from, to].find((site) => !known.includes(site))
  if (unknown !== undefined)
    throw new ExperimentError(`latencies: "${unknown}" is not one of ${known.join(', ')}`)
  const rows = table.filter(([a, b]) => (a === from && b === to) || (a === to && b === from))
  const roundTripMs = meanOfGiven(rows.map(([, , ms]) => ms)) ?? (from === to ? 0 : null)
  if (roundTripMs === null)
    throw new ExperimentError(`latencies: the round trip between ${from} and ${to} is missing`)
  return roundTripMs / 2
}

export const sitesOfTable = (table: RoundTripTable): string[] => [
  ...new Set(table.flatMap(([from, to, _ms]) => [from, to])),
]

export const hasJitter = ({ links }: Pick<NetworkConditions, 'links'>): boolean =>
  links.some(({ jitterMs }) => jitterMs !== undefined)

export const longestRoundTripMs = ({ links }: NetworkConditions): number =>
  2 * Math.max(0, ...links.map(({ delayMs }) => delayMs))

const hasDelay = ({ delayMs }: LinkRule) => delayMs !== null
const areApart = (one?: string, other?: string) => one !== undefined && other !== undefined && one !== other

/** Returns the host of a rule such as `n1=100Mbit`, or else null. All links of that host share its bandwidth. */
const soleHostOf = ({ first, second }: LinkRule) =>
  second === null && first.length === 1 ? first.join() : null

/** Returns the same network with other names for its replicas: `order[0]` becomes `n1`, and so on. */
export function withReplicasInOrder(network: NetworkConditions, order: readonly string[]): NetworkConditions {
  const renamed = (host: string) => (order.includes(host) ? replicaNameAtIndex(order.indexOf(host)) : host)
  const withRenamedKeys = <Value>(byHost: Readonly<Record<string, Value>>) =>
    Object.fromEntries(Object.entries(byHost).map(([host, value]) => [renamed(host), value]))
  return {
    links: network.links.map((link) => ({ ...link, from: renamed(link.from), to: renamed(link.to) })),
    bandwidths: withRenamedKeys(network.bandwidths),
    sites: withRenamedKeys(network.sites),
  }
}

/** Returns the site of each client, `client1` first, or null for a client without one. */
export const sitesOfClients = (point: {
  readonly clients: number
  readonly network: NetworkConditions
}): (string | null)[] =>
  Array.from({ length: point.clients }, (_, i) => point.network.sites[clientNameAtIndex(i)] ?? null)
