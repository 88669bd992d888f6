import type { ServerStatus } from '../../client/index.ts'
import { listClusterAlarms } from './cluster-alarms.ts'
import { newestChainStatusNotes, type ReportedChain, replicaLagInEntries } from './cluster-status.ts'

/**
 * Builds the output of `catenary status --json`. Scripts read its keys, so these must not be renamed:
 * - `wanted` is the number of members that a chain should have.
 * - `lag` is the number of log entries by which a replica is behind.
 * - `answers` says whether a server has answered the request for its status.
 */
export function clusterStatusToJson(
  chains: readonly ReportedChain[],
  servers: readonly ServerStatus[],
): object {
  return {
    chains: chains.map((reportedChain) => {
      const { chain, epoch, wanted, members, joining, rows } = reportedChain
      const replicas = rows.map(({ server, replica }) => ({
        server,
        lag: replicaLagInEntries(reportedChain, replica),
        ...replica,
      }))
      return { chain, epoch, wanted, members, joining, replicas }
    }),
    notes: newestChainStatusNotes(servers),
    alarms: listClusterAlarms(chains, servers),
    servers: servers.map(({ server, status, error }) => ({
      server,
      answers: error === null,
      error: error?.message ?? null,
      status,
    })),
  }
}
