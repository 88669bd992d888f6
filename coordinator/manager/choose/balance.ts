/**
 * Balances the load of the servers, by choosing which member to move next.
 *
 * A move is made only if it lowers the chain's cost (`placementCost`). That also lowers the cost of the whole
 * cluster: the sums, over all servers, of the squares of their members, bytes, heads and tails, compared in
 * this order. These sums cannot fall for ever, so balancing ends, and no move is undone while the chains keep
 * their sizes. Moving a head may take several rotations of its chain. After each rotation the manager chooses
 * the best move again, which gains at least as much as the remaining rotations would.
 */

import { type ChainConfig, type Member, toServerIds } from '../../../protocol/chain-config.ts'
import { desiredChainLength, isChainMeantToExist } from '../../../protocol/cluster.ts'
import { asIncarnation, type ChainId, type ServerId } from '../../../protocol/ids.ts'
import { updateRejoinProbations } from '../assess/probation.ts'
import { hasWrongClock } from '../clock-rules.ts'
import {
  type ChainView,
  compareTuples,
  isMemberAlive,
  isServerDraining,
  type ManagerClusterView,
  newPlannerState,
  type PlannerState,
} from '../view.ts'
import { eligibleSpareServers, placementCost, ServerRoleCounts } from './placement.ts'
import { failureDomain, isInSiteOrder } from './sites.ts'

/**
 * One balancing step for a chain: either a server joins and another one then leaves, or a member becomes the
 * head.
 */
type Step = { readonly chain: ChainId } & (
  | { readonly joins: ServerId; readonly leaves: ServerId }
  | { readonly head: ServerId }
)

export type BalancingMove = Step & { readonly reason: string }

/**
 * A possible balancing move. `rank` lists how the move changes each element of the chain's cost
 * (`placementCost`), and then the effort of the move. Lower is better.
 */
type Candidate = Step & { readonly rank: readonly number[] }

/**
 * Whether the manager should move chain members to balance the load: automatic balancing is on, or an
 * operator has ordered it.
 */
export const isLoadBalancingEnabled = ({ options, orders }: ManagerClusterView): boolean =>
  options.autoBalance === true || orders.balance

/**
 * Returns the best next move, or null if no move is an improvement. The manager makes one move at a time, and
 * only while all chains are healthy.
 */
export function nextBalancingMove(
  view: ManagerClusterView,
  state: PlannerState,
  load: ServerRoleCounts,
): BalancingMove | null {
  let best: Candidate | null = null
  for (const { config } of view.chains.values()) {
    if (config === null || !isChainMeantToExist(view.options, config.chain)) continue
    load.remove(config)
    const present = placementCost(view, load, config.chain, toServerIds(config.members))
    const better = (servers: readonly ServerId[]) =>
      placementCost(view, load, config.chain, servers).map((strain, i) => strain - (present[i] ?? 0))
    const candidates = replacements(view, state, load, config, better)
    if (!state.rotationBackoffs.has(config.chain)) candidates.push(...rotations(view, config, better))
    load.add(config)
    for (const candidate of candidates)
      if (best === null || compareTuples(candidate.rank, best.rank) < 0) best = candidate
  }
  return best === null ? null : describeMove(best)
}

type Better = (servers: readonly ServerId[]) => number[]

/**
 * Lists the moves in which a spare server (one outside the chain) replaces a member. Such a move copies the
 * chain's data, so it is listed only if it fits the placement better, adds a failure zone, or spreads members
 * or bytes more evenly. In each zone only the least loaded spare is tried, because it is the best choice
 * there.
 */
function replacements(
  view: ManagerClusterView,
  state: PlannerState,
  load: ServerRoleCounts,
  config: ChainConfig,
  better: Better,
): Candidate[] {
  const rankOf = (server: ServerId) => [load.members(server), load.stored(server), load.tails(server), server]
  const spares = eligibleSpareServers({ view, state, load, config, staying: config.members })
    .sort((a, b) => compareTuples(rankOf(a.server), rankOf(b.server)))
    .filter((spare, i, all) => all.findIndex((other) => failureDomain(other) === failureDomain(spare)) === i)
  const servers = toServerIds(config.members)
  const candidates: Candidate[] = []
  for (const { server: joins } of spares) {
    for (const leaves of servers) {
      const gain = better([...servers.filter((server) => server !== leaves), joins])
      if (compareTuples(gain.slice(0, 4), [0, 0, 0, 0]) < 0)
        candidates.push({ chain: config.chain, joins, leaves, rank: [...gain, servers.length] })
    }
  }
  return candidates
}

