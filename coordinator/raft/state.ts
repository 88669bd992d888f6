import type { LogEntry, SnapshotMeta } from './entry.ts'
import type { HardState, RaftOutbox, RaftRoleName, Rng } from './events.ts'
import type { DiskWriteId, LogIndex, RaftMemberId, ReadIndexRequestId, Term } from './ids.ts'
import { asLogIndex, NO_DISK_WRITE, NO_LOG_INDEX, NO_TERM } from './ids.ts'
import type { RaftLimits } from './limits.ts'
import { checkRaftLimits } from './limits.ts'
import { isLogReplacedBySnapshot, RaftLog } from './log.ts'
import type { Membership, RaftMember } from './membership.ts'
import {
  extendMemberships,
  initialMembership,
  newestMembership,
  truncateMemberships,
  votersIn,
} from './membership.ts'
import { PendingDiskWrites } from './pending-disk-writes.ts'
import type { FollowerProgress } from './progress.ts'
import { newFollowerProgress } from './progress.ts'

/** One member of the ensemble. Only the functions of this folder change it, mostly through `step`. */
export interface RaftNodeState {
  readonly self: RaftMemberId
  limits: RaftLimits
  /** Whether the leader sends each new commit index at once (see `RaftOptions`). */
  readonly hasEagerFollowers: boolean
  /** Whether a follower asks for a read index without waiting for its disk (see `RaftOptions`). */
  readonly readsSkipDisk: boolean
  readonly rng: Rng
  /** The id of our data directory, or null if the ensemble does not admit directories (see `RaftOptions`). */
  readonly directory: string | null
  /** The members of a new ensemble, with their addresses (see `RaftOptions`). */
  readonly founders: readonly RaftMember[]
  /** The voters of the newest membership in the log, sorted. */
  voters: readonly RaftMemberId[]
  /** The recent memberships, from the snapshot and from the log, oldest first. */
  memberships: readonly Membership[]

  // Persistent (Raft, Figure 2). Changed only together with a `persist`.
  term: Term
  votedFor: RaftMemberId | null
  readonly log: RaftLog

  // The fields from here on are kept only in memory.
  readonly writes: PendingDiskWrites
  /** The directory that each other member has named last, whether it is admitted or not. */
  readonly peerDirectories: Map<RaftMemberId, string>
  /**
   * The first index of a stale log that is still on disk, or null. Such a log is left if the process
   * crashes after storing the leader's snapshot, but before deleting the old log. It is deleted when the next
   * entry is written.
   */
  staleLogFrom: LogIndex | null
  /** Everything up to here is committed, and was given to the state machine. */
  commit: LogIndex
  role: RoleState
  /** The leader of this term, or null if we do not know it. */
  leader: RaftMemberId | null
  /** Ticks since we last received a message from the leader, granted a vote or started an election. */
  electionElapsed: number
  /**
   * The election timeout in ticks. It is chosen at random each time, so that split votes are rare (Raft
   * §5.2).
   */
  electionTimeout: number
  /** Set after a `member-gone` event for the leader, while the voters take turns to start a pre-vote. */
  vacancy: Vacancy | null
  /** Set while entries on our disk wait for the leader to commit them (see slow-disk.ts). */
  commitWait: CommitWait | null
  /** The snapshot that we are receiving from the leader. */
  incoming: IncomingSnapshot | null
  readonly reads: ForwardedReads
}

interface Vacancy {
  /** The leader that is gone, and the term that it led. */
  readonly leader: RaftMemberId
  readonly term: Term
  /** Ticks since the `member-gone` event. */
  ticks: number
}

interface CommitWait {
  /** The term and the commit index when the wait began. It ends when either changes. */
  readonly term: Term
  readonly commit: LogIndex
  /** Ticks since the wait began. */
  ticks: number
  /** The members that have asked for a pre-vote since then, and so do not hear the leader. */
  readonly leaderless: Set<RaftMemberId>
  /** Ticks since we began to ignore the leader, or 0 while we follow it. */
  ignoredTicks: number
}

/** `grants` are the voters that have granted our pre-vote or vote. `voteWrite` stores our own vote. */
export type RoleState =
  | { readonly type: 'follower' }
  | { readonly type: 'pre-candidate'; readonly grants: Set<RaftMemberId> }
  | { readonly type: 'candidate'; readonly grants: Set<RaftMemberId>; readonly voteWrite: DiskWriteId }
  | LeaderState

