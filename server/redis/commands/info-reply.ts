/** The text of INFO. Those of Redis's fields that this server does not measure have constant values. */
import { hasRoleOnPrefix } from '../../../protocol/access.ts'
import { lastBackupUnixSeconds } from '../../../protocol/cluster.ts'
import { asKey } from '../../../protocol/ids.ts'
import {
  type AsyncReply,
  type RedisListenerServices,
  type RedisSession,
  reportedRedisMode,
  reportsRedisReplicaRole,
} from '../connection/session.ts'
import { countKeysByDatabase } from '../keys/key-counts.ts'
import { localKeyCount } from '../keys/key-listing.ts'
import { REDIS_VERSION } from '../listener/settings.ts'
import { ReplyError } from '../resp/reply-error.ts'

type Fields = Readonly<Record<string, string | number>>

const megabytes = (bytes: number) => `${(bytes / 1024 / 1024).toFixed(2)}M`

function server({ listener }: RedisSession): Fields {
  const { uptimeSeconds: uptime, os, pid, executable } = listener.environment.processFacts()
  return {
    redis_version: REDIS_VERSION,
    redis_mode: reportedRedisMode(listener),
    catenary_version: listener.version,
    catenary_server: listener.store.id,
    os,
    arch_bits: 64,
    process_id: pid,
    run_id: listener.topology.idOf(listener.store.id),
    tcp_port: listener.port,
    server_time_usec: Math.floor(listener.wallMs() * 1000),
    uptime_in_seconds: uptime,
    uptime_in_days: Math.floor(uptime / 86_400),
    executable,
    config_file: '',
  }
}

function clients({ listener }: RedisSession): Fields {
  return {
    connected_clients: listener.connectionCount,
    cluster_connections: 0,
    maxclients: listener.connectionsMax,
    blocked_clients: 0,
    tracking_clients: 0,
  }
}

function memory({ listener }: RedisSession): Fields {
  const { residentBytes, heapUsedBytes, machineMemoryBytes } = listener.environment.processFacts()
  return {
    used_memory: heapUsedBytes,
    used_memory_human: megabytes(heapUsedBytes),
    used_memory_rss: residentBytes,
    used_memory_rss_human: megabytes(residentBytes),
    total_system_memory: machineMemoryBytes,
    maxmemory: 0,
    maxmemory_human: '0B',
    maxmemory_policy: 'noeviction',
    mem_allocator: 'v8',
  }
}

const persistence = ({ listener }: RedisSession): Fields => ({
  loading: 0,
  async_loading: 0,
  rdb_changes_since_last_save: 0,
  rdb_bgsave_in_progress: 0,
  rdb_last_save_time: lastBackupUnixSeconds(listener.programServices.settings()),
  aof_enabled: 1,
  aof_rewrite_in_progress: 0,
  aof_last_write_status: 'ok',
})

function stats({ listener }: RedisSession): Fields {
  const { statistics } = listener
  return {
    total_connections_received: statistics.connectionsReceived,
    total_commands_processed: statistics.commands,
    total_net_input_bytes: statistics.inputBytes,
    total_net_output_bytes: statistics.outputBytes,
    rejected_connections: statistics.connectionsRejected,
    keyspace_hits: statistics.hits,
    keyspace_misses: statistics.misses,
    total_error_replies: statistics.errors,
    evicted_keys: 0,
    expired_keys: 0,
    moved_replies: statistics.redirections,
    protocol_errors: statistics.protocolErrors,
  }
}

/**
 * Returns the replicas and the replication offset that this server reports as a Redis master. They are those
 * of the first chain of which it is the head. A proxy reports no replicas.
 */
export function masterReplicationInfo({ topology, store, proxies }: RedisListenerServices) {
  const routeAsHead = topology.routes.find((route) => route.isHead)
  if (routeAsHead === undefined || proxies) return { replicas: [], offset: 0 }
  const others = topology.endpointsOf(routeAsHead.config).filter(({ server }) => server !== store.id)
  return { replicas: others.map(({ address }) => address), offset: store.committed(routeAsHead.chain) }
}

/**
 * Returns the master's address and the replication offset that this server reports as a Redis replica. They
 * are those of the first chain that it serves but is not the head of. Without such a chain, the offset is
 * null. A proxy names the master that the sentinels give to this client.
 */
export function replicaReplicationInfo(session: RedisSession) {
  const { topology, store, proxies, sentinel } = session.listener
  if (proxies) return { host: '', port: 0, ...sentinel.masterOf(session)?.address, offset: 0 }
  const followed = topology.routes.find((route) => route.isReader && !route.isHead)
  const head = followed?.config.members[0]?.server
  const { host, port } = (head === undefined ? null : topology.addressOf(head)) ?? { host: '', port: 0 }
  return { host, port, offset: followed === undefined ? null : store.committed(followed.chain) }
}

function replication(session: RedisSession): Fields {
  const { listener } = session
  const id = listener.topology.idOf(listener.store.id, session.isReplicaPort)
  if (!reportsRedisReplicaRole(session)) {
    const { replicas, offset } = masterReplicationInfo(listener)
    const fields: Record<string, string | number> = { role: 'master', connected_slaves: replicas.length }
    for (const [i, { host, port }] of replicas.entries())
      fields[`slave${i}`] = `ip=${host},port=${port},state=online,offset=${offset},lag=0`
    return { ...fields, master_replid: id, master_repl_offset: offset }
  }
  const { host, port, offset } = replicaReplicationInfo(session)
  return {
    role: 'slave',
    master_host: host,
    master_port: port,
    master_link_status: offset === null ? 'down' : 'up',
    master_last_io_seconds_ago: 0,
    master_sync_in_progress: 0,
    slave_repl_offset: offset ?? 0,
    slave_read_only: listener.proxies ? 0 : 1,
    connected_slaves: 0,
    master_replid: id,
  }
}

