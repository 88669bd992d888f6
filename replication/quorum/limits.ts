import { DEFAULT_RAFT_LIMITS, type RaftLimits } from '../../coordinator/raft/limits.ts'
import { QUORUM_TICK_MS } from '../../protocol/replication.ts'

/**
 * Clock rates of two machines are assumed to differ by less than this, as for the chain's leases
 * (ARCHITECTURE §5).
 */
export const DRIFT_BOUND = 0.1

const MiB = 1024 * 1024

/**
 * A follower's election timeout is 1.5 to 2.5 s. A quorum uses no other evidence of a death, so it notices
 * one later than a chain does. The heartbeat interval is the same as the chain's: 100 ms.
 */
export const QUORUM_RAFT_LIMITS: RaftLimits = {
  ...DEFAULT_RAFT_LIMITS,
  electionTicksMin: 60,
  electionTicksMax: 100,
  heartbeatTicks: 4,
  // A transaction may contain 8 MiB of values, and a thousand keys of 4 KiB.
  commandBytesMax: 16 * MiB,
  uncommittedEntriesMax: 65_536,
  uncommittedBytesMax: 256 * MiB,
  retainedEntriesMax: 65_536,
  snapshotRetryTicks: 40,
  readTicksMax: 80,
}

/**
 * How long a member refuses to vote after a message from the leader. It equals the shortest real duration of
 * an election timeout. That duration is one tick less than `electionTicksMin`, because the first tick may
 * come right after the message.
 */
export const ELECTION_MIN_MS = (QUORUM_RAFT_LIMITS.electionTicksMin - 1) * QUORUM_TICK_MS
/**
 * A read that the leader has not confirmed within this time is refused, and the client asks another member.
 */
export const READ_GIVE_UP_MS = 1_000