export interface LeaderState {
  readonly type: 'leader'
  /**
   * Replication progress of every other member, learners included. A removed member stays here until its
   * removal is committed.
   */
  readonly progress: Map<RaftMemberId, FollowerProgress>
  /**
   * Index of this term's first entry, normally a no-op. Once it is committed, our commit index covers
   * everything that earlier leaders committed (Raft §8).
   */
  readonly noopIndex: LogIndex
  /** The number of the current round of heartbeats. Replies echo it. */
  round: number
  /** The serial number of the last snapshot chunk that was sent to any follower. */
  snapshotSerial: number
  /** Ticks since the last round of heartbeats. */
  heartbeatElapsed: number
  /** Ticks since the last check of the quorum. It begins below 0 if the votes took long to arrive. */
  quorumElapsed: number
  /** The running transfer of the leadership, and the ticks since it began. */
  transfer: { readonly to: RaftMemberId; ticks: number } | null
  /** The followers that must have an entry, besides a majority, before it is committed. */
  requiredFollowers: readonly RaftMemberId[]
  readonly reads: LeaderReads
}

/**
 * A request to the leader for the index that a linearizable read must wait for. It comes from a client of the
 * leader itself, or from a follower, for a batch of its clients' reads.
 */
export type PendingReadIndex =
  | { readonly type: 'local'; readonly id: ReadIndexRequestId }
  | {
      readonly type: 'forwarded'
      readonly from: RaftMemberId
      readonly incarnation: number
      readonly batch: number
    }

interface LeaderReads {
  /**
   * Reads that wait for the next round of heartbeats, which will confirm that we still lead. A round that is
   * already in flight cannot confirm them: followers may have answered it before these reads began, and may
   * have elected another leader since.
   */
  waiting: PendingReadIndex[]
  /** The rounds in flight, oldest first. */
  readonly confirming: {
    readonly round: number
    readonly index: LogIndex
    readonly requests: readonly PendingReadIndex[]
  }[]
}

/** Reads that a follower's clients asked for. A batch counts its `ticks` since it was sent or answered. */
interface ForwardedReads {
  /** A random number that tells this run of the process from earlier ones. */
  readonly incarnation: number
  /** The number of the last batch that was sent. */
  batch: number
  /** The reads for the next batch. */
  waiting: ReadIndexRequestId[]
  /** The batches in flight, oldest first. All went to the same leader. */
  readonly asked: {
    readonly leader: RaftMemberId
    readonly batch: number
    readonly ids: readonly ReadIndexRequestId[]
    ticks: number
  }[]
  /**
   * Batches of reads that the leader has confirmed. Each is served once this member has committed the log up
   * to its `index`.
   */
  answered: { readonly index: LogIndex; readonly ids: readonly ReadIndexRequestId[]; ticks: number }[]
}

export interface IncomingSnapshot {
  /** Term of the leader that sends the snapshot. */
  readonly term: Term
  readonly meta: SnapshotMeta
  nextOffset: number
}

interface RaftOptions {
  readonly self: RaftMemberId
  /**
   * The voters of a new ensemble, or empty if this member joins an existing one. A membership in the log
   * or in the snapshot overrides this list.
   */
  readonly voters: readonly RaftMemberId[]
  /**
   * The id of our data directory. If it and `founders` are given, the first entry of a new ensemble is a
   * membership that admits directories (directories.ts).
   */
  readonly directory?: string | undefined
  /** The members in `voters`, with their addresses. */
  readonly founders?: readonly RaftMember[] | undefined
  /** The membership stored with the snapshot. */
  readonly membership?: Membership | null
  readonly hardState: HardState
  /** The entries as read from disk. Those that the snapshot covers are skipped. */
  readonly entries: readonly LogEntry[]
  /** Last index and term of the snapshot on disk. Both are 0 if there is no snapshot. */
  readonly snapshot: SnapshotMeta
  readonly rng: Rng
  readonly limits: RaftLimits
  /**
   * Whether the leader sends each new commit index at once. Followers need that if they answer writes or fire
   * watches, as coordinators do. Otherwise the index travels with the next entries, heartbeat or answer to a
   * read. Default: true.
   */
  readonly hasEagerFollowers?: boolean | undefined
  /**
   * Whether a follower asks for a read index without waiting for its disk. That is safe, because the request
   * promises nothing, and names only the term of the leader that gets it. Default: false.
   */
  readonly readsSkipDisk?: boolean | undefined
}

