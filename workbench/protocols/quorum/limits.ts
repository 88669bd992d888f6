import { CORE_LIMITS } from '../../../chain/limits.ts'
import { DEFAULT_RAFT_LIMITS, type RaftLimits } from '../../../coordinator/raft/limits.ts'
import { BATCH_PART_BYTES } from '../../../protocol/message-bytes.ts'

/**
 * Clock rates of two machines are assumed to differ by less than this, as for the chain's leases
 * (docs/internals/leases.md).
 */
export const CLOCK_DRIFT_BOUND = 0.1

const MiB = 1024 * 1024

/** The length of a tick of the Raft core. Several are usually due when the server's timer fires. */
export const RAFT_TICK_MS = 25

/** The limits of the Raft core. `RaftTimeouts` sets the election timeout and the heartbeat interval. */
export const QUORUM_RAFT_LIMITS: RaftLimits = {
  ...DEFAULT_RAFT_LIMITS,
  // A transaction may contain 8 MiB of values, and a thousand keys of 4 KiB.
  commandBytesMax: 16 * MiB,
  batchBytesMax: BATCH_PART_BYTES,
  uncommittedEntriesMax: 65_536,
  uncommittedBytesMax: 256 * MiB,
  // This is so high that the limit on bytes applies first even to small values, as in a chain.
  retainedEntriesMax: 524_288,
  snapshotRetryTicks: 40, // 1 s
  readRoundsInFlightMax: CORE_LIMITS.queriesInFlightMax,
  readTicksMax: 80, // 2 s
}

export const QUORUM_TIMING = {
  /** The lower bound (four ticks) of the silence timeout, after which a silent server counts as failed. */
  silenceMsMin: 100,
  /** An election timeout is drawn between the silence timeout and this multiple of it (Raft §5.2). */
  electionSpread: 1.5,
  /** Caps the timeout of a quick election: the first one after a start, and those after a leader's death. */
  quickElectionMsMax: 500,
  /** How many elections after a leader's death are quick. Later ones allow more time, for slow disks. */
  quickElectionCount: 3,
  /** The longest interval between heartbeats. It equals a chain's interval, for a fair comparison. */
  heartbeatMsMax: 100,
  /** The interval is shortened so that this many heartbeats fit into the silence timeout. */
  heartbeatsPerTimeout: 5,
  /** The server's timer is this much slower than the heartbeats, so that each firing sends a heartbeat. */
  timerSlackMs: 5,
  /**
   * After this long without reads, a leader stops asking for promises not to vote. If it has had no writes
   * either, it is idle.
   */
  idleAfterMs: 2_000,
  /**
   * The minimum election timeout under an idle leader, in heartbeat intervals. An idle leader sends only
   * every fourth heartbeat.
   */
  idleElectionHeartbeatsMin: 15,
  /** The minimum election timeout during bulk traffic, which can delay heartbeats. */
  bulkElectionMsMin: 5_000,
  /** A leader has bulk traffic while this many bytes are uncommitted. */
  bulkUncommittedBytesMin: 128 * 1024,
  /** A follower has bulk traffic while this many bytes arrive between two firings of the server's timer. */
  bulkBytesPerTickMin: 2 * 1024,
  /** The length of a lease between nearby members, and of the promises not to vote on which it rests. */
  leaseMs: 250,
  /** A lease is longer by this many round trips, because its holder gets it one round trip late. */
  leaseRoundTrips: 1.25,
  /** A promise for the leader's own lease is long enough if it lasts this many round trips. */
  promiseRoundTrips: 4,
} as const

/** Only a follower that has sent something within this time gets a snapshot, or the leadership. */
export const FOLLOWER_LIVENESS_WINDOW_MS = 1_000

/** Which members answer strong reads under a lease: none, the leader, or all (quorum leases). */
export type LeaseHolders = 'none' | 'leader' | 'quorum'

/**
 * The longest promise not to vote. After a start, a member does not vote for this long. It is enough for
 * round trips of about 500 ms. With quorum leases it must cover the leader's lease and a read lease.
 */
export const NO_VOTE_PROMISE_MS_MAX = { none: 0, leader: 1_000, quorum: 2_000 } as const
/**
 * A read that the leader has not confirmed within this time is refused, and the client asks another member.
 */
export const READ_CONFIRMATION_TIMEOUT_MS = 1_000
