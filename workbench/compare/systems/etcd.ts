/** etcd as a system to compare. Linearizable reads use ReadIndex; serializable reads use local state. */

import {
  cachedExecutableOutput,
  type ExecutableVersion,
  missingOrOutdatedExecutableMessage,
  readInstalledExecutableVersion,
} from './installed.ts'
import { releaseVersionAndYear } from './releases.ts'
import { fetchJson } from './status-requests.ts'
import type { SystemUnderTest, SystemUnderTestOptions } from './system.ts'
import {
  createThirdPartySystemUnderTest,
  type ThirdPartyMember,
  type ThirdPartyStoreDefinition,
} from './third-party-store.ts'

const READS = {
  linearizable: 'linearizable: the member asks the leader, which asks a majority (ReadIndex)',
  serializable: 'not linearizable: a member answers from its own copy',
} as const

/** The first version with the JSON API under /v3, which we use to find the leader. */
const VERSION_MIN: ExecutableVersion = [3, 4, 0]
/** etcd keeps every revision, so a long comparison would exceed the default storage quota of 2 GiB. */
const QUOTA_BYTES = 8 * 1024 ** 3

const version = () => readInstalledExecutableVersion('etcd', ['--version'])

/** Recent versions can run without fsync. etcd cannot sync periodically: it syncs always or never. */
const canSkipFsync = () => cachedExecutableOutput('etcd', ['--help'])?.includes('--unsafe-no-fsync') === true

const clientUrl = ({ ports }: ThirdPartyMember) => `http://127.0.0.1:${ports[0]}`
const peerUrl = ({ ports }: ThirdPartyMember) => `http://127.0.0.1:${ports[1]}`

const commonFlags = ({ durability }: SystemUnderTestOptions): string[] => [
  `--quota-backend-bytes=${QUOTA_BYTES}`,
  '--logger=zap',
  '--log-outputs=stderr',
  '--log-level=error',
  ...(durability === 'memory' ? ['--unsafe-no-fsync'] : []),
]

const COMMON_DEFINITION = {
  id: 'etcd',
  refusal({ durability }) {
    if (durability === 'relaxed') return 'it cannot sync periodically; use the durability durable or memory'
    return durability === 'memory' && !canSkipFsync() ? 'this version always syncs' : null
  },
  findInstallProblem: async () => missingOrOutdatedExecutableMessage('etcd', version(), VERSION_MIN),
  portsPerMember: 2,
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
    ...commonFlags(options),
  ],
  /** A member is ready when it knows a leader. */
  async isReady(member) {
    const answer = await fetchJson(`${clientUrl(member)}/health`)
    return (answer as { health?: unknown } | null)?.health === 'true'
  },
  async leads(member) {
    const answer = await fetchJson(`${clientUrl(member)}/v3/maintenance/status`, {})
    // etcd omits `leader` while there is none. No member has the id 0.
    const { header, leader = '0' } = answer as { header?: { member_id?: string }; leader?: string }
    return header?.member_id === leader
  },
} satisfies Partial<ThirdPartyStoreDefinition>

export const createEtcdSystemUnderTest = (reads: keyof typeof READS): SystemUnderTest =>
  createThirdPartySystemUnderTest({
    ...COMMON_DEFINITION,
    describe: (options) => ({
      ...releaseVersionAndYear('etcd', version()),
      reads: READS[reads],
      durability:
        options.durability === 'memory'
          ? 'never synced (--unsafe-no-fsync)'
          : 'synced on a majority before it is acknowledged (the default)',
      flags: [...commonFlags(options), 'everything else as by default (heartbeat 100 ms, election 1000 ms)'],
      client:
        'gRPC over one plain HTTP/2 connection to each member; reads and writes go to the members in turn, as in etcd’s own benchmark',
    }),
    target: ({ near }) => ({ kind: 'etcd', endpoints: near, reads }),
  })