/**
 * Lists the moves that improve the balance by making another member the head. Such a move takes one or more
 * rotations, in each of which the head becomes the tail. No move may leave the sites out of order, or
 * the head with a wrong clock.
 */
function rotations(view: ManagerClusterView, config: ChainConfig, better: Better): Candidate[] {
  const servers = toServerIds(config.members)
  return servers.flatMap((head, steps) => {
    const after = [...servers.slice(steps), ...servers.slice(0, steps)]
    if (!isInSiteOrder(view, after) || hasWrongClock(view, { server: head })) return []
    const gain = better(after)
    const isBetter = (gain.find((change) => change !== 0) ?? 0) < 0
    return isBetter ? [{ chain: config.chain, head, rank: [...gain, steps] }] : []
  })
}

/** Returns the message for operators that says why a chain waits before it tries again to change its head. */
export const describeHeadChangeBackoff = (chain: ChainId, { limits }: PlannerState): string =>
  `${chain} did not rotate in time; each try stops its writes, so the next one comes ${limits.rotationBackoffMs / 1000} s after that`

/**
 * For each element of a chain's cost (`placementCost`), the text that tells operators what a move improves.
 */
const GAINS = [
  'then its members fit the placement better',
  'then its members use more zones',
  'then members are spread more evenly over the servers',
  'then bytes are spread more evenly over the servers',
  'then heads are spread more evenly over the servers',
  'then tails are spread more evenly over the servers',
]

function describeMove({ rank, ...move }: Candidate): BalancingMove {
  const why = GAINS[rank.findIndex((change) => change < 0)]
  const what =
    'head' in move
      ? `${move.head} becomes the head of ${move.chain}`
      : `${move.joins} joins ${move.chain}, and ${move.leaves} leaves it`
  return { ...move, reason: `${what}: ${why}` }
}

/**
 * Whether a chain is healthy and no change is in progress in it, not even a move of hash slots. Only then may
 * the load balancer move one of its members.
 */
export function isChainSteady(view: ManagerClusterView, { config }: Pick<ChainView, 'config'>): boolean {
  if (config === null || config.joining !== null || config.moving || config.yielding) return false
  if (config.members.length > desiredChainLength(view.options, config.chain)) return false
  return config.members.every(
    (member) =>
      member.serving &&
      !member.leaving &&
      isMemberAlive(view, member) &&
      !isServerDraining(view, member.server),
  )
}

/**
 * Predicts all balancing moves that the manager would make, in order, if nothing else changed in the cluster.
 */
export function predictBalancingMoves(view: ManagerClusterView): BalancingMove[] {
  const chains = new Map(view.chains)
  const moves: BalancingMove[] = []
  const state = newPlannerState()
  updateRejoinProbations(view, state)
  for (;;) {
    const now = { ...view, chains }
    const move = nextBalancingMove(now, state, ServerRoleCounts.of(now))
    const chain = move === null ? undefined : chains.get(move.chain)
    if (move === null || !chain?.config) return moves
    chains.set(move.chain, { ...chain, config: afterMove(chain.config, move) })
    moves.push(move)
  }
}

function afterMove(config: ChainConfig, move: BalancingMove): ChainConfig {
  const { members } = config
  if ('head' in move) {
    const steps = members.findIndex(({ server }) => server === move.head)
    return { ...config, members: [...members.slice(steps), ...members.slice(0, steps)] }
  }
  const last: Member = { server: move.joins, incarnation: asIncarnation(0), serving: true, leaving: false }
  return { ...config, members: [...members.filter(({ server }) => server !== move.leaves), last] }
}
