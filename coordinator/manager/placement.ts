import { type ChainConfig, type Member, memberOf, protocolVersionOf } from '../../protocol/chain-config.ts'
import { membersWanted, type ServerRegistration } from '../../protocol/cluster.ts'
import { asChainId, asEpoch, type ChainId, type ServerId } from '../../protocol/ids.ts'
import { evenSlotRanges, rangesWithout, type SlotRange } from '../../protocol/slots.ts'
import { compareKeys, isDraining, type ManagerView, type PlannerState } from './view.ts'

/**
 * Counts what each server carries. Heads take the writes, tails the version queries, all members the reads,
 * so each is spread by itself (ARCHITECTURE §3.4).
 */
export class Load {
  readonly #heads = new Map<ServerId, number>()
  readonly #tails = new Map<ServerId, number>()
  readonly #members = new Map<ServerId, number>()
  readonly #joins = new Map<ServerId, number>()
  readonly #stored = new Map<ServerId, number>()
  #weights: ReadonlyMap<ChainId, number> = new Map()

  static of(view: ManagerView): Load {
    const load = new Load()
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
  /** The sum of the weights of a server's chains. */
  stored = (server: ServerId) => this.#stored.get(server) ?? 0
  heads = (server: ServerId) => this.#heads.get(server) ?? 0
  tails = (server: ServerId) => this.#tails.get(server) ?? 0
  joins = (server: ServerId) => this.#joins.get(server) ?? 0
  members = (server: ServerId) => (this.#members.get(server) ?? 0) + this.joins(server)
}

const change = (counts: Map<ServerId, number>, server: ServerId, by: number) =>
  counts.set(server, (counts.get(server) ?? 0) + by)

/** Chains that are smaller than this on average are not worth a move. */
const WEIGHED_BYTES_MIN = 16 * 1024 * 1024

/**
 * Returns the size of each chain, in halves of the mean. The steps are so coarse that chains of about one
 * size weigh the same, and everyday writes do not move members back and forth.
 */
function weightsOf({ chains, servers }: ManagerView): Map<ChainId, number> {
  const sizes = [...chains].flatMap(([chain, { config }]) => {
    const told = config?.members.flatMap(({ server }) => servers.get(server)?.bytes?.[chain] ?? []) ?? []
    return told.length === 0 ? [] : [{ chain, bytes: Math.max(...told) }]
  })
  const mean = sizes.reduce((sum, { bytes }) => sum + bytes, 0) / sizes.length
  if (mean < WEIGHED_BYTES_MIN) return new Map()
  return new Map(sizes.map(({ chain, bytes }) => [chain, Math.round((2 * bytes) / mean)]))
}

/** The ids that a cluster of `count` chains has. */
export const chainIds = (count: number): ChainId[] =>
  Array.from({ length: count }, (_, i) => asChainId(`c${i}`))

/** Registered servers that are to be used, in the order of their ids. */
const wantedServers = (view: ManagerView): ServerRegistration[] =>
  [...view.servers.values()]
    .filter(({ server }) => !isDraining(view, server))
    .sort((a, b) => compareKeys([a.server], [b.server]))

/** Registered servers that may be given a new chain. */
export const eligibleServers = (view: ManagerView): ServerRegistration[] =>
  wantedServers(view).filter(({ full }) => !full)

const zoneCount = (servers: readonly { readonly zone: string }[]) =>
  new Set(servers.map(({ zone }) => zone)).size

/**
 * Whether chains on the present servers would be worse than on more of them: several chains share few
 * servers, or members share a zone.
 */
export function couldBeSpreadBetter(view: ManagerView): boolean {
  const servers = eligibleServers(view)
  const hasZones = servers.some(({ zone }) => zone !== '')
  return view.options.chainCount > 1 || (hasZones && zoneCount(servers) < view.options.replicationFactor)
}

/**
 * Says where all members of a chain share a zone although servers of other zones run: one accident could take
 * them all. Null: the chain is spread as well as it can be. Without an order or the setting to balance,
 * nothing is moved, because that copies all data.
 */
export function whereCrowded(view: ManagerView, config: ChainConfig): string | null {
  const staying = config.members.filter(({ server, leaving }) => !leaving && !isDraining(view, server))
  const homes = staying.flatMap(({ server }) => view.servers.get(server) ?? [])
  const members = membersWanted(view.options, config.chain)
  const wanted = Math.min(members, zoneCount(eligibleServers(view)))
  const used = zoneCount(homes)
  if (used >= wanted || homes.length < members) return null
  return `${config.chain} has its members in ${used} of ${wanted} zones that it could use; catenary rebalance moves some of them`
}

/**
 * The first configuration of chain number `index`: epoch 1, everybody serving, because all of them are empty.
 * Zones are spread first, then heads and tails, then members; ties go round the servers, so that neighbours
 * differ from chain to chain.
 */
export function firstConfig(view: ManagerView, load: Load, index: number): ChainConfig {
  const servers = eligibleServers(view)
  const size = Math.min(view.options.replicationFactor, servers.length)
  const chosen: ServerRegistration[] = []
  for (let position = 0; position < size; position++) {
    const rank = (candidate: ServerRegistration, order: number) => [
      chosen.filter(({ zone }) => zone === candidate.zone).length,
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
      .sort((a, b) => compareKeys(a.rank, b.rank))[0]
    if (best) chosen.push(best.candidate)
  }
  const members = chosen.map(
    ({ server, incarnation }): Member => ({ server, incarnation, serving: true, leaving: false }),
  )
  const config: ChainConfig = {
    chain: asChainId(`c${index}`),
    epoch: asEpoch(1),
    members,
    joining: null,
    slots: freeSlots(view, index),
  }
  load.add(config)
  return config
}

/**
 * Says how badly these members suit a chain, beside the load that all other chains put on the servers. Less
 * is better, and the first number counts most: members that share a zone, then how many members, bytes,
 * heads and tails their servers have.
 */
export function strainOf(
  { servers }: ManagerView,
  others: Load,
  chain: ChainId,
  members: readonly ServerId[],
): number[] {
  const zones = new Set(members.map((server) => servers.get(server)?.zone))
  const [head] = members
  const tail = members.at(-1)
  return [
    members.length - zones.size,
    members.reduce((sum, server) => sum + others.members(server), 0),
    others.weight(chain) * members.reduce((sum, server) => sum + others.stored(server), 0),
    head === undefined ? 0 : others.heads(head),
    tail === undefined ? 0 : others.tails(tail),
  ]
}

/**
 * The one of these members that its chain can best do without: the others use most zones, and the load of the
 * servers is most even. If several are equal, the last one goes, so that the head stays. A member that an
 * operator wants as the head stays in any case.
 */
export function leastNeeded(
  { view, load, config }: Pick<SpareSearch, 'view' | 'load' | 'config'>,
  members: readonly Member[],
): Member {
  load.remove(config)
  const ranked = members.map((member, i) => {
    const others = members.filter((other) => other !== member).map(({ server }) => server)
    const isOrdered = view.orders.heads.get(config.chain) === member.server
    return { member, rank: [Number(isOrdered), ...strainOf(view, load, config.chain, others), -i] }
  })
  load.add(config)
  return ranked.reduce((best, one) => (compareKeys(one.rank, best.rank) < 0 ? one : best)).member
}

/**
 * Returns the slots that chain number `index` begins with: its even share, as far as no other chain has it. A
 * chain that is added later has none until slots are moved to it.
 */
export function freeSlots(view: ManagerView, index: number): readonly SlotRange[] {
  const own = evenSlotRanges(view.options.chainCount).slice(index, index + 1)
  const taken = [...view.chains.values()].flatMap(({ config }) =>
    config === null || config.chain === asChainId(`c${index}`)
      ? []
      : [...config.slots, ...(config.moving?.slots ?? [])],
  )
  return rangesWithout(own, taken)
}

export interface SpareSearch {
  readonly view: ManagerView
  readonly state: PlannerState
  readonly load: Load
  readonly config: ChainConfig
  /** Members that will remain. Their zones count as used. */
  readonly staying: readonly Member[]
}

/**
 * Servers that could join: registered, not in this chain, not draining, not on probation, with room for
 * the chain, and with its version of the protocol.
 */
export const sparesFor = (search: SpareSearch): ServerRegistration[] =>
  outsiders(search).filter(
    (server) => hasRoom(search, server) && !isTooOld(search, server) && !isOnProbation(search, server.server),
  )

const outsiders = ({ view, config }: SpareSearch): ServerRegistration[] =>
  wantedServers(view).filter(
    ({ server }) => memberOf(config, server) === null && config.joining?.server !== server,
  )

/** A server that already holds the chain's data needs little more room. */
const hasRoom = ({ config }: SpareSearch, { full, holds }: ServerRegistration) =>
  !full || holds[config.chain] !== undefined

/** Whether the chain's log may hold entries that the server cannot read. */
const isTooOld = ({ config }: SpareSearch, server: ServerRegistration) =>
  protocolVersionOf(server) < protocolVersionOf(config)

/** Whether the server failed to join a moment ago, or was demoted. */
function isOnProbation({ view, state, config, staying }: SpareSearch, server: ServerId): boolean {
  const alone = staying.filter(({ serving }) => serving).length < 2
  const backoff = state.backoffs.get(`${config.chain}/${server}`)
  return backoff !== undefined && (alone ? backoff.whileAloneMs : backoff.untilMs) > view.nowMs
}

/** Explains to people why `chooseSpare` has found none. */
export function whyNoSpare(search: SpareSearch): string {
  if (sparesFor(search).length > 0) return 'the spare servers are busy with other joins'
  const others = outsiders(search)
  if (others.length === 0) return 'there is no spare server'
  const named = (servers: readonly ServerRegistration[]) => servers.map(({ server }) => server).join(', ')
  const old = others.filter((server) => isTooOld(search, server))
  if (old.length > 0) return `the chain uses a newer version of the protocol: upgrade ${named(old)}`
  const failed = others.filter((server) => hasRoom(search, server))
  if (failed.length === 0) return `there is no room on the disk of ${named(others)}`
  return `${named(failed)} could not join, or did not keep up, and will be tried again`
}

/**
 * The best spare that has room for one more join. A zone of its own counts most, then data on its disk: a
 * delta is cheaper than a snapshot.
 */
export function chooseSpare(search: SpareSearch): ServerRegistration | null {
  const { view, state, load, config, staying } = search
  const zones = staying.map(({ server }) => view.servers.get(server)?.zone)
  const rank = (candidate: ServerRegistration) => [
    zones.filter((zone) => zone === candidate.zone).length,
    candidate.holds[config.chain] ? 0 : 1,
    load.members(candidate.server),
    load.stored(candidate.server),
    load.tails(candidate.server),
    candidate.server,
  ]
  const roomy = sparesFor(search).filter(({ server }) => load.joins(server) < state.limits.joinsPerServerMax)
  return roomy.sort((a, b) => compareKeys(rank(a), rank(b)))[0] ?? null
}
