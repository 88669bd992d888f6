/**
 * Evens out the work of servers: which member should move next?
 *
 * A move is worth its cost only if the members then suit their chain better (`strainOf`). What one chain
 * gains there, the whole cluster gains: the sum over all servers of the squares of their members, bytes,
 * heads and tails becomes less, in this order. Such sums cannot become less for ever, so moves end, and never
 * go back while the chains keep their sizes.
 */
import { type ChainConfig, headOf, type Member } from '../../protocol/chain-config.ts'
import { isWanted, membersWanted } from '../../protocol/cluster.ts'
import { asIncarnation, type ChainId, type ServerId } from '../../protocol/ids.ts'
import { chooseStandIn, Load, sparesFor, strainOf } from './placement.ts'
import {
  type ChainView,
  compareKeys,
  isDraining,
  isLive,
  type ManagerView,
  newPlannerState,
  type PlannerState,
} from './view.ts'

/** One member changes its place. */
export interface Move {
  readonly chain: ChainId
  /** The server that joins the chain before the other one leaves; null: the head leaves, and joins again. */
  readonly joins: ServerId | null
  readonly leaves: ServerId
  /** Set if `joins` only stands in, while members leave and join again until this one is the head. */
  readonly head?: ServerId
  readonly reason: string
}

interface Candidate extends Omit<Move, 'reason'> {
  /** The change of the strain, and then the effort. Less is better. */
  readonly rank: readonly number[]
}

/** Whether members are to be moved now. */
export const isBalancing = ({ options, orders }: ManagerView): boolean =>
  options.autoBalance === true || orders.balance

/**
 * Returns the best next move; null if none is worth it.
 *
 * The manager makes one move at a time, and only while all chains are well. By itself it only makes moves
 * in which a server joins before another one leaves. Without a spare server, a head only moves when an
 * operator orders it, because the chain lacks a member for a moment then.
 */
export function nextMove(view: ManagerView, state: PlannerState, load: Load): Move | null {
  let best: Candidate | null = null
  for (const { config } of view.chains.values()) {
    if (config === null || !isWanted(view.options, config.chain)) continue
    load.remove(config)
    const present = strainOf(view, load, config.chain, serversOf(config))
    const better = (servers: readonly ServerId[]) =>
      strainOf(view, load, config.chain, servers).map((strain, i) => strain - (present[i] ?? 0))
    const candidates = [
      ...replacements(view, state, load, config, better),
      ...turns(view, config, chooseStandIn({ view, state, load, config })?.server ?? null, better),
    ]
    load.add(config)
    for (const candidate of candidates)
      if (best === null || compareKeys(candidate.rank, best.rank) < 0) best = candidate
  }
  return best === null ? null : describeMove(best)
}

type Better = (servers: readonly ServerId[]) => number[]

/**
 * A spare server takes the place of a member. That copies the data of a chain, so it must use more zones,
 * or spread members or bytes more evenly. Of all spares in a zone, the one with the least work is the best
 * for every place.
 */
function replacements(
  view: ManagerView,
  state: PlannerState,
  load: Load,
  config: ChainConfig,
  better: Better,
): Candidate[] {
  const rankOf = (server: ServerId) => [load.members(server), load.stored(server), load.tails(server), server]
  const spares = sparesFor({ view, state, load, config, staying: config.members })
    .sort((a, b) => compareKeys(rankOf(a.server), rankOf(b.server)))
    .filter(({ zone }, i, all) => all.findIndex((other) => other.zone === zone) === i)
  const servers = serversOf(config)
  const candidates: Candidate[] = []
  for (const { server: joins } of spares) {
    for (const leaves of servers) {
      const gain = better([...servers.filter((server) => server !== leaves), joins])
      if (compareKeys(gain.slice(0, 3), [0, 0, 0]) < 0)
        candidates.push({ chain: config.chain, joins, leaves, rank: [...gain, servers.length] })
    }
  }
  return candidates
}

/** Members that must serve for a head to leave without a stand-in: while it is away, one of them may die. */
const TURNING_MIN = 3

/**
 * The head leaves and joins again at the tail, perhaps several in turn, until the right member is the head.
 */
function turns(
  view: ManagerView,
  config: ChainConfig,
  standIn: ServerId | null,
  better: Better,
): Candidate[] {
  const servers = serversOf(config)
  const leaves = headOf(config)?.server
  const mayTurn = standIn !== null || (view.orders.balance && servers.length >= TURNING_MIN)
  if (leaves === undefined || !mayTurn) return []
  return servers.slice(1).flatMap((head, i) => {
    const steps = i + 1
    const gain = better([...servers.slice(steps), ...servers.slice(0, steps)])
    if ((gain.find((change) => change !== 0) ?? 0) >= 0) return []
    const move = { chain: config.chain, joins: standIn, leaves, rank: [...gain, steps] }
    return [standIn === null ? move : { ...move, head }]
  })
}

const serversOf = ({ members }: ChainConfig): ServerId[] => members.map(({ server }) => server)

/** The improvements that a step can bring, in the order of `strainOf`. */
const GAINS = [
  'then its members use more zones',
  'then members are spread more evenly over the servers',
  'then bytes are spread more evenly over the servers',
  'then heads are spread more evenly over the servers',
  'then tails are spread more evenly over the servers',
]

function describeMove({ rank, ...move }: Candidate): Move {
  const { chain, joins, leaves, head } = move
  const why = GAINS[rank.findIndex((change) => change < 0)]
  const what =
    joins === null
      ? `${leaves} leaves ${chain} and joins again at its tail; no server is spare, so one member less serves meanwhile`
      : head === undefined
        ? `${joins} joins ${chain}, and ${leaves} leaves it`
        : `${head} becomes the head of ${chain}, while ${joins} stands in for those that leave and join again`
  return { ...move, reason: `${what}: ${why}` }
}

/** Whether nothing is under way in a chain, not even a move of slots, so that a member may be moved. */
export function isSteady(view: ManagerView, { config }: ChainView): boolean {
  if (config === null || config.joining !== null || config.moving !== undefined) return false
  if (config.members.length > membersWanted(view.options, config.chain)) return false
  return config.members.every(
    (member) => member.serving && !member.leaving && isLive(view, member) && !isDraining(view, member.server),
  )
}

/** Returns all moves that the manager would make from here, one after the other, if nothing else happened. */
export function allMoves(view: ManagerView): Move[] {
  const chains = new Map(view.chains)
  const moves: Move[] = []
  for (;;) {
    const now = { ...view, chains }
    const move = nextMove(now, newPlannerState(), Load.of(now))
    const chain = move === null ? undefined : chains.get(move.chain)
    if (move === null || !chain?.config) return moves
    chains.set(move.chain, { ...chain, config: afterMove(chain.config, move) })
    moves.push(move)
  }
}

function afterMove(config: ChainConfig, { joins, leaves, head }: Move): ChainConfig {
  const { members } = config
  const steps = members.findIndex(({ server }) => server === head)
  if (steps > 0) return { ...config, members: [...members.slice(steps), ...members.slice(0, steps)] }
  const others = members.filter(({ server }) => server !== leaves)
  const last: Member = {
    ...{ server: joins ?? leaves, incarnation: asIncarnation(0) },
    ...{ serving: true, leaving: false },
  }
  return { ...config, members: [...others, last] }
}
