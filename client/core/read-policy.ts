export const READ_POLICIES = ['spread', 'nearest', 'head', 'tail', 'no-tail'] as const

/**
 * Which replica a read goes to.
 * - `spread`: each replica in turn. A busy client stays with one replica for 20 ms before it moves to the
 *   next one, so that its reads travel in batches.
 * - `nearest`: the replica that answers fastest, preferably in the client's zone.
 * - `head`: the replica that accepts writes. With a quorum protocol, that is the leader. A follower may have
 *   to ask the leader before it answers.
 * - `tail`: only the tail, as in plain chain replication.
 * - `no-tail`: all but the tail, which then only answers version queries and commits writes (CRAQ §2.3).
 *
 * If the client knows its site, `spread` and `nearest` prefer the replicas in that site. If a key is written
 * so often that the tail answers its reads sooner, both policies read that key at the tail, unless the client
 * has a cache.
 *
 * If the cluster's protocol lets only the head or only the tail answer strong reads, all reads go to that
 * replica.
 */
export type ReadPolicy = (typeof READ_POLICIES)[number]
