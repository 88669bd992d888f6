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
  /**
   * The rates on this link. `entriesPerSecond` counts the entries that the successor received.
   * `acksPerSecond` counts the entries that were acknowledged to the predecessor as committed. Null if a
   * server did not answer the poll.
   */
  readonly entriesPerSecond: number | null
  readonly acksPerSecond: number | null
  /** The time from sending an entry until it is known to have arrived. */
  readonly hopMs: number | null
  /** The number of entries that the successor has not confirmed. */
  readonly lag: number | null
}

/** @param before - an earlier snapshot of the same cluster, or null if there is none yet. */
export function computeLinkTraffic(
  before: LiveClusterSnapshot | null,
  now: LiveClusterSnapshot,
  chain: LiveChainConfig,
): readonly LinkTraffic[] {
  const names = chain.members.map(({ server }) => server)
  return names.slice(1).map((to, i) => {
    const from = names[i] ?? to
    const successor = findLiveReplica(now, from, chain)?.successor ?? null
    const isLinked = successor !== null && successor.server === to
    return {
      from,
      to,
      entriesPerSecond: replicaCounterRatePerSecond(before, now, { server: to, chain }, ({ last }) => last),
      acksPerSecond: replicaCounterRatePerSecond(
        before,
        now,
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
  now: LiveClusterSnapshot,
  { server, chain }: { readonly server: string; readonly chain: LiveChainConfig },
  readCounter: (replica: LiveReplicaStatus) => number,
): number | null {
  if (before === null || now.atMs <= before.atMs) return null
  const serverBefore = serverOf(before, server)
  const serverNow = serverOf(now, server)
  const replicaBefore = findLiveReplica(before, server, chain)
  const replicaNow = findLiveReplica(now, server, chain)
  if (replicaBefore === null || replicaNow === null || serverBefore?.incarnation !== serverNow?.incarnation)
    return null
  const increase = readCounter(replicaNow) - readCounter(replicaBefore)
  return increase < 0 ? null : (increase * 1000) / (now.atMs - before.atMs)
}

const serverOf = ({ servers }: LiveClusterSnapshot, name: string): LiveServerStatus | null =>
  servers.find((server) => server.name === name) ?? null

export const findLiveReplica = (
  snapshot: LiveClusterSnapshot,
  server: string,
  { chain }: LiveChainConfig,
): LiveReplicaStatus | null =>
  serverOf(snapshot, server)?.replicas.find((replica) => replica.chain === chain) ?? null
