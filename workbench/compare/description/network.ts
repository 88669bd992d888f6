/**
 * The network of an experiment. Its hosts are the replicas `n1`, `n2`, ... and the clients `client1`,
 * `client2`, .... A replica is named after its position when the load begins, so `n1` is the head, the leader
 * or the primary in every run. The coordinators are not hosts: their links are never delayed or limited.
 */
import { ExperimentError } from './experiment-error.ts'
import { parseSweepParameterValue } from './parameters.ts'
import { regionDelayMs } from './regions.ts'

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
  /** The bandwidth in Mbit/s, or null if only the bandwidths of the hosts limit it. */
  readonly megabits: number | null
}

interface NetworkSettings {
  readonly replicas: number
  readonly clients: number
  /** The delay of every link. */
  readonly delayMs: number
  /** The bandwidth of every replica in Mbit/s, or null for no limit. */
  readonly megabits: number | null
  /** The region of each replica, `n1` first. The client with the same number is there, too. Default: none. */
  readonly regions?: readonly string[]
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
 * Builds a network from its description. The delays that apply to one link add up, and the lowest bandwidth
 * counts.
 *
 * @throws {ExperimentError} a text is malformed, or names a host, site or region that does not exist.
 */
export function parseNetworkConditions(settings: NetworkSettings): NetworkConditions {
  const replicas = Array.from({ length: settings.replicas }, (_, i) => replicaNameAtIndex(i))
  const clients = Array.from({ length: settings.clients }, (_, i) => clientNameAtIndex(i))
  const hosts = [...replicas, ...clients]
  const builtInGroups = new Map<string, readonly string[]>([
    ...hosts.map((host) => [host, [host]] as const),
    ['last', replicas.slice(-1)],
    ['clients', clients],
  ])
  const regions: Readonly<Record<string, string>> = Object.fromEntries(
    (settings.regions ?? []).flatMap((region, i) => [
      [replicaNameAtIndex(i), region],
      [clientNameAtIndex(i), region],
    ]),
  )
  const delayBetweenRegionsMs = (from?: string, to?: string) =>
    from === undefined || to === undefined ? 0 : regionDelayMs({ from, to })
  const { siteByHost, groups } = parseSites(settings.sites, builtInGroups)
  const sites = { ...regions, ...siteByHost }
  const rules = settings.links.map((text) => parseLinkRule(text, groups))

  const bandwidths: Record<string, number> = {}
  for (const host of hosts) {
    const hostLimits = rules.filter(({ host: limited }) => limited === host).map(({ megabits }) => megabits)
    const megabits = lowestLimit([...hostLimits, replicas.includes(host) ? settings.megabits : null])
    if (megabits !== null) bandwidths[host] = megabits
  }
  const links = hosts.flatMap((from) =>
    hosts.flatMap((to): LinkConditions[] => {
      if (from === to || (clients.includes(from) && clients.includes(to))) return []
      const matchingRules = rules.filter((rule) => rule.appliesTo(from, to) || rule.appliesTo(to, from))
      const baseDelayMs = settings.delayMs + delayBetweenRegionsMs(regions[from], regions[to])
      const delayMs = matchingRules.reduce((sum, rule) => sum + rule.delayMs, baseDelayMs)
      const linkLimits = matchingRules.filter(({ host }) => host === null).map((rule) => rule.megabits)
      const megabits = lowestLimit(linkLimits)
      return delayMs === 0 && megabits === null ? [] : [{ from, to, delayMs, megabits }]
    }),
  )
  return { links, bandwidths, sites }
}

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

/** The hosts that each name in a `site` or `link` setting stands for. */
type HostGroups = ReadonlyMap<string, readonly string[]>

/** Returns the site of each host, and the built-in groups together with one group for each site. */
function parseSites(
  texts: readonly string[],
  builtInGroups: HostGroups,
): { siteByHost: Record<string, string>; groups: HostGroups } {
  const groups = new Map(builtInGroups)
  const siteByHost: Record<string, string> = {}
  for (const text of texts) {
    const [, site, list] = /^([a-z]\w*)=(.+)$/i.exec(text) ?? []
    if (site === undefined || list === undefined)
      throw new ExperimentError(`site: write "${text}" as NAME=HOSTS, such as east=n1,n2,client1`)
    if (groups.has(site)) throw new ExperimentError(`site: the name ${site} is in use already`)
    const members = list.split(',').flatMap((name) => findHostGroup(groups, { name, setting: 'site' }))
    for (const host of members) {
      if (siteByHost[host] !== undefined)
        throw new ExperimentError(`site: ${host} is in ${siteByHost[host]} already`)
      siteByHost[host] = site
    }
    groups.set(site, members)
  }
  return { siteByHost, groups }
}

/** One parsed value of the `link` setting. */
interface LinkRule {
  readonly delayMs: number
  readonly megabits: number | null
  /** The host of a text such as `n1=100Mbit`, or else null. All links of that host share `megabits`. */
  readonly host: string | null
  appliesTo(from: string, to: string): boolean
}

function parseLinkRule(text: string, groups: HostGroups): LinkRule {
  const [, first, second, list] = /^(\w+)(?:-(\w+))?=(.+)$/.exec(text) ?? []
  const amounts = list?.split(',') ?? []
  const delay = amounts.find((amount) => /[mu]s$/i.test(amount))
  const bandwidth = amounts.find((amount) => /bit$/i.test(amount))
  const recognizedCount = [delay, bandwidth].filter((amount) => amount !== undefined).length
  if (first === undefined || recognizedCount !== amounts.length)
    throw new ExperimentError(
      `link: write "${text}" like n5=20ms, n1=100Mbit, n1-n2=5ms,10Mbit or east-west=40ms`,
    )
  const firstHosts = findHostGroup(groups, { name: first, setting: 'link' })
  const secondHosts = second === undefined ? null : findHostGroup(groups, { name: second, setting: 'link' })
  const soleHost = firstHosts.length === 1 ? (firstHosts[0] ?? null) : null
  if (secondHosts?.length === 1 && secondHosts[0] === soleHost)
    throw new ExperimentError(`link: both ends of "${text}" are ${soleHost}`)
  return {
    delayMs: delay === undefined ? 0 : parseSweepParameterValue('delay', delay),
    megabits: bandwidth === undefined ? null : parseSweepParameterValue('bandwidth', bandwidth),
    host: secondHosts === null ? soleHost : null,
    // A rule with only one end applies to all links that leave its hosts.
    appliesTo: (from, to) =>
      firstHosts.includes(from) &&
      (secondHosts === null ? !firstHosts.includes(to) : secondHosts.includes(to)),
  }
}

function findHostGroup(
  groups: HostGroups,
  { name, setting }: { name: string; setting: string },
): readonly string[] {
  const group = groups.get(name)
  if (group !== undefined) return group
  throw new ExperimentError(`${setting}: "${name}" is not one of ${[...groups.keys()].join(', ')}`)
}

function lowestLimit(limits: readonly (number | null)[]): number | null {
  const given = limits.filter((limit) => limit !== null)
  return given.length === 0 ? null : Math.min(...given)
}
