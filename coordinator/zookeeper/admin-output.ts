/**
 * Formats the answers to ZooKeeper's admin commands (four-letter words such as `stat`). Clients and
 * monitoring tools parse them, so the format is ZooKeeper's.
 */
import { NO_SESSION } from '../znodes/command.ts'
import type { ClientConnectionInfo, NameValuePairs, ZookeeperServerView } from './server-view.ts'

/** Clients match this line with a regular expression, so keep its format. */
export const ZOOKEEPER_VERSION_TEXT = '3.8.0-catenary, built on 01/01/2025 00:00 UTC'

export const hex = (value: number | bigint): string =>
  `0x${(typeof value === 'bigint' ? BigInt.asUintN(64, value) : value).toString(16)}`

const countOutstandingRequests = ({ connections }: ZookeeperServerView) =>
  connections.reduce((sum, { traffic }) => sum + traffic.outstanding, 0)

/** Rounds to four decimal places. A whole number gets `.0`, as Java prints it. */
function decimal(value: number): string {
  const rounded = Math.round(value * 10_000) / 10_000
  return Number.isInteger(rounded) ? `${rounded}.0` : String(rounded)
}

export const formatNameValueLines = (pairs: NameValuePairs): string =>
  pairs.map(([name, value]) => `${name}=${value}\n`).join('')

export function formatServerStats(view: ZookeeperServerView): string {
  const { facts, traffic, connections } = view
  const { latency } = traffic
  const times = `${Math.round(latency.minMs)}/${decimal(latency.meanMs)}/${Math.round(latency.maxMs)}`
  return [
    `Latency min/avg/max: ${times}`,
    `Received: ${traffic.received}`,
    `Sent: ${traffic.sent}`,
    `Connections: ${connections.length}`,
    `Outstanding: ${countOutstandingRequests(view)}`,
    `Zxid: ${hex(facts.zxid)}`,
    `Mode: ${facts.mode}`,
    `Node count: ${facts.nodeCount}`,
    '',
  ].join('\n')
}

/**
 * Formats the short description of a connection that the admin commands `stat` and `cons` both print. The
 * caller may append fields, and must close the parenthesis.
 */
function formatConnectionSummary({ remote, isReading, traffic }: ClientConnectionInfo): string {
  const { outstanding: queued, received, sent } = traffic
  return ` /${remote}[${isReading ? 1 : 0}](queued=${queued},recved=${received},sent=${sent}`
}

export const formatClientList = ({ connections }: ZookeeperServerView): string =>
  connections.map((connection) => `${formatConnectionSummary(connection)})\n`).join('')

export const formatConnectionDetails = ({ connections, wallOffsetMs }: ZookeeperServerView): string =>
  connections.map((connection) => `${formatConnectionInFull(connection, wallOffsetMs)})\n`).join('')

function formatConnectionInFull(connection: ClientConnectionInfo, wallOffsetMs: number): string {
  const { session, timeoutMs, openedMs, traffic } = connection
  if (session === NO_SESSION) return formatConnectionSummary(connection)
  const { latency } = traffic
  // A time of 0 means "never", and is printed as 0.
  const toWallMs = (ms: number) => (ms === 0 ? 0 : Math.round(ms + wallOffsetMs))
  const parts = [
    formatConnectionSummary(connection),
    `sid=${hex(session)}`,
    `lop=${traffic.lastOperation}`,
    `est=${toWallMs(openedMs)}`,
    `to=${timeoutMs}`,
    ...(traffic.lastXid >= 0 ? [`lcxid=${hex(traffic.lastXid)}`] : []),
    `lzxid=${hex(traffic.lastZxid)}`,
    `lresp=${toWallMs(traffic.lastReplyMs)}`,
    `llat=${Math.round(traffic.lastLatencyMs)}`,
    `minlat=${Math.round(latency.minMs)}`,
    `avglat=${Math.round(latency.meanMs)}`,
    `maxlat=${Math.round(latency.maxMs)}`,
  ]
  return parts.join(',')
}

