/**
 * The members of an ensemble as ZooKeeper writes them:
 * `server.4=host:peer:election:participant;clientHost:clientPort`.
 */
import { PORT_MAX } from '../../protocol/address.ts'

export interface EnsembleRow {
  /** The member's number is between 1 and 127. */
  readonly number: number
  readonly host: string
  readonly peerPort: number
  /**
   * ZooKeeper uses a separate port for elections. We show such a port for compatibility, but do not listen on
   * it (see `placeholderElectionPort`).
   */
  readonly electionPort: number
  /** A participant votes. An observer only receives the log. */
  readonly role: 'participant' | 'observer'
  readonly clientHost: string
  readonly clientPort: number
}

const ELECTION_PORT_DISTANCE = 1000

/**
 * Returns the election port to show for a coordinator in `/zookeeper/config`. We do not listen on it. It must
 * differ from the peer port, because ZooKeeper's own clients reject a row with equal ports; the client
 * library Curator would then find no coordinators. The two ports differ by 1000, like ZooKeeper's usual 2888
 * and 3888.
 */
export const placeholderElectionPort = (peerPort: number): number =>
  peerPort + ELECTION_PORT_DISTANCE <= PORT_MAX
    ? peerPort + ELECTION_PORT_DISTANCE
    : peerPort - ELECTION_PORT_DISTANCE

/** An IPv6 address in brackets, or a name or IPv4 address. */
const HOST = '(?:\\[[0-9A-Fa-f:.%]+\\]|[A-Za-z0-9_.-]+)'
const PORT = '\\d{1,5}'
const ROW = new RegExp(
  [
    '^server\\.(?<number>\\d{1,3})=',
    `(?<host>${HOST}):(?<peer>${PORT}):(?<election>${PORT})`,
    '(?::(?<role>participant|observer))?;',
    `(?:(?<clientHost>${HOST}):)?(?<client>${PORT})$`,
  ].join(''),
)
/** A member's number is the top byte of its sessions' ids, which are signed. */
export const MEMBER_NUMBER_MAX = 127

/**
 * Parses one `server.N=...` row of `/zookeeper/config`, or returns null if it is invalid. The default role
 * is participant. The default client host is 0.0.0.0.
 */
export function parseEnsembleRow(text: string): EnsembleRow | null {
  const {
    number,
    host,
    peer,
    election,
    role,
    clientHost = '0.0.0.0',
    client,
  } = ROW.exec(text.trim())?.groups ?? {}
  if (number === undefined || host === undefined) return null
  const row = {
    number: Number(number),
    host,
    peerPort: Number(peer),
    electionPort: Number(election),
    role: role === 'observer' ? 'observer' : 'participant',
    clientHost,
    clientPort: Number(client),
  } as const
  const ports = [row.peerPort, row.electionPort, row.clientPort]
  const usable =
    row.number >= 1 && row.number <= MEMBER_NUMBER_MAX && ports.every((port) => port >= 1 && port <= PORT_MAX)
  return usable ? row : null
}

export function formatEnsembleRow(row: EnsembleRow): string {
  const { number, host, peerPort, electionPort, role, clientHost, clientPort } = row
  return `server.${number}=${host}:${peerPort}:${electionPort}:${role};${clientHost}:${clientPort}`
}

/** Formats the rows, one per line, sorted by member number. */
export const formatEnsembleRows = (rows: readonly EnsembleRow[]): string =>
  [...rows]
    .sort((a, b) => a.number - b.number)
    .map(formatEnsembleRow)
    .join('\n')

/** The data of `/zookeeper/config`. */
export interface EnsembleConfig {
  readonly rows: readonly EnsembleRow[]
  /** The zxid of the log entry that set these rows. ZooKeeper's text calls it `version`. */
  readonly version: number
}

export const ensembleConfigToText = ({ rows, version }: EnsembleConfig): string =>
  `${formatEnsembleRows(rows)}\nversion=${version.toString(16)}`

/** Parses the data of `/zookeeper/config`, or returns null if it is invalid. */
export function parseEnsembleConfig(text: string): EnsembleConfig | null {
  const lines = text.split('\n').filter((line) => line.trim() !== '')
  // 13 hex digits are 52 bits, which a `number` holds exactly.
  const [, version] = /^version=([0-9a-f]{1,13})$/i.exec(lines.pop() ?? '') ?? []
  const rows = lines.map(parseEnsembleRow)
  if (version === undefined || !rows.every((row) => row !== null) || rows.length === 0) return null
  return { rows, version: Number.parseInt(version, 16) }
}

const splitRows = (text: string): string[] => text.split(/[,\n]/).filter((part) => part.trim() !== '')

/**
 * Whether the text is a list of `server.N=...` rows with valid syntax. The ranges of the numbers are not
 * checked.
 */
export const hasEnsembleRowSyntax = (text: string): boolean =>
  splitRows(text).every((part) => ROW.test(part.trim()))

/**
 * Parses rows separated by commas or newlines. Returns null if a row is invalid, or a member number occurs
 * twice.
 */
export function parseEnsembleRows(text: string): readonly EnsembleRow[] | null {
  const rows = splitRows(text).map(parseEnsembleRow)
  if (!rows.every((row) => row !== null)) return null
  return new Set(rows.map(({ number }) => number)).size === rows.length ? rows : null
}

/**
 * Returns the members that a `reconfig` request asks for, or null if the request is invalid. `joining` and
 * `newMembers` list rows, and `leaving` lists member numbers. An empty string means that none are given.
 */
export function rowsAfterReconfig(
  current: readonly EnsembleRow[],
  {
    joining,
    leaving,
    newMembers,
  }: { readonly joining: string; readonly leaving: string; readonly newMembers: string },
): readonly EnsembleRow[] | null {
  const replacesAll = newMembers !== ''
  // A request must give either a complete new list or changes to the current one, and not both.
  if (replacesAll === (joining !== '' || leaving !== '')) return null
  const rows = replacesAll ? parseEnsembleRows(newMembers) : changedRows(current, joining, leaving)
  return rows?.some(({ role }) => role === 'participant') ? rows : null
}

function changedRows(
  current: readonly EnsembleRow[],
  joining: string,
  leaving: string,
): readonly EnsembleRow[] | null {
  const added = parseEnsembleRows(joining)
  const leavingNumbers = leaving.split(',').filter((part) => part.trim() !== '')
  if (added === null || leavingNumbers.some((part) => !/^\s*\d{1,3}\s*$/.test(part))) return null
  const numbers = new Set([...added.map(({ number }) => number), ...leavingNumbers.map(Number)])
  // No member may be named twice, for example as both joining and leaving.
  if (numbers.size !== added.length + leavingNumbers.length) return null
  return [...current.filter(({ number }) => !numbers.has(number)), ...added]
}
