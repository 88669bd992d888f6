/**
 * The cost of a chain: one number for each aim, the most important aim first. Two costs are compared number
 * by number, and lower is better. A change must lower the cost, or keep it and improve the balance
 * (balance.ts). So the manager comes to rest. The docs print these aims.
 */
import { awaitsSecondMember, lastMembersOf, toServerIds } from '../../../protocol/chain-config.ts'
import { type AssessedChain, type AssessedServer, isFit } from '../assess/grades.ts'
import { SERVING_MEMBERS_MIN } from '../chain-context.ts'
import { countAvoidablySharedHosts, countMembersMissingInSites, countStrays, isInSiteOrder } from './sites.ts'

/** The members of a possible chain, head first. */
export type Lineup = readonly AssessedServer[]

interface Aim {
  /** A few words by which the manager's decisions and the docs refer to the aim. */
  readonly name: string
  /** The aim as a sentence, for the docs. */
  readonly aim: string
  /** Returns 0 or false if these members reach the aim. Otherwise a higher number is worse. */
  readonly missed: (members: Lineup, chain: AssessedChain) => number | boolean
}

/** The aims that decide who the members are. */
export const MEMBER_AIMS: readonly Aim[] = [
  {
    name: 'commits',
    aim: 'The chain commits: all members are fit, and they reach each other.',
    missed: (members, { isCut }) =>
      Number(!members.every(isFit)) + members.filter((a) => members.some((b) => isCut(a, b))).length,
  },
  {
    name: 'two copies',
    aim: 'Two members serve, unless only one is wanted.',
    // Mutant: probation-before-redundancy
    missed(members, { wanted }) {
      return members.length < Math.min(wanted, SERVING_MEMBERS_MIN)
    },
  },
  {
    name: 'last members first',
    aim: 'A chain that was down takes a second one of its last members, because that copies the least.',
    missed: (members, chain) =>
      awaitsSecondMember(chain.config) && !members.some((one) => isReturningLastMember(chain, one)),
  },
  {
    name: 'a member that stays',
    aim: 'Not all members are retiring, because the last one could not even be forced to leave.',
    missed: (members) => members.every(({ whyRetiring }) => whyRetiring),
  },
  {
    name: 'room for writes',
    aim: 'The chain takes writes.',
    missed: (members) => members.some(({ grade }) => grade === 'refuses-writes'),
  },
  {
    name: 'probation',
    aim: 'No server joins during its probation, unless it gives a chain its second copy sooner than the joiner.',
    missed: (members, chain) =>
      members.filter((one) => one.role === 'spare' && one.probation && !isQuickerSecondCopy(chain, one))
        .length,
  },
  {
    name: 'speed',
    aim: 'No member is slow, and no link between two neighbours. Otherwise the delay is as short as possible.',
    missed: (members, { provenDelayOf }) => provenDelayOf(members),
  },
  {
    name: 'full length',
    aim: 'The chain has all the members that it wants.',
    missed: (members, { wanted }) => Math.abs(wanted - members.length),
  },
  {
    name: 'no retiring member',
    aim: 'No member is retiring, as a drained one is.',
    missed: (members) => members.filter(({ whyRetiring }) => whyRetiring).length,
  },
  {
    name: 'a possible head',
    aim: 'Some member may be the head.',
    missed: (members) => !members.some(({ mayBeHead }) => mayBeHead),
  },
  {
    name: 'placement',
    aim: 'Each site has the members that the placement asks for.',
    missed: (members, { view }) => countMembersMissingInSites(view, toServerIds(members)),
  },
  {
    name: 'separate machines',
    aim: 'No two members are on one machine, if the cluster has enough machines.',
    missed: (members, { view }) => countAvoidablySharedHosts(view, toServerIds(members)),
  },
]

/** The cost of a member that is apart from the others of its site (sites.ts). A wrong head costs only 1. */
const STRAY_COST = 2

/** The aims that decide the order of the members. They count once the members are settled. */
export const ORDER_AIMS: readonly Aim[] = [
  { name: 'a fit head', aim: 'The first member may be the head.', missed: ([head]) => !head?.mayBeHead },
  {
    name: 'the ordered head',
    aim: 'The head is the one that an operator has ordered, and its site stays in one piece.',
    missed(members, { view, config }) {
      const head = view.orders.heads.get(config.chain)
      if (!members.some(({ server }) => server === head)) return 0
      const strays = countStrays(view, toServerIds(members), head)
      return STRAY_COST * strays + Number(members[0]?.server !== head)
    },
  },
  {
    name: 'quick links',
    aim: 'No link between two neighbours is slow.',
    missed: (members, { provenDelayOf }) => provenDelayOf(members),
  },
  {
    name: 'site order',
    aim: 'Each site is in one piece, and the head is in the first site of the placement.',
    missed(members, { view }) {
      const servers = toServerIds(members)
      return STRAY_COST * countStrays(view, servers) + Number(!isInSiteOrder(view, servers))
    },
  },
]

export const costOf = (aims: readonly Aim[], chain: AssessedChain, members: Lineup): number[] =>
  aims.map(({ missed }) => Number(missed(members, chain)))

/** Whether these members reach every one of the aims, so that no other members could cost less. */
export const reachesAll = (aims: readonly Aim[], chain: AssessedChain, members: Lineup): boolean =>
  aims.every(({ missed }) => !missed(members, chain))

/** Returns the name of the aim that makes `better` cost less than `worse`, or null if it does not. */
export function decidingAim(
  chain: AssessedChain,
  { better, worse }: Record<'better' | 'worse', Lineup>,
): string | null {
  for (const { name, missed } of MEMBER_AIMS) {
    const gain = Number(missed(worse, chain)) - Number(missed(better, chain))
    if (gain !== 0) return gain > 0 ? name : null
  }
  return null
}

/** The cost of a join. It decides between servers that the aims rank equal. */
export const joinCost = ({ isOutrun, holdBackMs, bytesToCopy }: AssessedServer): number[] => [
  Number(isOutrun),
  holdBackMs,
  bytesToCopy,
]

/**
 * A spare displaces the joiner only if it has less than this share of the joiner's `bytesToCopy`. The margin
 * is needed because both numbers are estimates.
 */
const DISPLACING_SHARE = 0.9

/** Whether a spare would serve so much sooner than the joiner that it may interrupt the joiner's copy. */
// Mutant: returning-member-waits
export function isQuickerThanJoiner({ newcomer }: AssessedChain, spare: AssessedServer): boolean {
  const joinerBytesToCopy = newcomer?.isOutrun ? Number.POSITIVE_INFINITY : (newcomer?.bytesToCopy ?? 0)
  return spare.holdBackMs === 0 && !spare.isOutrun && spare.bytesToCopy < DISPLACING_SHARE * joinerBytesToCopy
}

/** Whether the chain lacks its second member, and this spare would serve sooner than the joiner. */
const isQuickerSecondCopy = (chain: AssessedChain, spare: AssessedServer): boolean =>
  chain.staying.length < Math.min(chain.wanted, SERVING_MEMBERS_MIN) && isQuickerThanJoiner(chain, spare)

/** Whether a server that does not serve yet is a last member of the chain, and has a whole copy. */
function isReturningLastMember({ view, config }: AssessedChain, one: AssessedServer): boolean {
  const held = view.servers.get(one.server)?.holds[config.chain]
  return !one.serving && lastMembersOf(config).includes(one.server) && held !== undefined && !held.damage
}
