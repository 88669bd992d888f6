/** Loads another replication protocol than the chain's, only in servers that need it. */
import type { Replication } from '../protocol/cluster.ts'
import { unreachable } from '../protocol/invariants.ts'
import type { MakeHost } from '../server/hosting/replica-host.ts'

/** @returns null if the data server needs no other protocol. */
export async function makeHosts(replication: Replication): Promise<MakeHost | null> {
  switch (replication) {
    case 'craq':
    case 'chain':
      return null
    case 'raft':
    case 'raft-lease': {
      const { makeQuorumHosts } = await import('./quorum/make-quorum-hosts.ts')
      const rng = () => ({ next: () => Math.random() })
      return makeQuorumHosts({ lease: replication === 'raft-lease', rng })
    }
    case 'primary-backup': {
      const { PrimaryBackupHost } = await import('./primary-backup/host.ts')
      return (options) => new PrimaryBackupHost(options)
    }
    default:
      return unreachable(replication)
  }
}
