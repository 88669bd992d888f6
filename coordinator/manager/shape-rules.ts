/** Rules for a chain that is well, and has another shape than it should have. */
import { type ChainConfig, headOf, type Joiner, type Member, memberOf } from '../../protocol/chain-config.ts'
import type { ServerId } from '../../protocol/ids.ts'
import { isBalancing } from './balance.ts'
import {
  type ChainCase,
  type Change,
  join,
  leave,
  searchOf,
  someoneLeaves,
  stayingMembers,
  wantedOf,
} from './chain-case.ts'
import { chooseStandIn, leastNeeded, sparesFor, whyNoSpare } from './placement.ts'

/** Whether all members serve, and nobody comes or goes. */
const isCalm = (chain: ChainCase): boolean =>
  chain.config.joining === null &&
  !someoneLeaves(chain) &&
  chain.config.members.every(({ serving }) => serving)

/**
 * The first step of a leave from a chain that has more members than it should have. They leave one at a time,
 * and only when all members serve, so that enough of them go on serving.
 */
export function releaseSurplus(chain: ChainCase): Change | null {
  if (!isCalm(chain)) return null
  const staying = stayingMembers(chain)
  const wanted = wantedOf(chain)
  if (staying.length <= wanted) return null
  return release(chain, leastNeeded(chain, staying), `is not needed, because ${wanted} members are wanted`)
}

/** Whether a joiner of a complete chain is to take the place of a member: in a turn, or to even out work. */
export function takesPlace(chain: ChainCase, joiner: Joiner): boolean {
  const turn = chain.state.turns.get(chain.config.chain)
  if (joiner.server === turn?.standIn || joiner.server === turn?.away) return true
  const newcomer: Member = { ...joiner, serving: true, leaving: false }
  return isBalancing(chain.view) && leastNeeded(chain, [...stayingMembers(chain), newcomer]) !== newcomer
}

/**
 * Makes another member the head, by order of an operator. The members before it leave one at a time, and each
 * joins again at the tail before the next one leaves. If there is a spare server, it joins first, and
 * `turnChain` does the rest. Otherwise the chain has one member less meanwhile.
 *
 * Members cannot just change places. A member holds every committed entry, but the head also holds entries
 * that its successors lack, and has given them seqs that the new head would use again. Whoever leaves and
 * joins drops such entries, as after a restart.
 */
export function moveHead(chain: ChainCase): Change | null {
  const { config, state, view, load } = chain
  const next = view.orders.heads.get(config.chain)
  const head = headOf(config)
  if (next === undefined || head === null || !isCalm(chain) || state.turns.has(config.chain)) return null
  const hasSpare = sparesFor(searchOf(chain)).length > 0
  const refusal =
    head.server === next ? `${next} is the head of ${config.chain}` : whyNotHead(config, next, hasSpare)
  if (refusal !== null) {
    chain.endMove(refusal)
    return null
  }
  if (!hasSpare) return makeRoom(chain, head, next)
  const standIn = chooseStandIn(chain)
  if (standIn === null) {
    chain.wait(`${next} is to be the head of ${config.chain}; ${whyNoSpare(searchOf(chain))}`)
    return null
  }
  load.addJoin(standIn.server)
  state.turns.set(config.chain, { head: next, standIn: standIn.server })
  return join(standIn, `${standIn.server} joins ${config.chain}, and stands in until ${next} is its head`)
}

/**
 * Moves a head while a spare stands in. A member only leaves while one more serves than is wanted:
 *   1. n4 has joined n1 -> n2 -> n3.
 *   2. n1 leaves, and joins again: n2 -> n3 -> n4 -> n1. This repeats until the right member is the head.
 *   3. n4 leaves: n2 -> n3 -> n1.
 * If a member cannot come back, the turn ends, and the stand-in keeps its place.
 */
export function turnChain(chain: ChainCase): Change | null {
  const { config, state, load } = chain
  const turn = state.turns.get(config.chain)
  const staying = stayingMembers(chain)
  if (turn === undefined || !isCalm(chain) || staying.length < config.members.length) return null
  const [head] = staying
  const standIn = memberOf(config, turn.standIn)
  if (head !== undefined && standIn !== null && staying.length > wantedOf(chain)) {
    if (head.server === turn.head) return release(chain, standIn, 'has stood in while the head moved')
    turn.away = head.server
    return makeRoom(chain, head, turn.head)
  }
  const back = sparesFor(searchOf(chain)).find(({ server }) => server === turn.away)
  if (back === undefined) {
    state.turns.delete(config.chain)
    return null
  }
  load.addJoin(back.server)
  return join(back, `${back.server} joins ${config.chain} again at its tail`)
}

function makeRoom(chain: ChainCase, head: Member, next: ServerId): Change {
  return release(chain, head, `makes room for ${next} as the head, and joins again at the tail`)
}

/** Asks a member to leave although nothing is wrong with it, so that it may come back at once. */
function release(chain: ChainCase, member: Member, why: string): Change {
  chain.state.releases.set(chain.config.chain, member.server)
  return leave(chain, member, why)
}

/** Others that must serve while the head is away, if no spare stands in: one could die at that moment. */
const OTHERS_MIN = 2

/** Says why a server cannot be made the head of a chain; null: it can. */
export function whyNotHead(config: ChainConfig, server: ServerId, hasSpare: boolean): string | null {
  const { chain, members } = config
  const member = memberOf(config, server)
  if (member === null || !member.serving || member.leaving)
    return `${server} does not serve ${chain}, so it cannot be its head`
  const others = members.filter(({ serving, leaving }) => serving && !leaving).length - 1
  if (hasSpare || others >= OTHERS_MIN) return null
  return `the head of ${chain} cannot move: while it joins again, only ${others} of its members would serve. Start another server, which stands in meanwhile`
}
