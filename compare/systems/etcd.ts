/**
 * etcd with three Raft members. Linearizable reads use ReadIndex; serializable reads use a member's local
 * state.
 */
import type { SystemOptions } from '../system.ts'
import { missingUnless, outputOf, type Version, versionOf, versionText } from './installed.ts'
import { askJson } from './peer-process.ts'
import { type PeerMember, peerSystem } from './peer-system.ts'

/** The first version with the JSON API under /v3, which we use to find the leader. */
const OLDEST: Version = [3, 4, 0]
/** etcd keeps every revision, so a long comparison would exceed the default storage quota of 2 GiB. */
const QUOTA_BYTES = 8 * 1024 ** 3

const version = () => versionOf('etcd', ['--version'])

/** Since version 3.5, etcd can run without fsync. It cannot sync periodically: it syncs always or never. */
const canSkipFsync = () => outputOf('etcd', ['--help'])?.includes('--unsafe-no-fsync') === true

const clientUrl = ({ ports }: PeerMember) => `http://127.0.0.1:${ports[0]}`
const peerUrl = ({ ports }: PeerMember) => `http://127.0.0.1:${ports[1]}`

const settings = ({ durability }: SystemOptions): string[] => [
  `--quota-backend-bytes=${QUOTA_BYTES}`,
  '--logger=zap',
  '--log-outputs=stderr',
  '--log-level=error',
  ...(durability === 'memory' ? ['--unsafe-no-fsync'] : []),
]

export const etcd = peerSystem({
  id: 'etcd',
  title: 'etcd',
  effort: { ways: 2, startMs: 2000 },
  supports: ({ durability, replicas }) =>
    replicas % 2 === 1 && (durability === 'durable' || (durability === 'memory' && canSkipFsync())),
  missing: async () => missingUnless('etcd', version(), OLDEST),
  portsEach: 2,
  readyMs: 30_000,
  command: (member, all, options) => [
    'etcd',
    `--name=${member.name}`,
    `--data-dir=${member.directory}/data`,
    `--listen-client-urls=${clientUrl(member)}`,
    `--advertise-client-urls=${clientUrl(member)}`,
    `--listen-peer-urls=${peerUrl(member)}`,
    `--initial-advertise-peer-urls=${peerUrl(member)}`,
    `--initial-cluster=${all.map((one) => `${one.name}=${peerUrl(one)}`).join(',')}`,
    '--initial-cluster-state=new',
    ...settings(options),
  ],
  /** A member is ready when it knows a leader. */
  async isReady(member) {
    const answer = await askJson(`${clientUrl(member)}/health`)
    return (answer as { health?: unknown } | null)?.health === 'true'
  },
  async partOf(member) {
    const answer = await askJson(`${clientUrl(member)}/v3/maintenance/status`, {})
    const { header, leader = '0' } = answer as { header?: { member_id?: string }; leader?: string }
    return leader === '0' ? 'unknown' : header?.member_id === leader ? 'leader' : 'follower'
  },
  describe: (options) => ({
    version: versionText(version()),
    durability:
      options.durability === 'memory'
        ? 'none (--unsafe-no-fsync)'
        : 'fsync of the log of a majority before a write is acknowledged (the default)',
    flags: [...settings(options), 'everything else as by default (heartbeat 100 ms, election 1000 ms)'],
    client:
      'gRPC by hand over one plain HTTP/2 connection per member, constant headers, no promise per operation, one write per iteration; ' +
      'reads and writes round robin over the members, as etcd’s own benchmark does; the CPU share of the load process is recorded with every run',
  }),
  variants: (endpoints) => [
    {
      name: 'linearizable (ReadIndex)',
      level: 'linearizable',
      target: { kind: 'etcd', endpoints, reads: 'linearizable' },
    },
    { name: 'serializable', level: 'stale', target: { kind: 'etcd', endpoints, reads: 'serializable' } },
  ],
})
