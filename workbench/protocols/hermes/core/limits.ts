/** The limits that only Hermes has. For a fair comparison, all others are the chain's (chain/limits.ts). */

/** A tag has five bits for a member's position, and a round keeps its ACKs in a 32-bit mask. */
export const MEMBERS_MAX = 32

/** At most this many read-modify-writes of one key share a round. */
export const RMWS_PER_ROUND_MAX = 32

/**
 * The amount that a plain write adds to the counter of its key. A round of read-modify-writes always adds
 * less, so that a write which races with it wins (Hermes §3.6). Departs: the paper adds 2 and 1, because it
 * has one operation in a round.
 */
export const TAG_COUNTER_STEP_PER_WRITE = 2 * RMWS_PER_ROUND_MAX

/**
 * A key whose counter has come this far takes no more writes. A version must stay below 2^53, and its low 16
 * bits break ties, which leaves 37 bits. The margin of 2^24 is for writes that were accepted and still wait.
 */
export const TAG_COUNTER_MAX = 2 ** 37 - 2 ** 24

/** The bytes that a request or a round costs in memory and in a message, in addition to its key and value. */
export const REQUEST_OVERHEAD_BYTES = 200
