import {
  awaitsSecondMember,
  type ChainConfig,
  findMember,
  lastMembersOf,
  type Member,
  protocolVersionOf,
  toServerIds,
} from '../../../protocol/chain-config.ts'
import { desiredChainLength, type ServerRegistration } from '../../../protocol/cluster.ts'
import { asChainId, asEpoch, type ChainId, type ServerId } from '../../../protocol/ids.ts'
import { type SlotRange, splitSlotsEvenly, subtractRanges } from '../../../protocol/slots.ts'
import { wouldJoinerSlowChain, wouldSpareReplaceSlowMember } from '../assess/delays.ts'
import { whyUnfitToJoin } from '../assess/probation.ts'
import { registeredMembersNotLeaving } from '../assess/reports.ts'
import { hasSpaceToJoin } from '../assess/room.ts'
import { hasWrongClock } from '../clock-rules.ts'
import {
  compareTuples,
  formatServerIds,
  isServerDraining,
  type ManagerClusterView,
  type PlannerState,
} from '../view.ts'
import { countMembersMissingInSites, failureDomain, groupAdjacentBy, rankSiteForTail } from './sites.ts'

/**
 * Counts the load of each server. Heads handle writes, tails handle version queries, and all members handle
 * reads, so each role is balanced separately (docs/architecture/shards.md).
 */
export class ServerRoleCounts {
  readonly #heads = new Map<ServerId, number>()
  readonly #tails = new Map<ServerId, number>()
  readonly #members = new Map<ServerId, number>()
  readonly #joins = new Map<ServerId, number>()
  readonly #stored = new Map<ServerId, number>()
  #weights: ReadonlyMap<ChainId, number> = new Map()

  static of(view: ManagerClusterView): ServerRoleCounts {
    const load = new ServerRoleCounts()
    load.#weights = weightsOf(view)
    for (const { config } of view.chains.values()) if (config) load.add(config)
    return load
  }

  add = (config: ChainConfig): void => this.#count(config, 1)
  remove = (config: ChainConfig): void => this.#count(config, -1)

