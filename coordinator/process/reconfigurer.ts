/**
 * Changes the ensemble from its current members to those that a `reconfig` requests, one voter at a time
 * (Raft thesis §4.2). New members join as learners, and each becomes a voter once it has caught up. Only then
 * are old voters removed.
 */
import type { LogIndex, RaftMemberId } from '../raft/ids.ts'
import type { Membership, RaftMember } from '../raft/membership.ts'
import { newestMembership } from '../raft/membership.ts'
import type { LeaderState, RaftNodeState } from '../raft/state.ts'
import { parseEnsembleRows } from '../znodes/ensemble-rows.ts'
import { rowToRaftMember, withDistinctElectionPorts } from './member-addresses.ts'

type ReconfigStep =
  | { readonly type: 'change'; readonly members: readonly RaftMember[] }
  /** Abandon the `reconfig`, because the requested members are not available. */
  | { readonly type: 'abandon' }

/** The members that the `reconfig` requests (`goal`), and those of the newest membership (`current`). */
interface MemberLists {
  readonly goal: readonly RaftMember[]
  readonly current: readonly RaftMember[]
}

/**
 * A learner (a new member that does not vote yet) must catch up before it may vote. To test that, the leader
 * notes its last log index. The learner has caught up if it reaches that index within this time.
 */
const CATCH_UP_MS = 500

export class EnsembleReconfigurer {
  /**
   * A `reconfig` is abandoned after this time. That happens if a new member does not catch up, or if too few
   * voters would be reachable after a removal.
   */
  readonly #timeoutMs: number
  /** The members that the running `reconfig` requests, as rows of `/zookeeper/config`. */
  #goalText: string | null = null
  /** The term in which this leader began to work on the goal. Its proposals of earlier terms may be lost. */
  #goalTerm = 0
  #goalSinceMs = 0
  #isAbandoned = false
  /**
   * The voter that is to be removed next, and the leader's heartbeat round at the time of that decision.
   * Replies to later rounds prove that the remaining voters are alive.
   */
  #pendingRemoval: { readonly id: RaftMemberId; readonly term: number; readonly round: number } | null = null
  /** The last membership in which `#correctElectionPorts` found nothing to correct. */
  #checkedMembership: Membership | null = null
  readonly #catchUpTests = new Map<
    RaftMemberId,
    { readonly targetIndex: LogIndex; readonly sinceMs: number }
  >()

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs
  }

  /**
   * Returns what the leader should do now, if anything. Call it often.
   *
   * @param goalText - the members that the running `reconfig` requests. If it is null, no `reconfig` is
   * running, and the only possible step is to correct election ports.
   */
  next(raft: RaftNodeState, goalText: string | null, nowMs: number): ReconfigStep | null {
    const { role, memberships } = raft
    const membership = newestMembership(memberships)
    if (goalText === null || role.type !== 'leader') {
      this.#forgetGoal()
      return role.type === 'leader' && mayChangeMembers(raft, role)
        ? this.#correctElectionPorts(membership)
        : null
    }
    if (this.#goalText !== goalText || this.#goalTerm !== raft.term) {
      this.#goalText = goalText
      this.#goalTerm = raft.term
      this.#goalSinceMs = nowMs
      this.#isAbandoned = false
    }
    if (this.#isAbandoned) return null
    if (!mayChangeMembers(raft, role)) return null
    const goal = (parseEnsembleRows(goalText) ?? []).map((row) => rowToRaftMember(row, membership.members))
    const step = this.#stepTowardsGoal(raft, role, { goal, current: membership.members }, nowMs)
    this.#isAbandoned = step?.type === 'abandon'
    return step
  }

  /**
   * Handles the end of the running `reconfig`. Another `reconfig` with the same goal may begin before `next`
   * is called again. Without this call, `next` would mistake it for the old one.
   */
  onReconfigEnded(): void {
    this.#forgetGoal()
  }

  #forgetGoal(): void {
    this.#goalText = null
    this.#pendingRemoval = null
    this.#catchUpTests.clear()
  }

  /** Lets `next` decide again, because Raft has rejected the proposal to abandon the `reconfig`. */
  onAbandonRejected(): void {
    this.#isAbandoned = false
  }

  /**
   * A `reconfig` may give a member an election port equal to its peer port. This method proposes corrected
   * addresses. They go through the Raft log, so that all coordinators report the same addresses.
   */
  #correctElectionPorts(membership: Membership): ReconfigStep | null {
    if (membership === this.#checkedMembership) return null
    const members = withDistinctElectionPorts(membership.members)
    if (members !== null) return { type: 'change', members }
    this.#checkedMembership = membership
    return null
  }

  #stepTowardsGoal(
    raft: RaftNodeState,
    leader: LeaderState,
    { goal, current }: MemberLists,
    nowMs: number,
  ): ReconfigStep | null {
    const prepared = withLearners(current, goal)
    if (!areSameMembers(prepared, current)) return { type: 'change', members: prepared }
    const futureVoters = current.filter(({ id, voter }) => !voter && isVoterIn(goal, id))
    for (const learner of futureVoters) {
      const hasCaughtUp = this.#advanceCatchUpTest(raft, leader, learner.id, nowMs)
      if (hasCaughtUp) return { type: 'change', members: replaceMember(current, { ...learner, voter: true }) }
    }
    if (futureVoters.length > 0) return this.#abandonIfOverdue(nowMs)
    return this.#removeVoter(raft, leader, { goal, current }, nowMs)
  }

  /**
   * Removes one voter; the leader is removed last. A majority of the remaining voters must have replied since
   * the removal was decided.
   */
  #removeVoter(
    raft: RaftNodeState,
    leader: LeaderState,
    { goal, current }: MemberLists,
    nowMs: number,
  ): ReconfigStep | null {
    const leaving = current.filter(({ id, voter }) => voter && !isVoterIn(goal, id))
    const removed = leaving.find(({ id }) => id !== raft.self) ?? leaving[0]
    if (removed === undefined) return null
    if (this.#pendingRemoval?.id !== removed.id || this.#pendingRemoval.term !== raft.term)
      this.#pendingRemoval = { id: removed.id, term: raft.term, round: leader.round }
    const { round } = this.#pendingRemoval
    const voters = raft.voters.filter((id) => id !== removed.id)
    const responsive = voters.filter(
      (id) => id === raft.self || (leader.progress.get(id)?.round ?? 0) > round,
    )
    if (responsive.length * 2 <= voters.length) return this.#abandonIfOverdue(nowMs) // too few voters replied
    this.#pendingRemoval = null
    const inGoal = goal.find(({ id }) => id === removed.id)
    const others = current.filter(({ id }) => id !== removed.id)
    return { type: 'change', members: inGoal === undefined ? others : [...others, inGoal] }
  }

  #abandonIfOverdue(nowMs: number): ReconfigStep | null {
    return nowMs - this.#goalSinceMs > this.#timeoutMs ? { type: 'abandon' } : null
  }

  /**
   * Begins a learner's next test (see `CATCH_UP_MS`), unless one is still running. Returns whether a test has
   * just ended, and the learner has passed it.
   */
  #advanceCatchUpTest(raft: RaftNodeState, leader: LeaderState, id: RaftMemberId, nowMs: number): boolean {
    const progress = leader.progress.get(id)
    if (progress === undefined || progress.mode.type === 'snapshot') return false
    const test = this.#catchUpTests.get(id)
    if (test !== undefined && progress.match < test.targetIndex) return false
    this.#catchUpTests.set(id, { targetIndex: raft.log.last, sinceMs: nowMs })
    return test !== undefined && progress.match > 0 && nowMs - test.sinceMs <= CATCH_UP_MS
  }
}

