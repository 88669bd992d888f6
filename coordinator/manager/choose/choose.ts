/** The planner's second stage: finds the chain with the lowest cost that safe steps can reach (cost.ts). */
import { toServerIds } from '../../../protocol/chain-config.ts'
import { type AssessedChain, type AssessedServer, isFit } from '../assess/grades.ts'
import { once } from '../once.ts'
import { compareTuples, lowestBy } from '../ranking.ts'
import { isLoadBalancingEnabled } from '../view.ts'
import {
  costOf,
  decidingAim,
  isQuickerThanJoiner,
  joinCost,
  type Lineup,
  MEMBER_AIMS,
  ORDER_AIMS,
  reachesAll,
} from './cost.ts'
import { countInZoneOf, placementCost } from './placement.ts'
import { countServersInSite, countStrays, rankSiteForTail, siteOfServer } from './sites.ts'

/** Returns the best members among `staying`, the joiner and the spares. Spares come last, best first. */
export function chooseMembers(chain: AssessedChain, staying: Lineup = chain.staying): Lineup {
  const joiner = chain.newcomer?.role === 'joiner' ? [chain.newcomer] : []
  const spares = reachesAll(MEMBER_AIMS, chain, staying) ? [] : bestSpares(chain)
  return chooseAmong(chain, [...staying, ...joiner, ...spares])
}

/**
 * Returns the server that should be copying now, or undefined if no join helps.
 *
 * A useful joiner is replaced only by a spare that has less to copy, or if it cannot keep up with the writes.
 * It is not replaced by a spare that is better in other ways, because that spare may keep failing to join.
 */
export function chooseJoiner(chain: AssessedChain): AssessedServer | undefined {
  const { newcomer: joiner, staying } = chain
  if (joiner?.role !== 'joiner') return chooseNextSpare(chain)
  const bestMembers = once(() => chooseMembers(chain))
  const withJoiner = chooseAmong(chain, [...staying, joiner])
  const isUseful = isFit(joiner) && (withJoiner.includes(joiner) || bestMembers().includes(joiner))
  if (!isUseful) return undefined
  const helpsAsMuch = (spare: AssessedServer) => {
    if (joiner.bytesToCopy === Number.POSITIVE_INFINITY) return true
    const withSpare = chooseAmong(chain, [...staying, spare])
    const isWorse = !joiner.isOutrun && decidingAim(chain, { better: withJoiner, worse: withSpare }) !== null
    return (withSpare.includes(spare) && !isWorse) || bestMembers().includes(spare)
  }
  const quicker = chain.spares().filter((spare) => isQuickerThanJoiner(chain, spare))
  return bestSpares(chain, quicker).find(helpsAsMuch) ?? joiner
}

/** Returns the first spare of the best chain. A spare that is held back joins only if no other helps. */
function chooseNextSpare(chain: AssessedChain): AssessedServer | undefined {
  const isSpare = ({ role }: AssessedServer) => role === 'spare'
  const first = chooseMembers(chain).find(isSpare)
  if (first === undefined || first.holdBackMs === 0) return first
  const others = chain.spares().filter(({ holdBackMs }) => holdBackMs < first.holdBackMs)
  return chooseAmong(chain, [...chain.staying, ...bestSpares(chain, others)]).find(isSpare) ?? first
}

/**
 * Returns the best members among these servers, in the same order. The search is greedy: it starts once from
 * each server, and keeps adding the best next one. Trying all subsets would take too long. Changing one
 * member at a time would miss a gain that needs two changes, as when two members have full disks.
 */
export function chooseAmong(chain: AssessedChain, servers: Lineup): Lineup {
  if (reachesAll(MEMBER_AIMS, chain, servers)) return servers
  const candidatesByMembers = new Map<string, Candidate>()
  /** Returns the chain of these servers with its cost, and remembers it as a candidate. */
  const candidateOf = (isIncluded: (one: AssessedServer) => boolean): Candidate => {
    const members = servers.filter(isIncluded)
    const key = toServerIds(members).join()
    const candidate = candidatesByMembers.get(key) ?? { members, cost: costOf(MEMBER_AIMS, chain, members) }
    candidatesByMembers.set(key, candidate)
    return candidate
  }
  const bestOf = (candidates: readonly Candidate[]): Lineup | undefined => {
    const lowest = lowestBy(candidates, ({ cost }) => cost)?.cost ?? []
    const tied = candidates.filter(({ cost }) => compareTuples(cost, lowest) === 0)
    if (tied.length > 1) for (const one of tied) one.tieBreakers ??= tieBreakers(chain, servers, one.members)
    return lowestBy(tied, (one) => one.tieBreakers ?? [])?.members
  }

  const present = candidateOf(({ serving }) => serving).members
  // This loop only fills `candidatesByMembers`. The best candidate of any length is chosen below.
  for (const first of servers) {
    let { members } = candidateOf((one) => one === first)
    while (members.length < Math.min(chain.wanted, servers.length)) {
      const others = servers.filter((one) => !members.includes(one))
      const longer = others.map((next) => candidateOf((one) => one === next || members.includes(one)))
      members = bestOf(longer) ?? servers
    }
  }

  // A newcomer begins to serve only if the chain commits. If the present members cannot commit, one of them
  // must therefore stay.
  const canCommit = present.some((one) => isFit(one) || one.grade === 'damaged')
  const isReachable = ({ members }: Candidate) =>
    members.length <= chain.wanted && (canCommit || members.some(({ serving }) => serving))
  return bestOf([...candidatesByMembers.values()].filter(isReachable)) ?? present
}

