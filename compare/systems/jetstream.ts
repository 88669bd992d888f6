/**
 * NATS JetStream as a system to compare. Its key-value bucket has a replica on each server. Writes use Raft,
 * and any replica answers reads (direct gets).
 */
import { writeFile } from 'node:fs/promises'
import { connect, DiscardPolicy, RetentionPolicy, StorageType } from 'nats'
import type { SystemOptions } from '../system.ts'
import { until } from '../until.ts'
import { atLeast, missingUnless, type Version, versionOf, versionText } from './installed.ts'
import { askJson } from './peer-process.ts'
import { type PeerMember, peerSystem } from './peer-system.ts'

const BUCKET = 'bench'
const READY_MS = 30_000
/** The first version with direct gets. */
const OLDEST: Version = [2, 9, 0]
/** The first version in which `sync_interval` can be set, including to `always`. */
const SYNC_ALWAYS: Version = [2, 10, 0]

const DURABILITY = {
  durable: 'sync_interval: always: fsync of each write',
  relaxed:
    'file storage, sync_interval as by default (2 minutes): a write is acknowledged once a majority has it in files that are not yet synced',
  memory: 'memory storage',
} as const

const version = () => versionOf('nats-server', ['--version'])

interface StreamStatus {
  readonly account_details?: readonly {
    readonly stream_detail?: readonly {
      readonly name?: string
      readonly cluster?: { readonly leader?: string }
    }[]
  }[]
}

export const jetstream = peerSystem({
  id: 'jetstream',
  title: 'NATS JetStream KV',
  effort: { ways: 1, startMs: 1500 },
  lacks: ['scan'],
  supports: ({ durability, replicas }) =>
    replicas % 2 === 1 &&
    replicas <= 5 &&
    (durability !== 'durable' || atLeast(version() ?? [0, 0, 0], SYNC_ALWAYS)),
  missing: async () => missingUnless('nats-server', version(), OLDEST),
  portsEach: 3,
  readyMs: READY_MS,
  async command({ name, directory, ports: [clientPort, clusterPort, httpPort] }, all, { durability }) {
    const routes = all.map(({ ports }) => `nats://127.0.0.1:${ports[1]}`)
    const sync = durability === 'durable' ? ', sync_interval: always' : ''
    const lines = [
      `server_name: ${name}`,
      `listen: 127.0.0.1:${clientPort}`,
      `http: 127.0.0.1:${httpPort}`,
      `jetstream { store_dir: ${JSON.stringify(`${directory}/data`)}${sync} }`,
      `cluster { name: bench, listen: 127.0.0.1:${clusterPort}, routes: ${JSON.stringify(routes)} }`,
    ]
    const configuration = `${directory}/nats.conf`
    await writeFile(configuration, lines.slice(0, all.length === 1 ? -1 : undefined).join('\n'))
    return ['nats-server', '--config', configuration]
  },
  /** A server is ready when its JetStream runs and has caught up with the other servers. */
  async isReady({ ports }) {
    const answer = await askJson(`http://127.0.0.1:${ports[2]}/healthz`)
    return (answer as { status?: unknown } | null)?.status === 'ok'
  },
  prepare: makeBucket,
  /** If there is only one server, it is the leader, although JetStream does not report it as such. */
  async partOf({ name, ports }) {
    const status = (await askJson(
      `http://127.0.0.1:${ports[2]}/jsz?accounts=true&streams=true`,
    )) as StreamStatus
    const streams = (status.account_details ?? []).flatMap((account) => account.stream_detail ?? [])
    const { cluster = { leader: name } } = streams.find((stream) => stream.name === `KV_${BUCKET}`) ?? {}
    return !cluster.leader ? 'unknown' : cluster.leader === name ? 'leader' : 'follower'
  },
  describe: ({ durability, replicas }) => ({
    version: versionText(version()),
    durability: DURABILITY[durability],
    flags: [
      `bucket: num_replicas ${replicas}, ${durability === 'memory' ? 'memory' : 'file'} storage, history 1, allow_direct`,
      ...(durability === 'durable' ? ['sync_interval: always'] : []),
      'everything else as by default',
    ],
    client:
      'the text protocol by hand over one connection per server, no promise per operation, one write per iteration; round robin; reads are direct gets, ' +
      'answered by any replica; the CPU share of the load process is recorded with every run',
  }),
  variants: (endpoints) => [
    { name: 'direct get', level: 'stale', target: { kind: 'jetstream', endpoints, bucket: BUCKET } },
  ],
})

/**
 * Creates the stream that backs the bucket. Retries, because the servers refuse until they have elected a
 * leader.
 */
async function makeBucket(members: readonly PeerMember[], options: SystemOptions): Promise<void> {
  const servers = members.map(({ ports }) => `127.0.0.1:${ports[0]}`)
  const connection = await connect({ servers, timeout: 5000 })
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
    await until(`jetstream: no bucket with ${options.replicas} replicas`, READY_MS, async () =>
      (await connection.jetstreamManager()).streams.add(stream),
    )
  } finally {
    await connection.close()
  }
}
