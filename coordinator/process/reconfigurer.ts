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
  /** Propose these members as the next membership. */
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
   * A `reconfig` is abandoned if after this time a new member has not caught up, or too few of the voters
   * that would remain after a removal reply.
   */
  readonly #timeoutMs: number
  /** The members that the running `reconfig` requests, as rows of `/zookeeper/config`. */
  #goalText: string | null = null
  /** The term in which this leader began to work on the goal. Its proposals of earlier terms may be lost. */
  #goalTerm = 0
  #goalSinceMs = 0
  /** Whether `next` has returned `abandon` for this goal, so that the leader proposes that only once. */
  #isAbandoned = false
  /**
   * The voter that is to be removed next, and the leader's heartbeat round at the time of that decision.
   * Replies to later rounds prove that the remaining voters are alive.
   */
  #pendingRemoval: { readonly id: RaftMemberId; readonly term: number; readonly round: number } | null = null
  /** The last membership in which `#correctElectionPorts` found nothing to correct. */
  #checkedMembership: Membership | null = null
  /** The running test of each learner: the log index that it must reach, and when the test began. */
  readonly #catchUpTests = new Map<
    RaftMemberId,
    { readonly targetIndex: LogIndex; readonly sinceMs: number }
  >()

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs
  }

  /**
   * Returns what the leader should do now, if anything. It is called in every iteration of the event loop.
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
    // The text always parses, because the state machine has formatted it from validated rows.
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
   * Returns the step that corrects a member whose election port equals its peer port. A `reconfig` may
   * request such an address, but ZooKeeper's clients reject it. The correction goes through the Raft log, so
   * that all coordinators report the same addresses.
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
   * Returns the step that removes one voter, or makes it a learner if the goal keeps it as one. The leader is
   * removed last. A majority of the remaining voters must have replied since the removal was decided.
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
    const remaining = raft.voters.filter((id) => id !== removed.id)
    const responsive = remaining.filter(
      (id) => id === raft.self || (leader.progress.get(id)?.round ?? 0) > round,
    )
    const hasMajorityReplied = responsive.length * 2 > remaining.length
    if (!hasMajorityReplied) return this.#abandonIfOverdue(nowMs)
    this.#pendingRemoval = null
    const asLearner = goal.find(({ id }) => id === removed.id)
    const others = current.filter(({ id }) => id !== removed.id)
    return { type: 'change', members: asLearner === undefined ? others : [...others, asLearner] }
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
    return test !== undefined && nowMs - test.sinceMs <= CATCH_UP_MS
  }
}

/**
 * Whether Raft would accept a change of the members now. The last change and the leader's first entry must be
 * committed, and no transfer of the leadership may be running.
 */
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

/** Compares the ids, addresses and voting rights. It ignores the order and the directories. */
const areSameMembers = (a: readonly RaftMember[], b: readonly RaftMember[]): boolean =>
  a.length === b.length &&
  a.every((member) =>
    b.some(
      (other) => other.id === member.id && other.voter === member.voter && other.address === member.address,
    ),
  )
