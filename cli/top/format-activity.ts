import { ACTIVITY_LIMITS, type ClientIdentity } from '../../protocol/activity.ts'
import { escapeLine } from '../../protocol/escape-text.ts'
import { formatShortDuration } from '../output/print.ts'
import type { ClusterActivity } from './merge-reports.ts'

/** One table of the output. */
interface Section {
  readonly title: string
  readonly columnNames: readonly string[]
  readonly rows: readonly (readonly string[])[]
}

const WIDTH_MAX = 100
const SECTION_ROWS_MAX = 10
/** A section has an empty line, a title and the column names above its rows. */
const SECTION_HEADING_LINES = 3
/**
 * If a table must shrink, a column with a higher weight keeps more of its width. The default weight is 1. A
 * port or an address is of little use unless it is whole.
 */
const COLUMN_WEIGHTS: Readonly<Record<string, number>> = { key: 2, request: 2, port: 8, address: 8 }
/** The columns that `clientCells` fills. `port` shows the client's listener, such as `redis`. */
const CLIENT_COLUMNS = ['port', 'address', 'user', 'name']

/** Formats the activity as tables that fit a screen of this size, and are at most `WIDTH_MAX` wide. */
export function formatActivity(
  activity: ClusterActivity,
  screen = { columns: WIDTH_MAX, rows: Number.POSITIVE_INFINITY },
): string {
  const { answered, unanswered, oldPasswordClients } = activity
  const widthMax = Math.min(WIDTH_MAX, screen.columns)
  const summary = [
    `${answered.length} of ${answered.length + unanswered.length} data servers and coordinators answered.`,
    ...unanswered.map((each) => `! ${describeUnanswered(each)}`),
  ]
  const sections = [clientSection(activity), keySection(activity), slowRequestSection(activity)]
  if (activity.holders.length > 0) sections.push(holderSection(activity))
  if (oldPasswordClients.length > 0) sections.push(oldPasswordSection(activity))
  else if (unanswered.some(({ kind }) => kind === 'server'))
    summary.push('The servers that did not answer may have clients with an old password.')
  else summary.push('No client uses an old password.')

  // The cursor needs the last line of the screen.
  const linesPerSection = Math.floor((screen.rows - summary.length - 1) / sections.length)
  const rowsMax = Math.max(1, Math.min(SECTION_ROWS_MAX, linesPerSection - SECTION_HEADING_LINES))
  const tables = sections.flatMap(({ title, columnNames, rows }) =>
    rows.length === 0
      ? ['', `${title}: none`]
      : ['', title, ...alignColumns([columnNames, ...rows.slice(0, rowsMax)], widthMax)],
  )
  return [...summary, ...tables].map((line) => shorten(line, widthMax)).join('\n')
}

export const describeUnanswered = ({ kind, name, reason }: ClusterActivity['unanswered'][number]): string =>
  escapeLine(`${kind} ${name} did not answer: ${reason}`)

export const clientSection = ({ clients }: ClusterActivity): Section => ({
  title: 'Busiest clients',
  columnNames: [...CLIENT_COLUMNS, 'requests/s', 'writes/s', 'errors/s', 'password'],
  rows: clients.map(({ client, requestsPerSecond, writesPerSecond, errorsPerSecond }) => [
    ...clientCells(client),
    ...[requestsPerSecond, writesPerSecond, errorsPerSecond].map(formatRate),
    client.usesOldPassword ? 'old' : '',
  ]),
})

const keySection = ({ keys }: ClusterActivity): Section => ({
  title: 'Hottest keys, each with its busiest client',
  columnNames: ['key', 'reads/s', 'dirty', 'writes/s', 'share', ...CLIENT_COLUMNS],
  rows: keys.map(({ key, readsPerSecond, writesPerSecond, dirtyShare, clients: [busiest] }) => {
    const cells = [key, formatRate(readsPerSecond), formatShare(dirtyShare), formatRate(writesPerSecond)]
    if (busiest === undefined) return cells
    const share = busiest.requestsPerSecond / (readsPerSecond + writesPerSecond)
    return [...cells, formatShare(share), ...clientCells(busiest.client)]
  }),
})

