/**
 * Redis or Valkey as a single server, or as a master whose writes are synced on every replica. The master
 * and its replicas run with or without TLS.
 */

import { randomBytes } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import {
  cachedExecutableOutput,
  type ExecutableVersion,
  isVersionAtLeast,
  missingOrOutdatedExecutableMessage,
  parseExecutableVersion,
} from './installed.ts'
import { releaseVersionAndYear } from './releases.ts'
import { sendTcpRequest } from './status-requests.ts'
import type { SystemUnderTestOptions } from './system.ts'
import {
  createThirdPartySystemUnderTest,
  type ThirdPartyMember,
  type ThirdPartyStoreDefinition,
} from './third-party-store.ts'

const VERSION_MIN: ExecutableVersion = [5, 0, 0]
/** The first version with WAITAOF. */
const WAITAOF_VERSION_MIN: ExecutableVersion = [7, 2, 0]
/** How long `prepare` waits until all replicas have synced a first write to their disks. */
const FIRST_SYNC_TIMEOUT_MS = 30_000
/** The socket waits longer than WAITAOF, so that the answer of WAITAOF still arrives. */
const FIRST_SYNC_SOCKET_TIMEOUT_MS = 35_000
const WAITAOF_ADVICE =
  'a Redis with WAITAOF (7.2 or later) is not installed: put redis-server 8 or valkey-server 9 on the PATH; conda-forge has both'

const DURABILITY = {
  durable: {
    flags: ['--appendonly yes', '--appendfsync always'],
    description: 'synced on the only server before it is acknowledged (appendfsync always)',
  },
  relaxed: {
    flags: ['--appendonly yes', '--appendfsync everysec'],
    description: 'not synced when it is acknowledged, but within about a second (appendfsync everysec)',
  },
  memory: { flags: ['--appendonly no'], description: 'never synced (appendonly no)' },
} as const

/** Returns the first installed server that has WAITAOF, or else any that is installed. */
function findInstalledServer() {
  const servers = ['redis-server', 'valkey-server'].flatMap((program) => {
    const output = cachedExecutableOutput(program, ['--version']) ?? ''
    const version = parseExecutableVersion(output)
    const product = output.startsWith('Valkey') ? 'Valkey' : 'Redis'
    return version === null
      ? []
      : [{ program, product, version, hasWaitAof: isVersionAtLeast(version, WAITAOF_VERSION_MIN) }]
  })
  const none = { program: 'redis-server', product: 'Redis', version: null, hasWaitAof: false }
  return servers.find(({ hasWaitAof }) => hasWaitAof) ?? servers[0] ?? none
}

const release = () => releaseVersionAndYear(findInstalledServer().product, findInstalledServer().version)

const settings = ({ durability }: SystemUnderTestOptions): string[] => [
  // Disable periodic snapshots. They do not make writes durable, and are not part of the comparison.
  // The trailing space becomes the empty argument that Redis needs for this.
  '--save ',
  ...DURABILITY[durability].flags,
  // Send a new replica its initial copy of the data without delay, directly over the socket.
  '--repl-diskless-sync yes',
  '--repl-diskless-sync-delay 0',
]

/** Returns the port without TLS, at which we ask for the status. A member with TLS has its TLS port first. */
const plainPort = (member?: ThirdPartyMember): number => member?.ports.at(-1) ?? 0

const COMMON_DEFINITION = {
  id: 'redis',
  lacks: ['scan'],
  portsPerMember: 1,
  readyMs: 30_000,
  command: (member, [master], options) => [
    findInstalledServer().program,
    '--port',
    String(plainPort(member)),
    '--bind',
    '127.0.0.1',
    '--dir',
    member.directory,
    ...settings(options).flatMap((setting) => setting.split(' ')),
    ...(member === master ? [] : ['--replicaof', '127.0.0.1', String(master?.ports[0])]),
  ],
  isReady: async (member) => /role:master|master_link_status:up/.test(await redisInfo(plainPort(member))),
  leads: async (member) => (await redisInfo(plainPort(member))).includes('role:master'),
} satisfies Partial<ThirdPartyStoreDefinition>

/** One server, however many replicas the other systems have. It is the baseline without replication. */
export const singleRedisSystemUnderTest = createThirdPartySystemUnderTest({
  ...COMMON_DEFINITION,
  memberCount: () => 1,
  refusal: ({ faults }) =>
    faults.some(({ type, replica }) => type === 'kill' || replica > 0)
      ? 'it has only one server, so its only possible fault is a slow n1'
      : null,
  findInstallProblem: async () =>
    missingOrOutdatedExecutableMessage('redis-server', findInstalledServer().version, VERSION_MIN),
  describe: (options) => ({
    ...release(),
    reads: 'linearizable, because there is only one copy',
    durability: DURABILITY[options.durability].description,
    flags: settings(options),
    client: 'RESP2, pipelined on one connection',
  }),
  target: ({ leader }) => ({ kind: 'redis', endpoint: leader, wait: 0 }),
})

