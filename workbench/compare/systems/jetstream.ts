/**
 * NATS JetStream as a system to compare. Its key-value bucket has a replica on each server. Writes use Raft,
 * and any replica answers reads (direct gets).
 */
import { writeFile } from 'node:fs/promises'
import { connect, DiscardPolicy, RetentionPolicy, StorageType } from 'nats'
import { retryUntilResult } from '../retry.ts'
import {
  type ExecutableVersion,
  formatExecutableVersion,
  isVersionAtLeast,
  missingOrOutdatedExecutableMessage,
  readInstalledExecutableVersion,
} from './installed.ts'
import { releaseVersionAndYear } from './releases.ts'
import { fetchJson } from './status-requests.ts'
import type { SystemUnderTestOptions } from './system.ts'
import { createThirdPartySystemUnderTest, type ThirdPartyMember } from './third-party-store.ts'

const BUCKET = 'bench'
const READY_MS = 30_000
const CONNECT_TIMEOUT_MS = 5000
/** The first version with direct gets. */
const VERSION_MIN: ExecutableVersion = [2, 9, 0]
/** The first version in which `sync_interval` can be set, including to `always`. */
const SYNC_ALWAYS_VERSION_MIN: ExecutableVersion = [2, 10, 0]
/**
 * If several updates of a key expect the same revision, only one may succeed. This is the oldest version in
 * which we have seen that this holds.
 */
const ONE_UPDATE_WINS_VERSION_MIN: ExecutableVersion = [2, 10, 27]
const REPLICAS_MAX = 5
const PORT_INDEX = { client: 0, cluster: 1, http: 2 }

const DURABILITY = {
  durable: 'synced on a majority before it is acknowledged (sync_interval: always)',
  relaxed: 'not synced when a majority acknowledges it, but within two minutes (the default)',
  memory: 'never synced (memory storage)',
} as const

const version = () => readInstalledExecutableVersion('nats-server', ['--version'])
const isInstalledAtLeast = (wanted: ExecutableVersion) => isVersionAtLeast(version() ?? [0, 0, 0], wanted)

interface StreamStatus {
  readonly account_details?: readonly {
    readonly stream_detail?: readonly {
      readonly name?: string
      readonly cluster?: { readonly leader?: string }
    }[]
  }[]
}

export const jetStreamSystemUnderTest = createThirdPartySystemUnderTest({
  id: 'jetstream',
  lacks: ['scan'],
  refusal({ durability, replicas }) {
    if (replicas > REPLICAS_MAX) return `a stream has at most ${REPLICAS_MAX} replicas`
    if (durability !== 'durable' || isInstalledAtLeast(SYNC_ALWAYS_VERSION_MIN)) return null
    return `nats-server ${formatExecutableVersion(version())} cannot sync every write; install ${formatExecutableVersion(SYNC_ALWAYS_VERSION_MIN)} or later, or use the durability relaxed`
  },
  findInstallProblem: async () => missingOrOutdatedExecutableMessage('nats-server', version(), VERSION_MIN),
  portsPerMember: 3,
  readyMs: READY_MS,
  async command({ name, directory, ports: [clientPort, clusterPort, httpPort] }, all, { durability }) {
    const routes = all.map(({ ports }) => `nats://127.0.0.1:${ports[PORT_INDEX.cluster]}`)
    const sync = durability === 'durable' ? ', sync_interval: always' : ''
    const lines = [
      `server_name: ${name}`,
      `listen: 127.0.0.1:${clientPort}`,
      `http: 127.0.0.1:${httpPort}`,
      `jetstream { store_dir: ${JSON.stringify(`${directory}/data`)}${sync} }`,
    ]
    if (all.length > 1)
      lines.push(
        `cluster { name: bench, listen: 127.0.0.1:${clusterPort}, routes: ${JSON.stringify(routes)} }`,
      )
    const configuration = `${directory}/nats.conf`
    await writeFile(configuration, lines.join('\n'))
    return ['nats-server', '--config', configuration]
  },
  /** A server is ready when its JetStream runs and has caught up with the other servers. */
  async isReady({ ports }) {
    const answer = await fetchJson(`http://127.0.0.1:${ports[PORT_INDEX.http]}/healthz`)
    return (answer as { status?: unknown } | null)?.status === 'ok'
  },
  prepare: createBucket,
  /** If there is only one server, it is the leader, although JetStream does not report it as such. */
  async leads({ name, ports }) {
    const status = (await fetchJson(
      `http://127.0.0.1:${ports[PORT_INDEX.http]}/jsz?accounts=true&streams=true`,
    )) as StreamStatus
    const streams = (status.account_details ?? []).flatMap((account) => account.stream_detail ?? [])
    const bucket = streams.find((stream) => stream.name === `KV_${BUCKET}`)
    if (bucket === undefined) throw new Error(`${name} has no bucket`)
    return bucket.cluster === undefined || bucket.cluster.leader === name
  },
  describe: ({ durability, replicas }) => ({
    ...releaseVersionAndYear('nats-server', version()),
    reads: `not linearizable: any replica answers from its own copy (direct get)${
      isInstalledAtLeast(ONE_UPDATE_WINS_VERSION_MIN) || replicas === 1
        ? ''
        : '; in 2.9.10, several updates of one revision can also all win, which 2.10.27 has mended'
    }`,
    durability: DURABILITY[durability],
    flags: [
      `bucket: num_replicas ${replicas}, ${durability === 'memory' ? 'memory' : 'file'} storage, history 1, allow_direct`,
      ...(durability === 'durable' ? ['sync_interval: always'] : []),
      'everything else as by default',
    ],
    client: 'the text protocol of NATS, pipelined on one connection to each server, in turn',
  }),
  target: ({ near }) => ({ kind: 'jetstream', endpoints: near, bucket: BUCKET }),
})

/**
 * Creates the stream that backs the bucket. Retries, because the servers refuse until they have elected a
 * leader.
 */
async function createBucket(
  members: readonly ThirdPartyMember[],
  options: SystemUnderTestOptions,
): Promise<void> {
  const servers = members.map(({ ports }) => `127.0.0.1:${ports[PORT_INDEX.client]}`)
  const connection = await connect({ servers, timeout: CONNECT_TIMEOUT_MS })
  const stream = {
    name: `KV_${BUCKET}`,
    subjects: [`$KV.${BUCKET}.>`],
    storage: options.durability === 'memory' ? StorageType.Memory : StorageType.File,
    num_replicas: options.replicas,
    max_msgs_per_subject: 1,
    retention: RetentionPolicy.Limits,
    discard: DiscardPolicy.New,
    allow_direct: true,
    allow_rollup_hdrs: true,
    deny_delete: true,
  }
  try {
    await retryUntilResult(`jetstream: no bucket with ${options.replicas} replicas`, READY_MS, async () =>
      (await connection.jetstreamManager()).streams.add(stream),
    )
  } finally {
    await connection.close()
  }
}