/** Incarnations are drawn from so many numbers that two runs practically never share one. */
const INCARNATION_COUNT = 2 ** 48

/** The persistent term and vote of a member that has never run. */
export const EMPTY_HARD_STATE: HardState = { term: NO_TERM, votedFor: null }
export const EMPTY_SNAPSHOT_META: SnapshotMeta = { lastIndex: NO_LOG_INDEX, lastTerm: NO_TERM }

/**
 * Creates a member at startup or after a restart: a follower that knows only what was on its disk. The state
 * machine must be at `snapshot.lastIndex`. It receives later entries again through `commit`. The entries on
 * disk may overlap the snapshot, or be older than it, in any way that a crash can cause.
 *
 * @throws {RangeError} if the limits contradict each other, or a member is named twice.
 */
export function createRaftNodeState(options: RaftOptions): RaftNodeState {
  const { self, voters, hardState, snapshot, rng, limits } = options
  checkRaftLimits(limits)
  if (new Set(voters).size !== voters.length)
    throw new RangeError(`voters: ${voters.join(', ')}: one is named twice`)
  const log = new RaftLog(snapshot, options.entries)
  const entries = log.slice(asLogIndex(log.base.lastIndex + 1), log.last)
  const memberships = extendMemberships([options.membership ?? initialMembership(voters)], entries)
  return {
    self,
    limits,
    hasEagerFollowers: options.hasEagerFollowers ?? true,
    readsSkipDisk: options.readsSkipDisk ?? false,
    rng,
    directory: options.directory ?? null,
    founders: options.founders ?? [],
    voters: votersIn(newestMembership(memberships)),
    memberships,
    term: hardState.term,
    votedFor: hardState.votedFor,
    log,
    writes: new PendingDiskWrites(log.last),
    peerDirectories: new Map(),
    staleLogFrom: isLogReplacedBySnapshot(snapshot, options.entries)
      ? (options.entries[0]?.index ?? null)
      : null,
    commit: snapshot.lastIndex,
    role: { type: 'follower' },
    leader: null,
    electionElapsed: 0,
    electionTimeout: randomElectionTimeout(rng, limits),
    vacancy: null,
    commitWait: null,
    incoming: null,
    reads: {
      incarnation: Math.floor(rng.next() * INCARNATION_COUNT),
      batch: 0,
      waiting: [],
      asked: [],
      answered: [],
    },
  }
}

export function randomElectionTimeout(rng: Rng, limits: RaftLimits): number {
  const { electionTicksMin, electionTicksMax } = limits
  return electionTicksMin + Math.floor(rng.next() * (electionTicksMax - electionTicksMin + 1))
}

export const quorumSize = (raft: RaftNodeState): number => Math.floor(raft.voters.length / 2) + 1
export const otherVoters = (raft: RaftNodeState): readonly RaftMemberId[] =>
  raft.voters.filter((voter) => voter !== raft.self)
/** The members to which a leader sends the log: everybody else, learners included. */
export const replicationTargets = (raft: RaftNodeState): readonly RaftMemberId[] =>
  newestMembership(raft.memberships)
    .members.map(({ id }) => id)
    .filter((id) => id !== raft.self)
export const isSelfVoter = (raft: RaftNodeState): boolean => raft.voters.includes(raft.self)

/** Returns the other voter that has the most of our log, or undefined if there is none or we do not lead. */
export function mostUpToDateVoter({ role, voters }: RaftNodeState): RaftMemberId | undefined {
  if (role.type !== 'leader') return undefined
  const followers = [...role.progress].filter(([id]) => voters.includes(id))
  return followers.sort(([, a], [, b]) => b.match - a.match)[0]?.[0]
}

/** Returns the highest value that a majority of voters has reached. For the values 9, 7 and 4, it is 7. */
export function highestValueReachedByQuorum(
  raft: RaftNodeState,
  reached: (voter: RaftMemberId) => number,
): number {
  const values = raft.voters.map(reached).sort((a, b) => b - a)
  return values[quorumSize(raft) - 1] ?? 0
}

/**
 * Writes the term and the vote to disk. Messages that depend on them must wait for this write
 * (Raft, Figure 2).
 */