/** The option `replicas` includes the master, so a write waits for `replicas - 1` others. */
const WAITAOF_DEFINITION = {
  ...COMMON_DEFINITION,
  refusal({ durability, replicas, faults }) {
    if (replicas < 2) return 'it needs at least two replicas; the protocol `redis` is a single server'
    if (durability !== 'durable') return 'WAITAOF waits for syncs, so its durability is always `durable`'
    if (faults.some(({ type }) => type === 'kill'))
      return 'it runs without Sentinel, and waits for all replicas, so no write succeeds after a kill'
    return null
  },
  findInstallProblem: async () => (findInstalledServer().hasWaitAof ? null : WAITAOF_ADVICE),
  /** Waits until every replica syncs. A replica begins to sync only some time after its link is up. */
  async prepare([master, ...replicas]) {
    const request = `SET ready 1\r\nDEL ready\r\nWAITAOF 1 ${replicas.length} ${FIRST_SYNC_TIMEOUT_MS}\r\nQUIT\r\n`
    const answer = await sendTcpRequest(plainPort(master), request, () => false, FIRST_SYNC_SOCKET_TIMEOUT_MS)
    // WAITAOF answers with two counts of those that have synced: 1 for the master, and then the replicas.
    if (!answer.includes(`:1\r\n:${replicas.length}\r\n`))
      throw new Error(`redis: the replicas do not sync: ${JSON.stringify(answer)}`)
  },
  describe: (options) => ({
    ...release(),
    reads:
      'linearizable, because only the master answers; a failover would end that, since a read can return a write that no replica has yet',
    durability: `synced on every replica before it counts (appendfsync always, WAITAOF 1 ${options.replicas - 1})`,
    flags: [...settings(options), 'no Sentinel and no cluster, so there is no failover'],
    client:
      'RESP2; the writes of one iteration share a connection and one WAITAOF, and reads have a connection of their own; ' +
      'a WAIT precedes each WAITAOF, because a pipelined WAITAOF alone takes up to a second (test/third-party/redis-waitaof-second.sh)',
  }),
  target: ({ leader }, { replicas }) => ({ kind: 'redis', endpoint: leader, wait: replicas - 1 }),
} satisfies ThirdPartyStoreDefinition

export const redisWaitAofSystemUnderTest = createThirdPartySystemUnderTest(WAITAOF_DEFINITION)

const TLS_SETTINGS = ['--tls-replication yes', '--tls-auth-clients no']

/** Clients and replicas use TLS, with the same kind of certificates as Catenary's nodes. */
export const redisWaitAofTlsSystemUnderTest = createThirdPartySystemUnderTest({
  ...WAITAOF_DEFINITION,
  portsPerMember: 2,
  async command(member, all, options) {
    // All members use the same files, and none starts before all commands are known.
    if (member === all[0]) await writeTlsFiles(options)
    return [
      ...WAITAOF_DEFINITION.command(member, all, options),
      ...TLS_SETTINGS.flatMap((setting) => setting.split(' ')),
      '--tls-port',
      String(member.ports[0]),
      '--tls-ca-cert-file',
      tlsFile(options, 'ca'),
      '--tls-cert-file',
      tlsFile(options, 'cert'),
      '--tls-key-file',
      tlsFile(options, 'key'),
    ]
  },
  describe(options) {
    const plain = WAITAOF_DEFINITION.describe(options)
    return { ...plain, flags: [...plain.flags, ...TLS_SETTINGS], client: `TLS; ${plain.client}` }
  },
  target: (addresses, options) => ({
    ...WAITAOF_DEFINITION.target(addresses, options),
    caFile: tlsFile(options, 'ca'),
  }),
})

const tlsFile = ({ directory }: SystemUnderTestOptions, part: 'ca' | 'cert' | 'key'): string =>
  join(directory, `${part}.pem`)

async function writeTlsFiles(options: SystemUnderTestOptions): Promise<void> {
  const { ClusterCa } = await import('../../../runtime/security/cluster-ca.ts')
  const issued = new ClusterCa({ caSeed: randomBytes(32), tls: null }).issue('127.0.0.1')
  for (const part of ['ca', 'cert', 'key'] as const)
    await writeFile(tlsFile(options, part), issued[part] ?? '', { mode: 0o600 })
}

/** @throws if the server is still loading its data. */
async function redisInfo(port: number): Promise<string> {
  const answer = await sendTcpRequest(port, 'INFO replication\r\nQUIT\r\n', (received) =>
    received.endsWith('+OK\r\n'),
  )
  if (!answer.startsWith('$')) throw new Error(answer.trim() || 'no answer')
  return answer
}