/** Answers the admin command `mntr`: one metric on each line, for monitoring tools. */
export function formatMntrOutput(view: ZookeeperServerView): string {
  const { facts, traffic, watches, connections } = view
  const lines: (readonly [name: string, value: string | number])[] = [
    ['version', ZOOKEEPER_VERSION_TEXT],
    ['server_state', facts.mode],
    ['uptime', Math.round(facts.upMs)],
    ['avg_latency', decimal(traffic.latency.meanMs)],
    ['min_latency', Math.round(traffic.latency.minMs)],
    ['max_latency', Math.round(traffic.latency.maxMs)],
    ['packets_received', traffic.received],
    ['packets_sent', traffic.sent],
    ['num_alive_connections', connections.length],
    ['outstanding_requests', countOutstandingRequests(view)],
    ['znode_count', facts.nodeCount],
    ['watch_count', watches.count],
    ['ephemerals_count', facts.ephemeralsCount],
    ['approximate_data_size', facts.dataBytes],
    ['global_sessions', facts.sessionCount],
    ['local_sessions', 0],
    ['election_count', facts.elections],
    ['log_entries', facts.logEntries],
    ['snapshot_index', facts.snapshotIndex],
  ]
  const descriptors = view.processFacts.fileDescriptors()
  if (descriptors !== null)
    lines.push(
      ['open_file_descriptor_count', descriptors.open],
      ['max_file_descriptor_count', descriptors.max],
    )
  if (facts.followers !== null) {
    const { count, synced } = facts.followers
    lines.push(['learners', count], ['synced_followers', synced], ['synced_observers', 0])
  }
  for (const [op, histogram] of traffic.byOperation) {
    lines.push([`cnt_${op}_latency`, histogram.count], [`avg_${op}_latency`, decimal(histogram.meanMs)])
    lines.push([`p50_${op}_latency`, decimal(histogram.percentileMs(0.5))])
    lines.push([`p99_${op}_latency`, decimal(histogram.percentileMs(0.99))])
    lines.push([`max_${op}_latency`, decimal(histogram.maxMs)])
  }
  return lines.map(([name, value]) => `zk_${name}\t${value}\n`).join('')
}

/**
 * Answers the admin command `dump`: lists all sessions, their ephemeral znodes, and this coordinator's
 * connections.
 */
export function formatSessionDump({ sessions, connections }: ZookeeperServerView): string {
  const owners = sessions.filter(({ ephemerals }) => ephemerals.size > 0)
  const connected = connections.filter(({ session }) => session !== NO_SESSION)
  return [
    'SessionTracker dump:',
    `Global Sessions(${sessions.length}):`,
    ...sessions.map(({ id, timeoutMs }) => `${hex(id)}\t${timeoutMs}ms`),
    'ephemeral nodes dump:',
    `Sessions with Ephemerals (${owners.length}):`,
    ...owners.flatMap(({ id, ephemerals }) => [`${hex(id)}:`, ...[...ephemerals].map((path) => `\t${path}`)]),
    'Connections dump:',
    `Connections (${connected.length}):`,
    ...connected.map(({ remote, session }) => `\tip: /${remote} sessionId: ${hex(session)}`),
    '',
  ].join('\n')
}

export function formatWatchSummary({ watches }: ZookeeperServerView): string {
  const { connections, paths } = watches.countConnectionsAndPaths()
  return `${connections} connections watching ${paths} paths\nTotal watches:${watches.count}\n`
}

/** Lists the watches by session. The output may be long. */
export function formatWatchesBySession({ watches, connections }: ZookeeperServerView): string {
  const lines: string[] = []
  for (const { handshake, session } of connections) {
    if (handshake === null) continue
    const paths = watches.pathsOf(handshake.number)
    if (paths.size === 0) continue
    lines.push(hex(session))
    for (const path of paths) lines.push(`\t${path}`)
  }
  return [...lines, ''].join('\n')
}

/** Lists the watches by path. The output may be long. */
export function formatWatchesByPath({ watches, connections }: ZookeeperServerView): string {
  const byPath = new Map<string, string[]>()
  for (const { handshake, session } of connections) {
    if (handshake === null) continue
    for (const path of watches.pathsOf(handshake.number)) {
      const sessions = byPath.get(path)
      if (sessions === undefined) byPath.set(path, [hex(session)])
      else sessions.push(hex(session))
    }
  }
  const lines = [...byPath].flatMap(([path, sessions]) => [
    path,
    ...sessions.map((session) => `\t${session}`),
  ])
  return [...lines, ''].join('\n')
}