function cpu({ listener }: RedisSession): Fields {
  const { userCpuSeconds, systemCpuSeconds } = listener.environment.processFacts()
  return { used_cpu_sys: systemCpuSeconds.toFixed(6), used_cpu_user: userCpuSeconds.toFixed(6) }
}

function errorStats({ listener }: RedisSession): Fields {
  const fields: Record<string, string> = {}
  for (const [code, count] of listener.statistics.errorCodes) fields[`errorstat_${code}`] = `count=${count}`
  return fields
}

/** The number of keys in each database, or null if it is not known. */
type KeyCounts = ReadonlyMap<string, number> | null

/**
 * How long INFO waits for the key counts of its Keyspace section, if it can answer without them. The wait is
 * short for a plain INFO, which many clients send when they connect. It is longer for INFO ALL, which
 * monitoring tools send.
 */
const COUNT_WAIT_MS = { plain: 200, all: 3000 }

const mayCountKeys = ({ principal }: RedisSession): boolean =>
  principal !== null && hasRoleOnPrefix(principal, 'read', asKey(''))

function localKeyCounts(session: RedisSession): KeyCounts {
  const total = mayCountKeys(session) ? localKeyCount(session) : null
  return total === null ? null : new Map([['0', total]])
}

function keyspace(_: RedisSession, counts: KeyCounts): Fields {
  const used = [...(counts ?? [])].filter(([, keys]) => keys > 0).sort(([a], [b]) => Number(a) - Number(b))
  return Object.fromEntries(
    used.map(([database, keys]) => [`db${database}`, `keys=${keys},expires=0,avg_ttl=0`]),
  )
}

const SECTIONS: Readonly<Record<string, (session: RedisSession, counts: KeyCounts) => Fields>> = {
  Server: server,
  Clients: clients,
  Memory: memory,
  Persistence: persistence,
  Stats: stats,
  Replication: replication,
  CPU: cpu,
  Modules: () => ({}),
  Errorstats: errorStats,
  Cluster: ({ listener }) => ({ cluster_enabled: listener.proxies ? 0 : 1 }),
  Keyspace: keyspace,
}

/** Formats fields for INFO and CLUSTER INFO. */
export const formatInfoFields = (fields: Fields): string =>
  Object.entries(fields)
    .map(([name, value]) => `${name}:${value}\r\n`)
    .join('')

/**
 * Whether the INFO reply includes the section `title`. All sections are included if the client named none, or
 * named `all`, `default` or `everything`.
 */
const isWanted = (title: string, wanted: readonly string[]): boolean =>
  wanted.length === 0 ||
  wanted.some((name) => ['all', 'default', 'everything', title.toLowerCase()].includes(name.toLowerCase()))

/** Returns the text of the INFO reply, with the sections that the client asked for. */
export function formatInfoReply(
  session: RedisSession,
  wanted: readonly string[],
  counts = localKeyCounts(session),
): string {
  const shown = Object.entries(SECTIONS).filter(([title]) => isWanted(title, wanted))
  return shown
    .map(([title, fields]) => `# ${title}\r\n${formatInfoFields(fields(session, counts))}`)
    .join('\r\n')
}

/**
 * Answers INFO after counting the keys, if the client has named the Keyspace section, or if this server's
 * replicas do not know the number of keys. Returns null if no counting is needed.
 */
export function answerInfoAfterKeyCount(
  session: RedisSession,
  wanted: readonly string[],
): Promise<AsyncReply> | null {
  if (!isWanted('Keyspace', wanted) || !mayCountKeys(session)) return null
  const isNamed = wanted.some((name) => name.toLowerCase() === 'keyspace')
  const hasLocalCount = localKeyCount(session) !== null
  if (hasLocalCount && !isNamed) return null
  const isAll = wanted.some((name) => /^(all|everything)$/i.test(name))
  // A client that has named the section needs a count. If there is no local one, wait without a time limit.
  const needsCount = isNamed && !hasLocalCount
  const counted = needsCount ? countKeysByDatabase(session) : countKeysWithTimeout(session, isAll)
  return counted.then(
    (counts) => (reply) =>
      reply.verbatim(formatInfoReply(session, wanted, counts ?? localKeyCounts(session))),
  )
}

/**
 * Counts the keys of each database for INFO. Resolves to null if that fails, or takes longer than
 * `COUNT_WAIT_MS`.
 * @param isAll - true for INFO ALL, which waits longer and may begin a full count.
 */
function countKeysWithTimeout(session: RedisSession, isAll: boolean): Promise<KeyCounts> {
  return new Promise((resolve) => {
    const timer = session.listener.environment.timers.after(COUNT_WAIT_MS[isAll ? 'all' : 'plain'], () =>
      resolve(null),
    )
    session.listener.keyCounts
      .get(session, isAll)
      .then(resolve, (error: unknown) =>
        error instanceof ReplyError ? resolve(null) : session.listener.onBug(error),
      )
      .finally(() => timer.cancel())
  })
}
