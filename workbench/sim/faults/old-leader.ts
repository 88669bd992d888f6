import type { RaftNodeState } from '../../../coordinator/raft/state.ts'
import type { ClusterFaults } from '../cluster-faults.ts'
import { bothWays, type Link } from './link-faults.ts'
import type { Fault } from './plan.ts'
import { findRaftLeader } from './targets.ts'

export type OldLeaderFault = Extract<Fault, { readonly type: 'old-leader' }>

/**
 * Functions with which this scenario injects faults. The nemesis provides them, and ends these faults when it
 * heals the cluster.
 */
interface OldLeaderTools {
  readonly cluster: ClusterFaults
  after(ms: number, run: () => void): void
  cut(links: readonly Link[]): void
  restore(links: readonly Link[]): void
  crash(name: string, downMs: number): void
}

/**
 * Poll interval of the scenario. It is shorter than the network latency, so that the scenario can cut a new
 * leader off before its first message arrives.
 */
const POLL_MS = 0.2
/** Longest wait until the old leader holds enough uncommitted entries. */
const UNCOMMITTED_WITHIN_MS = 600
/** Longest wait for an election. */
const ELECTED_WITHIN_MS = 6_000
/** Longest wait in step 4: for the old leader's re-election, and then for the replication of its entry. */
const STALLED_STEP_WITHIN_MS = 1_000
/** A stalled disk takes this many times as long as usual. */
const STALL_FACTOR = 10_000

/**
 * A scripted scenario that tests Raft's rules about entries of old terms. Random faults hardly ever produce
 * it:
 *
 * 1. A leader A is cut off while clients keep writing, so only A holds some entries of its term.
 * 2. The others elect C. Either C commits an entry in its term while A has the longer log (Raft §5.4.1), or
 *    none of C's messages as leader reaches another coordinator (Raft Figure 8).
 * 3. C is cut off, and A is reconnected to just enough coordinators for a majority.
 * 4. In the case of Figure 8, A is elected again while its disk stalls. So a majority holds A's old entries
 *    before A's disk holds the entry of A's new term. A then crashes, and restarts on C's side.
 */
export class OldLeaderScenario {
  readonly #tools: OldLeaderTools
  readonly #fault: OldLeaderFault
  readonly #coordinators: readonly string[]
  /** Whether the scenario has ended, after its last step or because it has given up. */
  isOver = false
  #currentCuts: readonly Link[] = []

  constructor(tools: OldLeaderTools, fault: OldLeaderFault) {
    this.#tools = tools
    this.#fault = fault
    this.#coordinators = tools.cluster.view.coordinators.map(({ name }) => name)
  }

  /** Runs step 1. The scenario needs a leader and at least two other coordinators. */
  begin(): void {
    const { cluster } = this.#tools
    const oldLeader = findRaftLeader(cluster.view)
    const raft = oldLeader === null ? null : this.#raft(oldLeader)
    if (oldLeader === null || raft === null || this.#coordinators.length < 3) return this.#end()
    const { term } = raft
    // Block only what the leader sends to the other coordinators. It still receives their messages, and the
    // requests of clients.
    this.#replaceCuts(
      this.#coordinators.filter((name) => name !== oldLeader).map((name) => [oldLeader, name]),
    )
    const { tail: uncommittedEntriesWanted } = this.#fault
    for (const client of cluster.clients) cluster.burst(client, uncommittedEntriesWanted)
    const hasEnoughUncommitted = () => raft.log.last - raft.commit >= uncommittedEntriesWanted
    // The scenario goes on even if there are fewer entries than wanted.
    const awaitNewLeader = () => this.#awaitNewLeader(oldLeader, term)
    this.#when(hasEnoughUncommitted, UNCOMMITTED_WITHIN_MS, awaitNewLeader, awaitNewLeader)
  }

