/**
 * Changes the ensemble from its current members to those that a `reconfig` requests, one voter at a time
 * (Raft thesis §4.2). New members join as learners, and each becomes a voter once it has caught up. Only then
 * are old voters removed.
 */
import type { LogIndex, RaftMemberId } from '../raft/ids.ts'
import type { Membership, RaftMember } from '../raft/membership.ts'
import { newestMembership } from '../raft/membership.ts'
import type { LeaderState, RaftNodeState } from '../raft/state.ts'
import { parseEnsembleConfigLines } from '../znodes/ensemble-rows.ts'
import { configLineToRaftMember, withDistinctElectionPorts } from './member-addresses.ts'

type ReconfigStep =
  | { readonly type: 'change'; readonly members: readonly RaftMember[] }
  /** Abort the `reconfig`, because the requested members are not available. */
  | { readonly type: 'abandon' }

/**
 * A learner (a new member that does not vote yet) must catch up before it may vote. To test that, the leader
 * notes its last log index. The learner has caught up if it reaches that index within this time.
 */
const ROUND_MS = 500

export class EnsembleReconfigurer {
  /**
   * A change is aborted after this time. That happens if a new member does not catch up, or if too few voters
   * would be reachable after a removal.
   */
  readonly #patienceMs: number
  #wanted: string | null = null
  #sinceMs = 0
  #abandoned = false
  /**
   * The voter that is to be removed next, and the leader's heartbeat round at the time of that decision.
   * Replies to later rounds prove that the remaining voters are alive.
   */
  #retires: { readonly id: RaftMemberId; readonly term: number; readonly round: number } | null = null
  /** The last Raft configuration in which `#correction` found no port to correct. It is not checked again. */
  #proper: Membership | null = null
  readonly #rounds = new Map<RaftMemberId, { readonly goal: LogIndex; readonly sinceMs: number }>()

  constructor(patienceMs: number) {
    this.#patienceMs = patienceMs
  }

  /** Returns what the leader should do now, if anything. Call it often. */
  next(raft: RaftNodeState, wanted: string | null, nowMs: number): ReconfigStep | null {
    const { role, memberships } = raft
    const current = newestMembership(memberships)
    if (wanted === null || role.type !== 'leader') {
      this.#wanted = null
      this.#retires = null
      this.#rounds.clear()
      return role.type === 'leader' && mayChangeMembers(raft, role) ? this.#correction(current) : null
    }
    if (this.#wanted !== wanted) {
      this.#wanted = wanted
      this.#sinceMs = nowMs
      this.#abandoned = false
    }
    if (this.#abandoned) return null
    if (!mayChangeMembers(raft, role)) return null
    const goal = (parseEnsembleConfigLines(wanted) ?? []).map((row) =>
      configLineToRaftMember(row, current.members),
    )
    const step = this.#step(raft, role, { goal, now: current.members }, nowMs)
    this.#abandoned = step?.type === 'abandon'
    return step
  }

  /**
   * A `reconfig` may give a member an election port equal to its peer port. This method proposes corrected
   * addresses. They go through the Raft log, so that all coordinators report the same addresses.
   */
  #correction(current: Membership): ReconfigStep | null {
    if (current === this.#proper) return null
    const members = withDistinctElectionPorts(current.members)
    if (members !== null) return { type: 'change', members }
    this.#proper = current
    return null
  }

  #step(
    raft: RaftNodeState,
    leader: LeaderState,
    { goal, now }: { readonly goal: readonly RaftMember[]; readonly now: readonly RaftMember[] },
    nowMs: number,
  ): ReconfigStep | null {
    const prepared = withLearners(now, goal)
    if (!isSame(prepared, now)) return { type: 'change', members: prepared }
    const coming = now.filter(({ id, voter }) => !voter && isVoterIn(goal, id))
    const ready = coming.find(({ id }) => this.#keepsPace(raft, leader, id, nowMs))
    if (ready !== undefined) return { type: 'change', members: replaceMember(now, { ...ready, voter: true }) }
    if (coming.length > 0) return nowMs - this.#sinceMs > this.#patienceMs ? { type: 'abandon' } : null
    return this.#retirement(raft, leader, { goal, now }, nowMs)
  }

  /**
   * Removes one voter; the leader is removed last. A majority of the remaining voters must have replied since
   * the removal was decided.
   */
  #retirement(
    raft: RaftNodeState,
    leader: LeaderState,
    { goal, now }: { readonly goal: readonly RaftMember[]; readonly now: readonly RaftMember[] },
    nowMs: number,
  ): ReconfigStep | null {
    const leaving = now.filter(({ id, voter }) => voter && !isVoterIn(goal, id))
    const out = leaving.find(({ id }) => id !== raft.self) ?? leaving[0]
    if (out === undefined) return null
    if (this.#retires?.id !== out.id || this.#retires.term !== raft.term)
      this.#retires = { id: out.id, term: raft.term, round: leader.round }
    const { round } = this.#retires
    const voters = raft.voters.filter((id) => id !== out.id)
    const there = voters.filter((id) => id === raft.self || (leader.progress.get(id)?.round ?? 0) > round)
    if (there.length * 2 <= voters.length)
      return nowMs - this.#sinceMs > this.#patienceMs ? { type: 'abandon' } : null // too few voters replied
    this.#retires = null
    const wanted = goal.find(({ id }) => id === out.id)
    const others = now.filter(({ id }) => id !== out.id)
    return { type: 'change', members: wanted === undefined ? others : [...others, wanted] }
  }

  #keepsPace(raft: RaftNodeState, leader: LeaderState, id: RaftMemberId, nowMs: number): boolean {
    const progress = leader.progress.get(id)
    if (progress === undefined || progress.mode.type === 'snapshot') return false
    const round = this.#rounds.get(id)
    if (round !== undefined && progress.match < round.goal) return false
    this.#rounds.set(id, { goal: raft.log.last, sinceMs: nowMs })
    return round !== undefined && progress.match > 0 && nowMs - round.sinceMs <= ROUND_MS
  }
}

/** Whether the last change is committed, so that the next one may begin. */
export const mayChangeMembers = (
  { commit, memberships }: RaftNodeState,
  { noopIndex, transfer }: LeaderState,
): boolean => newestMembership(memberships).index <= commit && noopIndex <= commit && transfer === null

/**
 * Returns the first step from the members `now` towards `goal`. It adds new members as learners (non-voting
 * members), updates addresses, and drops unwanted learners. The set of voters does not change.
 */
function withLearners(now: readonly RaftMember[], goal: readonly RaftMember[]): readonly RaftMember[] {
  const kept = now.filter(({ id, voter }) => voter || goal.some((row) => row.id === id))
  const moved = kept.map((row) => {
    const wanted = goal.find(({ id }) => id === row.id)
    return wanted === undefined ? row : { ...row, address: wanted.address }
  })
  const added = goal.filter(({ id }) => !now.some((row) => row.id === id))
  return [...moved, ...added.map((row) => ({ ...row, voter: false }))]
}

const isVoterIn = (rows: readonly RaftMember[], id: RaftMemberId): boolean =>
  rows.some((row) => row.id === id && row.voter)

const replaceMember = (rows: readonly RaftMember[], by: RaftMember): readonly RaftMember[] =>
  rows.map((row) => (row.id === by.id ? by : row))

const isSame = (a: readonly RaftMember[], b: readonly RaftMember[]): boolean =>
  a.length === b.length &&
  a.every((row) => b.some((o) => o.id === row.id && o.voter === row.voter && o.address === row.address))