/** Whether the last change is committed, so that the next one may begin. */
export const mayChangeMembers = (
  { commit, memberships }: RaftNodeState,
  { noopIndex, transfer }: LeaderState,
): boolean => newestMembership(memberships).index <= commit && noopIndex <= commit && transfer === null

/**
 * Returns the first step from the members `current` towards `goal`. It adds new members as learners, updates
 * addresses, and drops unwanted learners. The set of voters does not change.
 */
function withLearners(current: readonly RaftMember[], goal: readonly RaftMember[]): readonly RaftMember[] {
  const kept = current.filter(({ id, voter }) => voter || goal.some((member) => member.id === id))
  const readdressed = kept.map((member) => {
    const inGoal = goal.find(({ id }) => id === member.id)
    return inGoal === undefined ? member : { ...member, address: inGoal.address }
  })
  const added = goal.filter(({ id }) => !current.some((member) => member.id === id))
  return [...readdressed, ...added.map((member) => ({ ...member, voter: false }))]
}

const isVoterIn = (members: readonly RaftMember[], id: RaftMemberId): boolean =>
  members.some((member) => member.id === id && member.voter)

const replaceMember = (members: readonly RaftMember[], replacement: RaftMember): readonly RaftMember[] =>
  members.map((member) => (member.id === replacement.id ? replacement : member))

const areSameMembers = (a: readonly RaftMember[], b: readonly RaftMember[]): boolean =>
  a.length === b.length &&
  a.every((member) =>
    b.some(
      (other) => other.id === member.id && other.voter === member.voter && other.address === member.address,
    ),
  )