interface Candidate {
  readonly members: Lineup
  readonly cost: readonly number[]
  tieBreakers?: readonly number[]
}

/**
 * Ranks chains that reach the aims equally well. The number of spares is compared first, because each must
 * copy the data. So the later criteria never cause a copy. The joiner is not counted while balancing is on,
 * because balancing may have begun that join (balance.ts).
 */
function tieBreakers(chain: AssessedChain, servers: Lineup, members: Lineup): number[] {
  const { view, config } = chain
  const spares = members.filter(({ role }) => role === 'spare')
  const sumOfPositions = (some: Lineup) => some.reduce((sum, one) => sum + servers.indexOf(one), 0)
  return [
    spares.length,
    isLoadBalancingEnabled(view) ? 0 : members.filter(({ role }) => role === 'joiner').length,
    // If one link of a member is proven slow, its other links show who is to blame.
    chain.suspectedDelayOf(members),
    Number(!members.some(({ server }) => server === view.orders.heads.get(config.chain))),
    sumOfPositions(spares), // `servers` lists the better spares first (`bestSpares`)
    ...placementCost(chain, toServerIds(members)),
    sumOfPositions(members), // the later member leaves, so that the head stays
  ]
}

/** Returns as many of the best spares of each site as the chain could need, the best one first. */
function bestSpares(chain: AssessedChain, spares: Lineup = chain.spares()): Lineup {
  const { view, state, loads, config, wanted } = chain
  const kept = chain.staying.filter(({ condition, whyRetiring }) => !condition && !whyRetiring)
  const members = toServerIds(kept)
  const rank = (spare: AssessedServer) => {
    const { server } = spare
    const { replicas, stored, tails } = loads.of(server)
    return [
      ...costOf(MEMBER_AIMS, chain, [...kept, spare]),
      Number(server !== state.rejoins.get(config.chain)),
      ...joinCost(spare),
      rankSiteForTail(view, members, siteOfServer(view, server)),
      countInZoneOf(view, server, members),
      replicas,
      stored,
      tails,
      server,
    ]
  }
  const ranked = spares.filter(isFit).map((spare) => ({ spare, rank: rank(spare) }))
  const best: AssessedServer[] = []
  for (const { spare } of ranked.sort((a, b) => compareTuples(a.rank, b.rank)))
    if (countServersInSite(view, toServerIds(best), siteOfServer(view, spare.server)) < wanted)
      best.push(spare)
  return best
}

/** A way to reorder a chain: some rotations, after which one member may leave and join again at the tail. */
export interface Reordering {
  readonly rotations: number
  readonly rejoins?: AssessedServer
  readonly members: Lineup
}

export const rotationsOf = (members: Lineup): Reordering[] =>
  members.map((_, rotations) => ({
    rotations,
    members: [...members.slice(rotations), ...members.slice(0, rotations)],
  }))

/**
 * Returns the best reordering, or undefined if the present order reaches all aims. A *stray* is a member that
 * is apart from the others of its site (sites.ts). Repeated reorderings put the sites in order:
 * 1. Each rejoin lowers the number of strays. While there are strays, some rotation of the chain allows such
 *    a rejoin: the one whose tail ends the longest piece of a stray's site.
 * 2. Without strays, some rotation of the chain is in order.
 *
 * A member rejoins only if its site has another member, so two members in two sites serve meanwhile.
 *
 * @param mayRejoin - whether the chain can do without a member while that member leaves and joins again.
 */
export function chooseOrder(chain: AssessedChain, mayRejoin: boolean): Reordering | undefined {
  if (reachesAll(ORDER_AIMS, chain, chain.members)) return undefined
  const rotated = rotationsOf(chain.members)
  const triesRejoins = mayRejoin && countStraysOfChain(chain, chain.members) > 0
  const rejoined = triesRejoins ? rotated.flatMap((rotation) => usefulRejoinsAfter(chain, rotation)) : []
  return lowestBy([...rotated, ...rejoined], (one) => [
    ...costOf(ORDER_AIMS, chain, one.members),
    one.rotations,
  ])
}

/** Counts the members that are apart from the others of their site. */
const countStraysOfChain = ({ view, config }: AssessedChain, members: Lineup): number =>
  countStrays(view, toServerIds(members), view.orders.heads.get(config.chain))

/** Returns the rejoins that lower the number of strays in a rotated chain, beginning at its tail. */
function usefulRejoinsAfter(chain: AssessedChain, { rotations, members }: Reordering): Reordering[] {
  const { view, config } = chain
  return members.toReversed().flatMap((rejoins) => {
    const others = members.filter((one) => one !== rejoins)
    const mayLeave =
      rejoins.server !== view.orders.heads.get(config.chain) &&
      countServersInSite(view, toServerIds(others), siteOfServer(view, rejoins.server)) > 0
    const after = [...others, rejoins]
    const isUseful = mayLeave && countStraysOfChain(chain, after) < countStraysOfChain(chain, members)
    return isUseful ? [{ rotations, rejoins, members: after }] : []
  })
}
