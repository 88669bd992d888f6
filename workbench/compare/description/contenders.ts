/**
 * The names that an experiment can use in `protocols`. A contender is one line in a chart: a protocol or a
 * third-party store, and the way in which clients read from it.
 */
import {
  isLinearizable,
  type MembersServingStrongReads,
  REPLICATION_PROTOCOL_NAMES,
  REPLICATION_PROTOCOLS,
  type ReplicationProtocolName,
} from '../../../protocol/replication.ts'

export type Contender = CatenaryContender | ThirdPartyContender

interface ContenderBase {
  readonly name: string
  /** The name in charts and tables. */
  readonly title: string
  readonly isLinearizable: boolean
}

/** A protocol on Catenary's servers. */
export interface CatenaryContender extends ContenderBase {
  readonly kind: 'catenary'
  readonly replication: ReplicationProtocolName
  /** Where clients send reads. `head` also means the leader. With `any`, the experiment's `route` chooses. */
  readonly readsAt: MembersServingStrongReads
  readonly consistency: 'strong' | 'eventual'
  /** Whether the leader or primary sends each written value to all other replicas itself. */
  readonly leaderSendsAllCopies: boolean
  /** Whether clients never read at the leader, even if its link has room for that. */
  readonly sparesLeader?: true
  /**
   * If this is set, Catenary runs with all its defaults, as in production, and clients reach it in this way.
   * Otherwise it runs without the optimizations that other protocols lack, so that the comparison is fair.
   */
  readonly deployed?: 'tcp' | 'nats' | 'redis'
}

/** A third-party store. Its `kind` is `peer`, because saved results files have that word. */
export interface ThirdPartyContender extends ContenderBase {
  readonly kind: 'peer'
}

const TITLES: Readonly<Record<ReplicationProtocolName, string>> = {
  craq: 'CRAQ',
  chain: 'Chain, tail reads',
  raft: 'Raft, ReadIndex',
  'raft-lease': 'Raft, leader reads',
  'raft-quorum-leases': 'Raft, quorum leases',
  'primary-backup': 'Primary/backup',
  'primary-backup-local': 'Primary/backup, local reads',
  hermes: 'Hermes',
  abd: 'ABD',
  'abd-no-write-back': 'ABD without write-back',
}

const PROTOCOLS_WITH_BROADCASTING_LEADER: readonly ReplicationProtocolName[] = [
  'raft',
  'raft-lease',
  'raft-quorum-leases',
  'primary-backup',
  'primary-backup-local',
]

function catenaryContender(
  replication: ReplicationProtocolName,
  overrides: Partial<CatenaryContender> = {},
): CatenaryContender {
  // Raft's followers can serve reads too. That variant is a contender of its own, `raft-followers`.
  const readsAtLeader = replication === 'raft' || replication === 'raft-lease'
  return {
    kind: 'catenary',
    name: replication,
    title: TITLES[replication],
    isLinearizable: isLinearizable(replication),
    replication,
    readsAt: readsAtLeader ? 'head' : REPLICATION_PROTOCOLS[replication].readers,
    consistency: 'strong',
    leaderSendsAllCopies: PROTOCOLS_WITH_BROADCASTING_LEADER.includes(replication),
    ...overrides,
  }
}

const thirdParty = (name: string, title: string, reads: 'linearizable' | 'stale'): ThirdPartyContender => ({
  kind: 'peer',
  name,
  title,
  isLinearizable: reads === 'linearizable',
})

export const CONTENDERS: readonly Contender[] = [
  ...REPLICATION_PROTOCOL_NAMES.map((replication) => catenaryContender(replication)),
  catenaryContender('raft-lease', { name: 'raft-followers', title: 'Raft, follower reads', readsAt: 'any' }),
  catenaryContender('raft-lease', {
    name: 'raft-followers-only',
    title: 'Raft, only followers read',
    readsAt: 'any',
    sparesLeader: true,
  }),
  catenaryContender('primary-backup-local', {
    name: 'primary-backup-spared',
    title: 'Primary/backup, only backups read',
    sparesLeader: true,
  }),
  catenaryContender('craq', {
    name: 'craq-eventual',
    title: 'CRAQ, eventual reads',
    isLinearizable: false,
    consistency: 'eventual',
  }),
  catenaryContender('craq', { name: 'catenary', title: 'Catenary', deployed: 'tcp' }),
  catenaryContender('craq', { name: 'catenary-nats', title: 'Catenary over NATS', deployed: 'nats' }),
  catenaryContender('craq', { name: 'catenary-redis', title: 'Catenary, Redis port', deployed: 'redis' }),
  thirdParty('etcd', 'etcd', 'linearizable'),
  thirdParty('etcd-serializable', 'etcd, serializable reads', 'stale'),
  thirdParty('zookeeper', 'ZooKeeper', 'stale'),
  // Even a read after a `sync` can be stale, because a deposed leader can still answer the `sync`.
  thirdParty('zookeeper-sync', 'ZooKeeper, sync and read', 'stale'),
  thirdParty('jetstream', 'JetStream', 'stale'),
  thirdParty('redis', 'Redis, one server', 'linearizable'),
  // These two are linearizable, because all reads go to the master, and there is no failover.
  thirdParty('redis-waitaof', 'Redis, WAITAOF', 'linearizable'),
  thirdParty('redis-waitaof-tls', 'Redis, WAITAOF, TLS', 'linearizable'),
]