export function persistHardState(raft: RaftNodeState, hardState: HardState, out: RaftOutbox): DiskWriteId {
  raft.term = hardState.term
  raft.votedFor = hardState.votedFor
  const write = raft.writes.issue()
  out.persist({ write, hardState })
  return write
}

/**
 * Appends entries to the log in memory and on disk. If old entries must be deleted from disk first,
 * `truncateFrom` is the index of the first of them. The same write deletes a stale log (see `staleLogFrom`).
 * A membership among the entries takes effect at once.
 */
export function appendToLog(
  raft: RaftNodeState,
  entries: readonly LogEntry[],
  out: RaftOutbox,
  truncateFrom: LogIndex | null = null,
): void {
  raft.log.append(entries)
  setMemberships(raft, extendMemberships(raft.memberships, entries))
  const write = raft.writes.issueLog(raft.log.last)
  const dropFrom = raft.staleLogFrom ?? truncateFrom
  raft.staleLogFrom = null
  out.persist(dropFrom === null ? { write, entries } : { write, truncateFrom: dropFrom, entries })
}

/**
 * Drops the entries at `from` and later from the log in memory, with their memberships (thesis §4.1).
 */
export function truncateLog(raft: RaftNodeState, from: LogIndex): void {
  raft.log.truncateFrom(from)
  raft.writes.truncated(asLogIndex(from - 1))
  setMemberships(raft, truncateMemberships(raft.memberships, from))
}

/**
 * Stores the memberships and switches to the newest one, committed or not. It forgets the directories of
 * removed members. At a leader, it begins to track the progress of new members.
 */
export function setMemberships(raft: RaftNodeState, memberships: readonly Membership[]): void {
  if (memberships === raft.memberships) return
  raft.memberships = memberships
  raft.voters = votersIn(newestMembership(memberships))
  // A removed member may be added again with another directory.
  for (const id of raft.peerDirectories.keys())
    if (!replicationTargets(raft).includes(id)) raft.peerDirectories.delete(id)
  if (raft.role.type !== 'leader') return
  for (const id of replicationTargets(raft)) {
    if (!raft.role.progress.has(id)) raft.role.progress.set(id, newFollowerProgress(raft.log.last))
  }
}

/** Advances the commit index, and passes the newly committed entries to the state machine. */
export function commitUpTo(raft: RaftNodeState, index: LogIndex, out: RaftOutbox): void {
  if (index <= raft.commit) return
  const entries = raft.log.slice(asLogIndex(raft.commit + 1), index)
  raft.commit = index
  out.commit(entries)
}

/**
 * Returns the newest write that is not durable yet, or `NO_DISK_WRITE`. A message that depends on our
 * persistent state must wait for this write.
 */
export const newestPendingDiskWrite = (raft: RaftNodeState): DiskWriteId =>
  raft.writes.lastPending ?? NO_DISK_WRITE

/** A member's state, for status pages and metrics. */
export interface RaftStatus {
  readonly self: RaftMemberId
  readonly role: RaftRoleName
  readonly term: Term
  readonly leader: RaftMemberId | null
  readonly voters: readonly RaftMemberId[]
  readonly membership: Membership
  readonly last: LogIndex
  readonly durable: LogIndex
  readonly commit: LogIndex
  /**
   * Index of the last entry given to the state machine. Entries are given to it as soon as they are
   * committed.
   */
  readonly applied: LogIndex
  readonly snapshot: SnapshotMeta
  /** The replication progress of each other member. Empty unless this member is the leader. */
  readonly peers: readonly {
    readonly member: RaftMemberId
    readonly match: LogIndex
    readonly next: LogIndex
    readonly mode: string
  }[]
}

export function raftStatus(raft: RaftNodeState): RaftStatus {
  const progress = raft.role.type === 'leader' ? [...raft.role.progress] : []
  return {
    self: raft.self,
    role: raft.role.type,
    term: raft.term,
    leader: raft.leader,
    voters: raft.voters,
    membership: newestMembership(raft.memberships),
    last: raft.log.last,
    durable: raft.writes.durableLast,
    commit: raft.commit,
    applied: raft.commit,
    snapshot: raft.log.snapshot,
    peers: progress.map(([member, { match, next, mode }]) => ({ member, match, next, mode: mode.type })),
  }
}