const slowRequestSection = ({ slowRequests }: ClusterActivity): Section => ({
  title: `Latest requests of ${ACTIVITY_LIMITS.slowMs} ms or more`,
  columnNames: ['ago', 'took', 'server', 'request', ...CLIENT_COLUMNS],
  rows: slowRequests.map(({ endedAtWallMs, durationMs, server, operation, key, client }) => [
    formatAge(Date.now() - endedAtWallMs),
    formatShortDuration(durationMs),
    server,
    key === null ? operation : `${operation} ${key}`,
    ...clientCells(client),
  ]),
})

export const holderSection = ({ holders }: ClusterActivity): Section => ({
  title: 'Mirrors and caches, and how long writes have waited for them',
  columnNames: ['prefixes', 'waited', 'longest', 'late', 'paused', ...CLIENT_COLUMNS],
  rows: holders.map(({ client, prefixes, hasCache, waitedMs, longestWaitMs, lateCount, pausedForMs }) => [
    [...prefixes.map((prefix) => prefix || '(all keys)'), ...(hasCache ? ['(cache)'] : [])].join(' '),
    formatShortDuration(waitedMs),
    formatShortDuration(longestWaitMs),
    String(lateCount),
    pausedForMs > 0 ? `${Math.ceil(pausedForMs / 1000)} s` : '-',
    ...clientCells(client),
  ]),
})

function oldPasswordSection({ oldPasswordClients: clients }: ClusterActivity): Section {
  const openCount = clients.reduce((sum, { openConnections }) => sum + openConnections, 0)
  return {
    title: `Clients with an old password: ${clients.length}. Open connections: ${openCount}. --json lists all.`,
    columnNames: [...CLIENT_COLUMNS, 'connections', 'last seen'],
    rows: clients.map(({ client, openConnections, lastSeenMsAgo }) => [
      ...clientCells(client),
      String(openConnections),
      openConnections > 0 ? 'now' : `${formatAge(lastSeenMsAgo)} ago`,
    ]),
  }
}

const clientCells = ({ listener, address, user, name }: ClientIdentity): string[] => [
  listener,
  address,
  user || '-',
  name || '-',
]

/** Formats a rate, with one decimal if it is small. A rate that is not counted (null) is shown as `-`. */
const formatRate = (rate: number | null): string => rate?.toFixed(rate > 0 && rate < 10 ? 1 : 0) ?? '-'

const formatShare = (share: number): string => `${Math.round(100 * share)}%`

function formatAge(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000))
  if (seconds < 60) return `${seconds} s`
  return seconds < 3600 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3600)} h`
}

/** Aligns a table whose first row names its columns. If the table is too wide, its columns shrink. */
function alignColumns(table: Section['rows'], widthMax: number): string[] {
  const rows = table.map((row) => row.map(escapeLine))
  const [columnNames = []] = rows
  const widths = columnNames.map((_, i) => Math.max(...rows.map((row) => displayWidth(row[i] ?? ''))))
  const tableWidth = (gap: string) => widths.reduce((sum, width) => sum + gap.length + width)
  const gap = tableWidth('  ') <= widthMax ? '  ' : ' '
  for (let excess = tableWidth(gap) - widthMax; excess > 0; excess--) {
    // Shrink the column with the most slack: its width beyond its name, divided by its weight.
    const slacks = columnNames.map(
      (name, i) => ((widths[i] ?? 0) - name.length) / (COLUMN_WEIGHTS[name] ?? 1),
    )
    const column = slacks.indexOf(Math.max(...slacks))
    widths[column] = Math.max(1, (widths[column] ?? 0) - 1)
  }
  return rows.map((row) =>
    widths
      .map((width, i) => pad(shorten(row[i] ?? '', width), width))
      .join(gap)
      .trimEnd(),
  )
}

const pad = (text: string, width: number): string => text + ' '.repeat(width - displayWidth(text))

/** Replaces the middle of a long text with `~`, because keys and names often differ only at their end. */
function shorten(text: string, width: number): string {
  if (displayWidth(text) <= width) return text
  const characters = [...text]
  for (let kept = Math.floor(width / 2); kept > 0; kept--) {
    const short = `${characters.slice(0, kept).join('')}~${characters.slice(-kept).join('')}`
    if (displayWidth(short) <= width) return short
  }
  return '~'
}

/** Returns an upper bound of a text's width on a terminal. No character below U+1100 has double width. */
const displayWidth = (text: string): number =>
  [...text].reduce((sum, character) => sum + (character < '\u1100' ? 1 : 2), 0)