  #count({ chain, members, joining }: ChainConfig, by: 1 | -1): void {
    for (const [i, { server }] of members.entries()) {
      change(this.#members, server, by)
      change(this.#stored, server, by * this.weight(chain))
      if (i === 0) change(this.#heads, server, by)
      if (i === members.length - 1) change(this.#tails, server, by)
    }
    if (joining) change(this.#joins, joining.server, by)
  }

  addJoin(server: ServerId): void {
    change(this.#joins, server, 1)
  }

  weight = (chain: ChainId) => this.#weights.get(chain) ?? 0
  /** How much data a server stores: the sum of its chains' rounded sizes (see `weightsOf`). */
  stored = (server: ServerId) => this.#stored.get(server) ?? 0
  heads = (server: ServerId) => this.#heads.get(server) ?? 0
  tails = (server: ServerId) => this.#tails.get(server) ?? 0
  joins = (server: ServerId) => this.#joins.get(server) ?? 0
  members = (server: ServerId) => (this.#members.get(server) ?? 0) + this.joins(server)
}

const change = (counts: Map<ServerId, number>, server: ServerId, by: number) =>
  counts.set(server, (counts.get(server) ?? 0) + by)

/** If the chains are smaller than this on average, their sizes are ignored in balancing. */
const WEIGHED_BYTES_MIN = 16 * 1024 * 1024

/**
 * Returns the weight of each chain: its size in units of half the mean size, rounded. The unit is coarse, so
 * that chains of similar size weigh the same and ordinary writes do not move members back and forth.
 */
function weightsOf({ chains, servers }: ManagerClusterView): Map<ChainId, number> {
  const sizes = [...chains].flatMap(([chain, { config }]) => {
    const told = config?.members.flatMap(({ server }) => servers.get(server)?.bytes?.[chain] ?? []) ?? []
    return told.length === 0 ? [] : [{ chain, bytes: Math.max(...told) }]
  })
  const mean = sizes.reduce((sum, { bytes }) => sum + bytes, 0) / sizes.length
  if (mean < WEIGHED_BYTES_MIN) return new Map()
  return new Map(sizes.map(({ chain, bytes }) => [chain, Math.round((2 * bytes) / mean)]))
}

/** The chain ids of a cluster with `count` chains. */
export const chainIdsForCount = (count: number): ChainId[] =>
  Array.from({ length: count }, (_, i) => asChainId(`c${i}`))

/** Registered servers that are not being drained (emptied of their chains), sorted by id. */
const wantedServers = (view: ManagerClusterView): ServerRegistration[] =>
  [...view.servers.values()]
    .filter(({ server }) => !isServerDraining(view, server))
    .sort((a, b) => compareTuples([a.server], [b.server]))

/** Registered servers that may be given a new chain. */
export const serversEligibleForNewChain = (view: ManagerClusterView): ServerRegistration[] =>
  wantedServers(view).filter(
    (server) => !server.full && protocolVersionOf(server) >= protocolVersionOf(view.options),
  )

const zoneCount = (servers: readonly ServerRegistration[]) => new Set(servers.map(failureDomain)).size

const registrationsOf = (view: ManagerClusterView, servers: readonly ServerId[]) =>
  servers.flatMap((server) => view.servers.get(server) ?? [])

const countInZoneOf = (candidate: ServerRegistration, servers: readonly ServerRegistration[]) =>
  servers.filter((server) => failureDomain(server) === failureDomain(candidate)).length

/** Returns how many zones a chain of `members` members could use. A placement limits that in each site. */
function zonesPossible(view: ManagerClusterView, members: number): number {
  const servers = serversEligibleForNewChain(view)
  const { placement = [] } = view.options
  if (placement.length === 0) return Math.min(members, zoneCount(servers))
  const zonesIn = (site: string) => zoneCount(servers.filter((server) => server.site === site))
  return placement.reduce((sum, { site, members: wanted }) => sum + Math.min(wanted, zonesIn(site)), 0)
}

/**
 * Whether waiting for more servers could improve the placement of new chains. That is so if there are several
 * chains to spread, or if there are fewer failure zones than a chain has members.
 */
export function wouldMoreServersHelpPlacement(view: ManagerClusterView): boolean {
  const servers = serversEligibleForNewChain(view)
  const hasZones = servers.some((server) => failureDomain(server) !== '')
  return view.options.chainCount > 1 || (hasZones && zoneCount(servers) < view.options.replicationFactor)
}

/**
 * Returns a warning if a chain uses fewer zones than it could, so that one zone failure could take out
 * several members. Otherwise returns null. Members are moved only if balancing is ordered or enabled, because
 * a move copies all data.
 */
export function zoneSpreadWarning(view: ManagerClusterView, config: ChainConfig): string | null {
  const staying = config.members.filter(({ server, leaving }) => !leaving && !isServerDraining(view, server))
  const homes = registrationsOf(view, toServerIds(staying))
  const members = desiredChainLength(view.options, config.chain)
  const wanted = zonesPossible(view, members)
  const used = zoneCount(homes)
  if (used >= wanted || homes.length < members) return null
  return `${config.chain} has its members in ${used} of ${wanted} zones that it could use; catenary rebalance moves some of them`
}

/**
 * Builds the first configuration of chain number `index`. It has epoch 1, and all members serve at once,
 * because all are empty. Servers are chosen by the placement first, and then to spread zones, heads and
 * tails, and members. Ties are broken round-robin, so that different chains have different neighbours.
 */
export function buildInitialChainConfig(
  view: ManagerClusterView,
  load: ServerRoleCounts,
  index: number,
): ChainConfig {
  const servers = serversEligibleForNewChain(view)
  const size = Math.min(view.options.replicationFactor, servers.length)
  const chosen: ServerRegistration[] = []
  for (let position = 0; position < size; position++) {
    const rank = (candidate: ServerRegistration, order: number) => [
      rankSiteForTail(view, toServerIds(chosen), candidate.site),
      Number(position === 0 && hasWrongClock(view, candidate)),
      countInZoneOf(candidate, chosen),
      position === 0
        ? load.heads(candidate.server)
        : position === size - 1
          ? load.tails(candidate.server)
          : 0,
      load.members(candidate.server),
      (order - index - position + servers.length * (index + size)) % servers.length,
    ]
    const best = servers
      .map((candidate, order) => ({ candidate, rank: rank(candidate, order) }))
      .filter(({ candidate }) => !chosen.includes(candidate))
      .sort((a, b) => compareTuples(a.rank, b.rank))[0]
    if (best) chosen.push(best.candidate)
  }
  const members = withNeighbours(chosen, load).map(
    ({ server, incarnation }): Member => ({ server, incarnation, serving: true, leaving: false }),
  )
  const { protocolVersion } = view.options
  const config: ChainConfig = {
    chain: asChainId(`c${index}`),
    epoch: asEpoch(1),
    members,
    joining: null,
    ...(protocolVersion !== undefined && { protocolVersion }),
    slots: initialHashSlots(view, index),
  }
  load.add(config)
  return config
}

/**
 * Orders the members of a new chain so that those of one site are neighbours. So are those of one zone,
 * unless the chain's tail would then be on a server that is the tail of more chains.
 */
function withNeighbours(chosen: readonly ServerRegistration[], load: ServerRoleCounts): ServerRegistration[] {
  const bySite = groupAdjacentBy(chosen, ({ site }) => site)
  const byZone = groupAdjacentBy(bySite, failureDomain)
  const tailsOf = ([tail]: readonly ServerRegistration[]) => (tail ? load.tails(tail.server) : 0)
  return tailsOf(byZone.slice(-1)) > tailsOf(bySite.slice(-1)) ? bySite : byZone
}

/**
 * Returns the cost of placing a chain on these servers, given the load of all other chains. The cost is a
 * list. Two costs are compared element by element, and lower is better. The elements are:
 * 1. How many members are missing in the sites of the placement.
 * 2. How many members share a failure zone with an earlier member.
 * 3. How many other replicas these servers host.
 * 4. How much data of other chains they store, multiplied by this chain's size.
 * 5. How many other chains have their head on the first server.
 * 6. How many other chains have their tail on the last server.
 */
export function placementCost(
  view: ManagerClusterView,
  others: ServerRoleCounts,
  chain: ChainId,
  members: readonly ServerId[],
): number[] {
  const [head] = members
  const tail = members.at(-1)
  return [
    countMembersMissingInSites(view, members),
    members.length - zoneCount(registrationsOf(view, members)),
    members.reduce((sum, server) => sum + others.members(server), 0),
    others.weight(chain) * members.reduce((sum, server) => sum + others.stored(server), 0),
    head === undefined ? 0 : others.heads(head),
    tail === undefined ? 0 : others.tails(tail),
  ]
}

/**
 * Returns the member that the chain needs least: without it, the others fit the placement, cover the most
 * zones, and the load is most even. On a tie the last member is chosen, so that the head stays. A member that
 * an operator has ordered to be the head is always kept.
 */
export function leastNeededMember(
  { view, load, config }: Pick<SpareServerCriteria, 'view' | 'load' | 'config'>,
  members: readonly Member[],
): Member {
  load.remove(config)
  const ranked = members.map((member, i) => {
    const others = members.filter((other) => other !== member).map(({ server }) => server)
    const isOrdered = view.orders.heads.get(config.chain) === member.server
    return { member, rank: [Number(isOrdered), ...placementCost(view, load, config.chain, others), -i] }
  })
  load.add(config)
  return ranked.reduce((best, one) => (compareTuples(one.rank, best.rank) < 0 ? one : best)).member
}

/**
 * Returns the initial hash slots of chain number `index`: its equal share, minus the slots that other chains
 * already own. So a chain that is added to a running cluster starts with none.
 */
export function initialHashSlots(view: ManagerClusterView, index: number): readonly SlotRange[] {
  const own = splitSlotsEvenly(view.options.chainCount).slice(index, index + 1)
  const taken = [...view.chains.values()].flatMap(({ config }) =>
    config === null || config.chain === asChainId(`c${index}`)
      ? []
      : [...config.slots, ...(config.moving?.slots ?? [])],
  )
  return subtractRanges(own, taken)
}

export interface SpareServerCriteria {
  readonly view: ManagerClusterView
  readonly state: PlannerState
  readonly load: ServerRoleCounts
  readonly config: ChainConfig
  /**
   * Members that will remain in the chain. A new member should come from a failure zone that none of them is
   * in.
   */
  readonly staying: readonly Member[]
}

/**
 * Returns the servers that could join the chain: registered, not in the chain, not draining, healthy, not
 * on probation, with enough disk space, and supporting the chain's protocol version.
 */
export const eligibleSpareServers = (search: SpareServerCriteria): ServerRegistration[] =>
  outsiders(search).filter(
    (server) => hasRoom(search, server) && !isTooOld(search, server) && whyKeptOut(search, server) === null,
  )

const outsiders = ({ view, config }: SpareServerCriteria): ServerRegistration[] =>
  wantedServers(view).filter(
    ({ server }) => findMember(config, server) === null && config.joining?.server !== server,
  )

const hasRoom = ({ view, config }: SpareServerCriteria, server: ServerRegistration) =>
  hasSpaceToJoin(view, config, server)

/**
 * Whether the server's protocol version is older than the chain's. It might then be unable to read the
 * entries of the chain's log.
 */
const isTooOld = ({ config }: SpareServerCriteria, server: ServerRegistration) =>
  protocolVersionOf(server) < protocolVersionOf(config)

/** Returns why a server may not join this chain for the time being, or null if it may. */
function whyKeptOut(search: SpareServerCriteria, server: ServerRegistration): string | null {
  const { view, state, config } = search
  if (state.backoffs.has(`${config.chain}/${server.server}`)) {
    const report = view.chains.get(config.chain)?.reports.find((one) => one.server === server.server)
    return `${report?.refusal ?? 'could not join'}, and will be tried again`
  }
  const unfit = whyUnfitToJoin(view, state, config, server)
  if (unfit !== null) return unfit === 'hung' ? 'has a hung disk' : `is ${unfit}`
  return joinsInVain(search, server) ? 'would not make the chain much faster' : null
}

/**
 * Whether the chain wants a spare only to replace a slow member, and would not demote any member beside this
 * spare. The spare would then leave as a surplus member, and join again without end.
 */
function joinsInVain({ view, state, config }: SpareServerCriteria, spare: ServerRegistration): boolean {
  const drags = state.drags.get(config.chain)
  const members = registeredMembersNotLeaving(view, config).filter(
    ({ server }) => !isServerDraining(view, server),
  )
  const isFull = members.length >= desiredChainLength(view.options, config.chain)
  if (!isFull || !members.some(({ server }) => drags?.get(server)?.isProven)) return false
  const servers = toServerIds(members)
  const fitsPlacement =
    countMembersMissingInSites(view, [...servers, spare.server]) < countMembersMissingInSites(view, servers)
  return !fitsPlacement && !wouldSpareReplaceSlowMember(view, state.limits, members, spare)
}

/** Explains to operators why `chooseSpareServer` found no server. */
export function whyNoSpareServer(search: SpareServerCriteria): string {
  if (eligibleSpareServers(search).length > 0) return 'the spare servers are busy with other joins'
  const others = outsiders(search)
  if (others.length === 0) return 'there is no spare server'
  const old = others.filter((server) => isTooOld(search, server))
  if (old.length > 0) return `the chain uses a newer version of the protocol: upgrade ${formatServerIds(old)}`
  const failed = others.filter((server) => hasRoom(search, server))
  if (failed.length === 0) return `there is no room on the disk of ${formatServerIds(others)}`
  return failed.map((one) => `${one.server} ${whyKeptOut(search, one)}`).join(', ')
}

/**
 * Returns the best server to add to the chain, among those that are not busy with too many other joins. It
 * prefers, in this order:
 * 1. a whole last member, if the chain is down until a second member serves, because it copies the least;
 * 2. a server that is not slow;
 * 3. a server in a site that lacks members;
 * 4. the member that has left only to change its position;
 * 5. a server in a failure zone that the chain does not use yet;
 * 6. a server with the chain's data on disk, because it copies only the missing entries.
 */
export function chooseSpareServer(search: SpareServerCriteria): ServerRegistration | null {
  const { view, state, load, config, staying } = search
  const members = toServerIds(staying)
  const homes = registrationsOf(view, members)
  const rejoins = state.rejoins.get(config.chain)
  const endsWaitSoon = ({ server, holds }: ServerRegistration) =>
    awaitsSecondMember(config) &&
    lastMembersOf(config).includes(server) &&
    holds[config.chain] !== undefined &&
    holds[config.chain]?.damage === undefined
  const rank = (candidate: ServerRegistration) => [
    endsWaitSoon(candidate) ? 0 : 1,
    Number(wouldJoinerSlowChain(view, state.limits, staying, candidate)),
    countMembersMissingInSites(view, [...members, candidate.server]),
    candidate.server === rejoins ? 0 : 1,
    rankSiteForTail(view, members, candidate.site),
    countInZoneOf(candidate, homes),
    candidate.holds[config.chain] ? 0 : 1,
    load.members(candidate.server),
    load.stored(candidate.server),
    load.tails(candidate.server),
    candidate.server,
  ]
  const roomy = eligibleSpareServers(search).filter(
    ({ server }) => load.joins(server) < state.limits.joinsPerServerMax,
  )
  return roomy.sort((a, b) => compareTuples(rank(a), rank(b)))[0] ?? null
}