  /** Waits for a leader of a later term, and also for its first commit if the fault asks for that. */
  #awaitNewLeader(oldLeader: string, term: number): void {
    const isReady = () => {
      const newLeader = this.#leaderAbove(term)
      if (newLeader === null) return false
      const raft = this.#raft(newLeader)
      if (raft?.role.type !== 'leader') return false
      return this.#fault.meanwhile === 'nothing' || raft.commit >= raft.role.noopIndex
    }
    this.#when(isReady, ELECTED_WITHIN_MS, () => this.#reconnectOldLeader(oldLeader, this.#leaderAbove(term)))
  }

  /** Runs step 3. Then it waits for the next election, or in the case of Figure 8 begins step 4. */
  #reconnectOldLeader(oldLeader: string, newLeader: string | null): void {
    if (newLeader === null) return this.#end()
    this.#tools.cluster.note(`old leader ${oldLeader} returns, ${newLeader} is cut off`)
    const term = this.#raft(newLeader)?.term ?? 0
    const others = this.#coordinators.filter((name) => name !== oldLeader && name !== newLeader)
    const majority = [oldLeader, ...others.slice(0, Math.floor(this.#coordinators.length / 2))]
    this.#partition(majority)
    if (this.#fault.meanwhile === 'commits')
      return this.#when(
        () => this.#leaderAbove(term) !== null,
        ELECTED_WITHIN_MS,
        () => this.#end(),
      )
    // Wait until the old leader is a candidate and has saved its vote for itself. That is the last write
    // that its disk finishes before it stalls.
    const hasVoted = () =>
      this.#raft(oldLeader)?.role.type === 'candidate' && this.#hasNoPendingWrites(oldLeader)
    this.#when(
      () => hasVoted() || this.#leaderAbove(term) === oldLeader,
      ELECTED_WITHIN_MS,
      () => this.#stallDisk(oldLeader, term, majority),
    )
  }

  /** Stalls the old leader's disk, and waits for its re-election. It crashes later in either case. */
  #stallDisk(oldLeader: string, term: number, majority: readonly string[]): void {
    this.#setDiskSlowness(oldLeader, STALL_FACTOR)
    this.#when(
      () => this.#leaderAbove(term) === oldLeader,
      STALLED_STEP_WITHIN_MS,
      () => this.#crashOnceReplicated(oldLeader, majority),
      () => this.#crashOldLeader(oldLeader, majority),
    )
  }

  /**
   * Crashes the re-elected leader once its followers hold the entry that it appended in its new term. Its
   * own disk is stalled, and does not hold that entry yet.
   */
  #crashOnceReplicated(oldLeader: string, majority: readonly string[]): void {
    const isReplicated = () => {
      const raft = this.#raft(oldLeader)
      if (raft?.role.type !== 'leader') return true
      const { noopIndex, progress } = raft.role
      return [...progress].every(([name, { match }]) => !majority.includes(name) || match >= noopIndex)
    }
    const crashOldLeader = () => this.#crashOldLeader(oldLeader, majority)
    this.#when(isReplicated, STALLED_STEP_WITHIN_MS, crashOldLeader, crashOldLeader)
  }

  /** Crashes the old leader, and lets it restart on the side of the coordinators outside `majority`. */
  #crashOldLeader(oldLeader: string, majority: readonly string[]): void {
    const { cluster } = this.#tools
    cluster.note(`old leader ${oldLeader} crashes`)
    const term = this.#raft(oldLeader)?.term ?? 0
    this.#setDiskSlowness(oldLeader, 1)
    this.#tools.crash(oldLeader, this.#fault.downMs)
    this.#partition([oldLeader, ...this.#coordinators.filter((name) => !majority.includes(name))])
    this.#when(
      () => this.#leaderAbove(term) !== null,
      ELECTED_WITHIN_MS,
      () => this.#end(),
    )
  }

  #end(): void {
    this.#replaceCuts([])
    this.isOver = true
  }

  /** Partitions the coordinators into `side` and the rest. */
  #partition(side: readonly string[]): void {
    const others = this.#coordinators.filter((name) => !side.includes(name))
    this.#replaceCuts(side.flatMap((a) => others.flatMap((b) => bothWays(a, b))))
  }

  /** Replaces all earlier cuts atomically, so that no message slips through in between. */
  #replaceCuts(links: readonly Link[]): void {
    this.#tools.cut(links)
    this.#tools.restore(this.#currentCuts)
    this.#currentCuts = links
  }

  #setDiskSlowness(name: string, factor: number): void {
    const disk = this.#tools.cluster.disk(name)
    if (disk !== null) disk.slowness = factor
  }

  #raft(name: string): RaftNodeState | null {
    return this.#tools.cluster.view.coordinators.find((one) => one.name === name)?.raft ?? null
  }

  #hasNoPendingWrites(name: string): boolean {
    return this.#raft(name)?.writes.lastPending === null
  }

  /** Returns the leader, if its term is higher than `term`. */
  #leaderAbove(term: number): string | null {
    const name = findRaftLeader(this.#tools.cluster.view)
    return name !== null && (this.#raft(name)?.term ?? 0) > term ? name : null
  }

  /** Polls until `holds`, and then calls `then`. If `leftMs` pass first, it calls `onTimeout` instead. */
  #when(holds: () => boolean, leftMs: number, then: () => void, onTimeout = () => this.#end()): void {
    if (holds()) then()
    else if (leftMs <= 0) onTimeout()
    else this.#tools.after(POLL_MS, () => this.#when(holds, leftMs - POLL_MS, then, onTimeout))
  }
}
