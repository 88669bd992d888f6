import { DEFAULT_RAFT_LIMITS, type RaftLimits } from '../../../coordinator/raft/limits.ts'
import { BATCH_PART_BYTES } from '../../../protocol/message-bytes.ts'

/**
 * Clock rates of two machines are assumed to differ by less than this, as for the chain's leases
 * (docs/internals/leases.md).
 */
export const CLOCK_DRIFT_BOUND = 0.1

const MiB = 1024 * 1024

/** The length of a tick of the Raft core. The server's timer usually passes several at once. */
export const RAFT_TICK_MS = 25

/** The timeouts and the heartbeat are not here, because `RaftTimeouts` sets them. */
export const QUORUM_RAFT_LIMITS: RaftLimits = {
  ...DEFAULT_RAFT_LIMITS,
  // A transaction may contain 8 MiB of values, and a thousand keys of 4 KiB.
  commandBytesMax: 16 * MiB,
  batchBytesMax: BATCH_PART_BYTES,
  uncommittedEntriesMax: 65_536,
  uncommittedBytesMax: 256 * MiB,
  // This is so high that the limit on bytes applies first even to small values, as in a chain.
  retainedEntriesMax: 524_288,
  snapshotRetryTicks: 40,
  readTicksMax: 80,
}

export const RAFT_TIMING_PARAMETERS = {
  /** A shorter silence timeout is raised to this value, which is four ticks. */
  silenceMsMin: 100,
  /** An election timeout is drawn between the silence timeout and this multiple of it (Raft §5.2). */
  electionSpread: 1.5,
  firstElectionMsMax: 500,
  /** How many elections after a leader's death have the short timeout. Slow disks may need a longer one. */
  quickTerms: 3,
  /** The heartbeat is that of a chain, unless the silence timeout is too short for it. */
  heartbeatMsMax: 100,
  heartbeatsPerTimeout: 5,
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
  idleHeartbeats: 15,
  /** The least election timeout while bulk data is on its way. */
  saturatedMs: 5_000,
  /** A leader is sending bulk data while this many bytes are uncommitted. */
  bulkBytes: 128 * 1024,
  /** A follower is receiving bulk data while this many bytes arrive in one tick. */
  bulkBytesPerTick: 2 * 1024,
  /** The usual length of a promise, and its minimum in round trips. A chain's lease has the same. */
  promiseMs: 250,
  promiseRoundTrips: 4,
} as const

/** Only a follower that has sent something within this time gets a snapshot, or the leadership. */
export const FOLLOWER_LIVENESS_WINDOW_MS = 1_000

/** The longest promise not to vote. A member that starts keeps one of this length. */
export const NO_VOTE_PROMISE_MS_MAX = 1_000
/**
 * A read that the leader has not confirmed within this time is refused, and the client asks another member.
 */
export const READ_CONFIRMATION_TIMEOUT_MS = 1_000
