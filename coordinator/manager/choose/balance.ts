/**
 * Balances the load of the servers, by choosing which member to move next. This only begins a move. The usual
 * steps finish it, because the same `placementCost` decides who is surplus.
 *
 * A move is made only if it lowers the chain's `placementCost`, and harms none of its aims (cost.ts). That
 * also lowers the cost of the whole cluster: the sums, over all servers, of the squares of their members,
 * bytes, heads and tails, compared in this order. These sums cannot fall for ever, so balancing ends, and no
 * move is undone while the chains keep their sizes. Moving a head may take several rotations of its chain.
 * After each rotation the manager chooses the best move again, which gains at least as much as the remaining
 * ones would.
 */

import { toServerIds } from '../../../protocol/chain-config.ts'
import { isChainMeantToExist } from '../../../protocol/cluster.ts'
import type { ChainId, ServerId } from '../../../protocol/ids.ts'
import { assessChain } from '../assess/assess.ts'
import { type AssessedChain, type AssessedServer, canCarry } from '../assess/grades.ts'
import { updateRejoinProbations } from '../assess/probation.ts'
import { chainContext } from '../chain-context.ts'
import { ServerLoads } from '../server-loads.ts'
import { compareTuples, lowestBy, type ManagerClusterView, newPlannerState } from '../view.ts'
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

/** A replacement copies the data, so it must gain one of the first elements of `placementCost`. */
const GAINS_WORTH_A_COPY = 4

/** Returns the best next move. The manager makes one move at a time, and only while all chains are steady. */
export const nextBalancingMove = (chains: readonly AssessedChain[]): BalancingMove | undefined =>
  lowestBy(
    chains.filter(({ view, config }) => isChainMeantToExist(view.options, config.chain)).flatMap(movesOf),
    ({ rank }) => rank,
  )

function movesOf(chain: AssessedChain): BalancingMove[] {
  const { state, members: present, config } = chain
  const presentCost = placementCost(chain, toServerIds(present))
  // Returns a list with the move to `members`, or an empty list if that gains nothing or harms an aim.
  const moveIfBetter = (
    members: Lineup,
    aims: typeof MEMBER_AIMS,
    description: string,
    effort: number,
    comparedElementCount?: number,
  ) => {
    const changes = placementCost(chain, toServerIds(members)).map((cost, i) => cost - (presentCost[i] ?? 0))
    const firstChangedIndex = changes.slice(0, comparedElementCount).findIndex((change) => change !== 0)
    if ((changes[firstChangedIndex] ?? 0) >= 0) return []
    if (compareTuples(costOf(aims, chain, members), costOf(aims, chain, present)) > 0) return []
    const reason = `${description}: then ${PLACEMENT_GAINS[firstChangedIndex]}`
    return [{ chain: config.chain, members, reason, rank: [...changes, effort] }]
  }
  const replacements = chain
    .spares()
    .filter(canCarry)
    .flatMap((joins) =>
      present.flatMap((leaves) => {
        const members = [...present.filter((one) => one !== leaves), joins]
        const description = `${joins.server} joins ${config.chain}, and ${leaves.server} leaves it`
        return moveIfBetter(members, MEMBER_AIMS, description, present.length, GAINS_WORTH_A_COPY).map(
          (move) => ({
            joins,
            ...move,
          }),
        )
      }),
    )
  const headChanges = rotationsOf(state.rotationBackoffs.has(config.chain) ? [] : present).flatMap(
    ({ members, rotations }) => {
      const head = members[0]?.server
      if (head === undefined) return []
      const description = `${head} becomes the head of ${config.chain}`
      return moveIfBetter(members, ORDER_AIMS, description, rotations).map((move) => ({ head, ...move }))
    },
  )
  return [...replacements, ...headChanges]
}

/** Predicts all balancing moves that the manager would make, in order, if nothing else changed. */
export function predictBalancingMoves(initialView: ManagerClusterView): BalancingMove[] {
  const chains = new Map(initialView.chains)
  const view = { ...initialView, chains }
  const state = newPlannerState()
  const moves: BalancingMove[] = []
  updateRejoinProbations(view, state)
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
