/**
 * All limits of the Raft core. The runtime chooses the length of a tick, 10 to 100 ms. Sizes count the bytes
 * of commands, without framing.
 */
export interface RaftLimits {
  /**
   * The election timeout: a random number of ticks in [min, max]. A follower that receives nothing from a
   * leader for that long starts an election (Raft §5.2).
   */
  readonly electionTicksMin: number
  readonly electionTicksMax: number
  /** The leader sends something to each follower at least this often. */
  readonly heartbeatTicks: number
  /**
   * Size of the largest command that may be proposed. It must allow for a client's largest packet plus the
   * client's authenticated identities, which are stored with it.
   */
  readonly commandBytesMax: number
  /** Maximum size of one AppendEntries message. An entry that is larger than the limit is sent alone. */
  readonly batchEntriesMax: number
  readonly batchBytesMax: number
  /** Limit on the unacknowledged entries sent to one follower. A single large entry may exceed it. */
  readonly inflightEntriesMax: number
  readonly inflightBytesMax: number
  /**
   * Limit on the uncommitted entries in the leader's log. Beyond it, proposals are rejected as `overloaded`.
   */
  readonly uncommittedEntriesMax: number
  readonly uncommittedBytesMax: number
  /**
   * Limit on the entries that stay in memory although the snapshot covers them. With them, a follower that
   * lags a little can catch up without a snapshot.
   */
  readonly retainedEntriesMax: number
  readonly retainedBytesMax: number
  readonly snapshotChunkBytesMax: number
  /**
   * If a follower does not answer a snapshot chunk within this many ticks, but answers a later heartbeat,
   * the leader reads and sends the chunk again.
   */
  readonly snapshotRetryTicks: number
  /** Limit on the reads that wait for an answer, on the leader and on each follower. */
  readonly pendingReadsMax: number
  /** Limit on the read rounds that a member has in flight (see read-index.ts). */
  readonly readRoundsInFlightMax: number
  /** A follower refuses a read that waits this many ticks for the leader, or for its log to catch up. */
  readonly readTicksMax: number
}

const KiB = 1024
const MiB = 1024 * KiB

export const DEFAULT_RAFT_LIMITS: RaftLimits = {
  electionTicksMin: 10,
  electionTicksMax: 20,
  heartbeatTicks: 2,
  commandBytesMax: 17 * MiB,
  batchEntriesMax: 1024,
  batchBytesMax: MiB,
  inflightEntriesMax: 8192,
  inflightBytesMax: 8 * MiB,
  uncommittedEntriesMax: 16384,
  uncommittedBytesMax: 64 * MiB,
  retainedEntriesMax: 4096,
  retainedBytesMax: 16 * MiB,
  snapshotChunkBytesMax: 256 * KiB,
  snapshotRetryTicks: 20,
  pendingReadsMax: 65536,
  readRoundsInFlightMax: 1,
  readTicksMax: 40,
}

/**
 * Checks limits against each other.
 * @throws {RangeError} naming the rule that does not hold.
 */
export function checkRaftLimits(limits: RaftLimits): void {
  for (const [name, value] of Object.entries(limits)) {
    const minimum = name.startsWith('retained') ? 0 : 1 // a log may retain nothing behind its snapshot
    if (!Number.isSafeInteger(value) || value < minimum)
      throw new RangeError(`${name}: ${value} is not a whole number >= ${minimum}`)
  }
  const rules: readonly (readonly [holds: boolean, rule: string])[] = [
    // One lost heartbeat must not look like a dead leader.
    [limits.electionTicksMin > 2 * limits.heartbeatTicks, 'electionTicksMin > 2 * heartbeatTicks'],
    // Without random timeouts, candidates could split the vote again and again (Raft §5.2).
    [limits.electionTicksMax > limits.electionTicksMin, 'electionTicksMax > electionTicksMin'],
    [limits.inflightEntriesMax >= limits.batchEntriesMax, 'inflightEntriesMax >= batchEntriesMax'],
    [limits.inflightBytesMax >= limits.batchBytesMax, 'inflightBytesMax >= batchBytesMax'],
    [limits.uncommittedEntriesMax >= limits.batchEntriesMax, 'uncommittedEntriesMax >= batchEntriesMax'],
    [limits.uncommittedBytesMax >= limits.commandBytesMax, 'uncommittedBytesMax >= commandBytesMax'],
    [limits.readTicksMax > limits.heartbeatTicks, 'readTicksMax > heartbeatTicks'],
  ]
  for (const [holds, rule] of rules) if (!holds) throw new RangeError(`raft limits: ${rule} does not hold`)
}
