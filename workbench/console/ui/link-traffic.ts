/**
 * Estimates the traffic on the links of a real chain. Single messages are not visible, so it compares the
 * counters of two snapshots. The functions are pure.
 */
import type {
  LiveChainConfig,
  LiveClusterSnapshot,
  LiveReplicaStatus,
  LiveServerStatus,
} from '../snapshot.ts'

export interface LinkTraffic {
  readonly from: string
  readonly to: string
  /** The rate at which the successor receives entries, or null if it is unknown. */
  readonly entriesPerSecond: number | null
  /** The rate at which the predecessor learns that entries are committed, or null if it is unknown. */
  readonly acksPerSecond: number | null
  /** The time from sending an entry until it is known to have arrived. */
  readonly hopMs: number | null
  /** The number of entries that the successor has not confirmed. */
  readonly lag: number | null
}

/** @param before - an earlier snapshot of the same cluster, or null if there is none yet. */
export function computeLinkTraffic(
  before: LiveClusterSnapshot | null,
  after: LiveClusterSnapshot,
  chain: LiveChainConfig,
): readonly LinkTraffic[] {
  const names = chain.members.map(({ server }) => server)
  return names.slice(1).map((to, i) => {
    const from = names[i] ?? to
    const successor = findLiveReplica(after, from, chain)?.successor ?? null
    const isLinked = successor !== null && successor.server === to
    return {
      from,
      to,
      entriesPerSecond: replicaCounterRatePerSecond(before, after, { server: to, chain }, ({ last }) => last),
      acksPerSecond: replicaCounterRatePerSecond(
        before,
        after,
        { server: from, chain },
        ({ commit }) => commit,
      ),
      hopMs: isLinked ? successor.hopMs : null,
      lag: isLinked ? successor.lag : null,
    }
  })
}

/**
 * Returns the increase per second of a replica's counter. Returns null if the server restarted in between, or
 * a snapshot lacks the counter.
 */
export function replicaCounterRatePerSecond(
  before: LiveClusterSnapshot | null,
  after: LiveClusterSnapshot,
  { server, chain }: { readonly server: string; readonly chain: LiveChainConfig },
  readCounter: (replica: LiveReplicaStatus) => number,
): number | null {
  if (before === null || after.atMs <= before.atMs) return null
  const serverBefore = findServer(before, server)
  const serverAfter = findServer(after, server)
  const replicaBefore = findLiveReplica(before, server, chain)
  const replicaAfter = findLiveReplica(after, server, chain)
  const hasRestarted = serverBefore?.incarnation !== serverAfter?.incarnation
  if (replicaBefore === null || replicaAfter === null || hasRestarted) return null
  const increase = readCounter(replicaAfter) - readCounter(replicaBefore)
  return increase < 0 ? null : (increase * 1000) / (after.atMs - before.atMs)
}

const findServer = ({ servers }: LiveClusterSnapshot, name: string): LiveServerStatus | null =>
  servers.find((server) => server.name === name) ?? null

export const findLiveReplica = (
  snapshot: LiveClusterSnapshot,
  server: string,
  { chain }: LiveChainConfig,
): LiveReplicaStatus | null =>
  findServer(snapshot, server)?.replicas.find((replica) => replica.chain === chain) ?? null
