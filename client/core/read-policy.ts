export const READ_POLICIES = ['spread', 'nearest', 'head', 'tail', 'no-tail'] as const

/**
 * Which replica a read goes to.
 * - `spread`: round-robin. While many requests are in flight, or reads follow each other within a
 *   millisecond, each replica is used for 20 ms.
 * - `nearest`: the replica that answers fastest, preferably in the client's zone.
 * - `head`: the replica that accepts writes. With a quorum protocol, this saves a follower's request to the
 *   leader.
 * - `tail`: only the tail, as in plain chain replication.
 * - `no-tail`: all but the tail, which then only answers version queries and commits writes (CRAQ §2.3).
 *
 * If the client knows its site, `spread` and `nearest` choose among the replicas in that site. Both read a
 * key at the tail while it is written so often that the tail answers sooner, unless the client has a cache.
 */
export type ReadPolicy = (typeof READ_POLICIES)[number]
