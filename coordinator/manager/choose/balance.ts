/**
 * Balances the load of the servers, by choosing which member to move next. This only begins a move. The usual
 * steps finish it, because the same `placementCost` decides who is surplus.
 *
 * A move is made only if it lowers the chain's `placementCost`, and does not raise its cost by the aims
 * (cost.ts). Such a move also lowers the cost of the whole cluster: the sums, over all servers, of the
 * squares of their members, bytes, heads and tails, compared in this order. These sums cannot fall for ever,
 * so balancing ends, and no move is undone while the chains keep their sizes. Moving a head may take several
 * rotations of its chain. After each rotation the manager chooses the best move again, which gains at least
 * as much as the remaining rotations would.
 */

import { toServerIds } from '../../../protocol/chain-config.ts'
import { isChainMeantToExist } from '../../../protocol/cluster.ts'
import type { ChainId, ServerId } from '../../../protocol/ids.ts'
import { assessChain } from '../assess/assess.ts'
import { type AssessedChain, type AssessedServer, isFit } from '../assess/grades.ts'
import { updateProbations } from '../assess/probation.ts'
import { chainContext } from '../chain-context.ts'
import { newPlannerState } from '../planner-state.ts'
import { compareTuples, lowestBy } from '../ranking.ts'
import { ServerLoads } from '../server-loads.ts'
import type { ManagerClusterView } from '../view.ts'
import { rotationsOf } from './choose.ts'
import { costOf, type Lineup, MEMBER_AIMS, ORDER_AIMS } from './cost.ts'
import { PLACEMENT_GAINS, placementCost } from './placement.ts'

/** One balancing move: either a server joins and another one then leaves, or a member becomes the head. */
export type BalancingMove = {
  readonly chain: ChainId
  readonly reason: string
  /** The members after the move. */
  readonly members: Lineup
  /** The change of each element of the chain's `placementCost`, and then the effort. Lower is better. */
  readonly rank: readonly number[]
} & ({ readonly joins: AssessedServer } | { readonly head: ServerId })

/**
 * A replacement copies the data, so it must lower one of the first four elements of `placementCost`: sites,
 * zones, members or bytes. A better spread of heads or tails is not worth a copy.
 */
const GAINS_WORTH_A_COPY = 4

/** Returns the best next move. The manager makes one move at a time, and only while all chains are steady. */
export const nextBalancingMove = (chains: readonly AssessedChain[]): BalancingMove | undefined =>
  lowestBy(
    chains.filter(({ view, config }) => isChainMeantToExist(view.options, config.chain)).flatMap(movesOf),
    ({ rank }) => rank,
  )

function movesOf(chain: AssessedChain): BalancingMove[] {
  const presentCost = placementCost(chain, toServerIds(chain.members))
  return [...replacementMoves(chain, presentCost), ...headMoves(chain, presentCost)]
}

function replacementMoves(chain: AssessedChain, presentCost: readonly number[]): BalancingMove[] {
  const moves: BalancingMove[] = []
  for (const joins of chain.spares().filter(isFit)) {
    for (const leaves of chain.members) {
      const move = moveIfBetter(chain, presentCost, {
        members: [...chain.members.filter((one) => one !== leaves), joins],
        description: `${joins.server} joins ${chain.config.chain}, and ${leaves.server} leaves it`,
        aims: MEMBER_AIMS,
        effort: chain.members.length, // more than the rotations of any change of the head
        countedGains: GAINS_WORTH_A_COPY,
      })
      if (move !== null) moves.push({ joins, ...move })
    }
  }
  return moves
}

function headMoves(chain: AssessedChain, presentCost: readonly number[]): BalancingMove[] {
  if (chain.state.rotationBackoffs.has(chain.config.chain)) return []
  return rotationsOf(chain.members).flatMap(({ members, rotations }) => {
    const head = members[0]?.server
    if (head === undefined) return []
    const move = moveIfBetter(chain, presentCost, {
      members,
      description: `${head} becomes the head of ${chain.config.chain}`,
      aims: ORDER_AIMS,
      effort: rotations,
      countedGains: PLACEMENT_GAINS.length,
    })
    return move === null ? [] : [{ head, ...move }]
  })
}

interface Candidate {
  readonly members: Lineup
  readonly description: string
  /** The aims whose cost the move must not raise. */
  readonly aims: typeof MEMBER_AIMS
  /** Breaks the tie between moves with the same gain. Its unit is one rotation. */
  readonly effort: number
  /** How many of the first elements of `placementCost` can justify the move. */
  readonly countedGains: number
}

/** Returns the move to the candidate's members, or null if it gains nothing or raises the aims' cost. */
function moveIfBetter(chain: AssessedChain, presentCost: readonly number[], candidate: Candidate) {
  const { members, description, aims, effort, countedGains } = candidate
  const changes = placementCost(chain, toServerIds(members)).map((cost, i) => cost - (presentCost[i] ?? 0))
  const decidingChange = changes.slice(0, countedGains).find((change) => change !== 0)
  if (decidingChange === undefined || decidingChange > 0) return null
  const raisesCost = compareTuples(costOf(aims, chain, members), costOf(aims, chain, chain.members)) > 0
  if (raisesCost) return null
  const reason = `${description}: then ${PLACEMENT_GAINS[changes.indexOf(decidingChange)]}`
  return { chain: chain.config.chain, members, reason, rank: [...changes, effort] }
}

/** Predicts all balancing moves that the manager would make, in order, if nothing else changed. */
export function predictBalancingMoves(initialView: ManagerClusterView): BalancingMove[] {
  const chains = new Map(initialView.chains)
  const view = { ...initialView, chains }
  const state = newPlannerState()
  const moves: BalancingMove[] = []
  updateProbations(view, state)
  for (;;) {
    const cluster = { view, state, loads: new ServerLoads(view) }
    const configs = [...chains.values()].flatMap(({ config }) => config ?? [])
    const move = nextBalancingMove(configs.map((config) => assessChain(chainContext(cluster, config))))
    const chain = move && chains.get(move.chain)
    if (!move || !chain?.config) return moves
    const members = move.members.map(({ server, incarnation }) => ({
      server,
      incarnation,
      serving: true,
      leaving: false,
    }))
    chains.set(move.chain, { ...chain, config: { ...chain.config, members } })
    moves.push(move)
  }
}
