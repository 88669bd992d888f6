/** A Redis Cluster in which one master has all slots, and the others wait for their share. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import type { Cluster } from 'ioredis'
import { asKey } from '../../protocol/ids.ts'
import { SLOT_COUNT, slotOf } from '../../protocol/slots.ts'
import { loadIoredis } from '../../sim/local-cluster/optional-package.ts'
import { untilFollowed } from '../losses/redis-cluster.ts'
import { serverPath } from '../systems/peer-process.ts'
import { type PeerMember, startMembers } from '../systems/peer-system.ts'
import { until } from '../until.ts'

export const SHARDS = 4
export const COPIES = 3
const HOST = '127.0.0.1'
const READY_MS = 60_000
const WAIT_MS = 5000

async function redisCli(...words: readonly (string | number)[]): Promise<string> {
  const options = { env: { ...process.env, PATH: serverPath() }, maxBuffer: 256 * 1024 * 1024 }
  return (await promisify(execFile)('redis-cli', words.map(String), options)).stdout.trim()
}

const portOf = (member: PeerMember | undefined): number => member?.ports[0] ?? 0
const cluster = (member: PeerMember | undefined, ...words: readonly (string | number)[]) =>
  redisCli('-p', portOf(member), 'cluster', ...words)
const untilSaid = (text: string, ask: () => Promise<string>) =>
  until(`Redis Cluster does not say "${text}"`, READY_MS, async () => (await ask()).includes(text) || null)

export async function startRedisShards(directory: string, durability: 'durable' | 'relaxed') {
  const fsync = durability === 'durable' ? 'always' : 'everysec'
  const { group, members } = await startMembers(
    {
      id: 'redis-cluster',
      portsEach: 2,
      readyMs: READY_MS,
      prepare: joinShards,
      command: ({ directory: own, ports }) => [
        'redis-server',
        '--port',
        String(ports[0]),
        '--cluster-port',
        String(ports[1]),
        '--bind',
        HOST,
        '--dir',
        own,
        '--cluster-enabled',
        'yes',
        '--save',
        '',
        '--appendonly',
        'yes',
        '--appendfsync',
        fsync,
        '--repl-diskless-sync-delay',
        '0',
        '--cluster-allow-replica-migration',
        'no',
      ],
      isReady: async (member) => (await redisCli('-p', portOf(member), 'ping')) === 'PONG',
    },
    { directory, durability, replicas: SHARDS * COPIES },
  )
  const port = portOf(members[0])
  const reshard = async () => {
    const [from = '', ...others] = await Promise.all(
      members.slice(0, SHARDS).map((master) => cluster(master, 'myid')),
    )
    for (const to of others) {
      await untilAgreed(port)
      await redisCli(
        '--cluster',
        'reshard',
        `${HOST}:${port}`,
        ...['--cluster-from', from, '--cluster-to', to],
        ...['--cluster-slots', SLOT_COUNT / SHARDS, '--cluster-yes'],
      )
    }
  }
  return { port, reshard, stop: () => group.end() }
}

/** Its errors are not shown, because operations that fail are counted. */
export async function openIoredis(port: number): Promise<Cluster> {
  const { Cluster } = await loadIoredis()
  return new Cluster([{ host: HOST, port }]).on('error', () => {})
}

/**
 * Writes by SET, and then waits until the master's replicas have the write. WAIT holds its connection up, so
 * each outstanding write has a client of its own. A write that ASK has sent to the next owner of its slot
 * does not wait for that owner's replicas, which errs in favour of Redis.
 */
export function waitingWriters(port: number) {
  const idle: Cluster[] = []
  const put = async (key: string, value: string) => {
    const client = idle.pop() ?? (await openIoredis(port))
    try {
      await client.set(key, value)
      const address = client.slots[slotOf(asKey(key))]?.[0]
      const master = client.nodes().find(({ options }) => `${options.host}:${options.port}` === address)
      return (await master?.wait(COPIES - 1, WAIT_MS)) === COPIES - 1 ? 'OK' : null
    } finally {
      idle.push(client)
    }
  }
  const close = () => {
    for (const client of idle) client.disconnect()
  }
  return { put, close }
}

/** `reshard` refuses a cluster whose nodes do not agree yet. */
const untilAgreed = (port: number) =>
  untilSaid('All nodes agree', () => redisCli('--cluster', 'check', `${HOST}:${port}`))

async function joinShards(members: readonly PeerMember[]): Promise<void> {
  await cluster(members[0], 'addslotsrange', 0, SLOT_COUNT - 1)
  for (const [i, member] of members.entries()) await cluster(member, 'set-config-epoch', i + 1)
  for (const { ports } of members.slice(1)) await cluster(members[0], 'meet', HOST, ...ports)
  for (const [i, replica] of members.slice(SHARDS).entries()) {
    const master = await cluster(members[i % SHARDS], 'myid')
    await untilSaid('OK', () => cluster(replica, 'replicate', master))
  }
  for (const member of members) {
    await untilFollowed(portOf(member))
    await untilSaid('cluster_state:ok', () => cluster(member, 'info'))
  }
  await untilAgreed(portOf(members[0]))
}
