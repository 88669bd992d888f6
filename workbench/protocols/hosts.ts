/** Maps each protocol listed in protocol/replication.ts to its implementation. */

import type { Rng } from '../../coordinator/raft/events.ts'
import { REPLICATION_PROTOCOLS, type ReplicationProtocolName } from '../../protocol/replication.ts'
import { ChainHost } from '../../server/data/chain-host/host.ts'
import type { ReplicaHostOptions, ReplicationProtocol } from '../../server/data/hosting/host-options.ts'
import type { ReplicaHost } from '../../server/data/hosting/replica-host.ts'
import { AbdHost } from './abd/host.ts'
import { HermesHost } from './hermes/host.ts'
import { PrimaryBackupHost } from './primary-backup/host.ts'
import type { LeaseHolders } from './quorum/limits.ts'
import { QuorumHost } from './quorum/quorum-host.ts'

/** Returns an `Rng` for one purpose. The simulator derives it from its seed and the label. */
type RngFor = (label: string) => Rng

const quorumHost = (leases: LeaseHolders) => (options: ReplicaHostOptions, rngFor: RngFor) =>
  new QuorumHost({ ...options, leases, rng: rngFor(`quorum ${options.chain}`) })

const HOSTS: Record<ReplicationProtocolName, (options: ReplicaHostOptions, rngFor: RngFor) => ReplicaHost> = {
  craq: (options) => new ChainHost(options),
  chain: (options) => new ChainHost({ ...options, tailReadsOnly: true }),
  raft: quorumHost('none'),
  'raft-lease': quorumHost('leader'),
  'raft-quorum-leases': quorumHost('quorum'),
  'primary-backup': (options) => new PrimaryBackupHost(options),
  'primary-backup-local': (options) => new PrimaryBackupHost({ ...options, localReads: true }),
  abd: (options) => new AbdHost({ ...options, writesBack: true }),
  'abd-no-write-back': (options) => new AbdHost({ ...options, writesBack: false }),
  hermes: (options) => new HermesHost(options),
}

export const replicationProtocolByName = (
  name: ReplicationProtocolName,
  rngFor: RngFor,
): ReplicationProtocol => ({
  ...REPLICATION_PROTOCOLS[name],
  makeHost: (options) => HOSTS[name](options, rngFor),
})
