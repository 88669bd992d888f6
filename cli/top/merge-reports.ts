import {
  ACTIVITY_LIMITS,
  type BusyClient,
  type ClientIdentity,
  clientGroupId,
  type DelegationHolder,
  type HotKey,
  type OldPasswordClient,
  type SlowRequest,
  worstHolderFirst,
} from '../../protocol/activity.ts'
import { escapeToOneLine } from '../output/bytes-as-text.ts'
import type { ProcessAnswer, Unanswered } from './fetch-reports.ts'

/** The activity of a whole cluster, as `catenary top --json` prints it. Keys and names are escaped text. */
export interface ClusterActivity {
  readonly answered: readonly Pick<ProcessAnswer, 'kind' | 'name'>[]
  readonly unanswered: readonly Omit<Unanswered, 'type'>[]
  readonly clients: readonly BusyClient[]
  /** The hottest keys. `dirtyShare` is the share of a key's reads that found it dirty, from 0 to 1. */
  readonly keys: readonly (HotKey & { readonly dirtyShare: number })[]
  readonly slowRequests: readonly (SlowRequest & { readonly server: string })[]
  readonly oldPasswordClients: readonly OldPasswordClient[]
  /** The clients that hold delegations for a cache or a mirror. */
  readonly holders: readonly DelegationHolder[]
}

/** Adds up the reports of all processes. Each list begins with its busiest, newest or worst row. */
export function mergeReports(answers: readonly ProcessAnswer[]): ClusterActivity {
  const answered = answers.filter((answer) => answer.type === 'answered')
  return {
    answered: answered.map(({ kind, name }) => ({ kind, name })),
    unanswered: answers
      .filter((answer) => answer.type !== 'answered')
      .map(({ kind, name, reason }) => ({ kind, name, reason })),
    clients: mergeClients(answered.flatMap(({ report }) => report.clients)),
    keys: mergeKeys(answered.flatMap(({ report }) => report.keys)),
    slowRequests: answered
      .flatMap(({ name, report }) => report.slowRequests.map((request) => ({ server: name, ...request })))
      .map((request) => ({ ...withEscapedName(request), key: request.key && escapeBytes(request.key) }))
      .sort((a, b) => b.endedAtWallMs - a.endedAtWallMs),
    oldPasswordClients: mergeOldPasswordClients(answered.flatMap(({ report }) => report.oldPasswordClients)),
    holders: mergeHolders(answered.flatMap(({ report }) => report.holders ?? [])),
  }
}

/** Adds up the rows of each client. Sorting first lets a client keep the address of its busiest row. */
const mergeClients = (rows: BusyClient[]): BusyClient[] =>
  mergeByClient(rows.sort(busiestFirst), (a, b) => ({
    client: a.client,
    requestsPerSecond: a.requestsPerSecond + b.requestsPerSecond,
    writesPerSecond: a.writesPerSecond === null ? null : a.writesPerSecond + (b.writesPerSecond ?? 0),
    errorsPerSecond: a.errorsPerSecond + b.errorsPerSecond,
  })).sort(busiestFirst)

const mergeClientsOfKey = (rows: HotKey['clients']): HotKey['clients'] =>
  mergeByClient([...rows].sort(busiestFirst), (a, b) => ({
    client: a.client,
    requestsPerSecond: a.requestsPerSecond + b.requestsPerSecond,
  })).sort(busiestFirst)

const mergeOldPasswordClients = (rows: readonly OldPasswordClient[]): OldPasswordClient[] =>
  mergeByClient(rows, (a, b) => ({
    client: (a.lastSeenMsAgo <= b.lastSeenMsAgo ? a : b).client,
    openConnections: a.openConnections + b.openConnections,
    lastSeenMsAgo: Math.min(a.lastSeenMsAgo, b.lastSeenMsAgo),
  })).sort((a, b) => a.lastSeenMsAgo - b.lastSeenMsAgo)

/** Merges holders by id and user, so that one that delays writes is told apart from others on its host. */
function mergeHolders(rows: DelegationHolder[]): DelegationHolder[] {
  const add = (a: DelegationHolder, b: DelegationHolder): DelegationHolder => ({
    id: a.id,
    client: a.client,
    prefixes: [...new Set([...a.prefixes, ...b.prefixes])].slice(0, ACTIVITY_LIMITS.prefixesMax),
    hasCache: a.hasCache || b.hasCache,
    waitedMs: a.waitedMs + b.waitedMs,
    longestWaitMs: Math.max(a.longestWaitMs, b.longestWaitMs),
    lateCount: a.lateCount + b.lateCount,
    pausedForMs: Math.max(a.pausedForMs, b.pausedForMs),
  })
  return mergeRows(rows.sort(worstHolderFirst), ({ id, client }) => `${id} ${client.user}`, add)
    .sort(worstHolderFirst)
    .slice(0, ACTIVITY_LIMITS.rowsMax)
    .map((row) => ({
      ...withEscapedName(row),
      id: escapeBytes(row.id),
      prefixes: row.prefixes.map(escapeBytes),
    }))
}

function mergeKeys(rows: readonly HotKey[]): ClusterActivity['keys'] {
  const add = (a: HotKey, b: HotKey): HotKey => ({
    key: a.key,
    readsPerSecond: a.readsPerSecond + b.readsPerSecond,
    writesPerSecond: a.writesPerSecond + b.writesPerSecond,
    dirtyReadsPerSecond: a.dirtyReadsPerSecond + b.dirtyReadsPerSecond,
    clients: [...a.clients, ...b.clients],
  })
  return mergeRows(rows, ({ key }) => key, add)
    .map((row) => ({
      ...row,
      key: escapeBytes(row.key),
      // The two rates are separate estimates, so their ratio can exceed 1.
      dirtyShare: row.readsPerSecond === 0 ? 0 : Math.min(1, row.dirtyReadsPerSecond / row.readsPerSecond),
      clients: mergeClientsOfKey(row.clients),
    }))
    .sort((a, b) => b.readsPerSecond + b.writesPerSecond - (a.readsPerSecond + a.writesPerSecond))
}

/** Merges the rows of each client (see `clientGroupId`), and escapes the clients' names. */
const mergeByClient = <Row extends { client: ClientIdentity }>(
  rows: readonly Row[],
  add: (a: Row, b: Row) => Row,
): Row[] => mergeRows(rows, ({ client }) => clientGroupId(client), add).map(withEscapedName)

/** Combines all rows for which `identify` returns the same text into one row, with `add`. */
function mergeRows<Row>(
  rows: readonly Row[],
  identify: (row: Row) => string,
  add: (a: Row, b: Row) => Row,
): Row[] {
  const merged = new Map<string, Row>()
  for (const row of rows) {
    const earlier = merged.get(identify(row))
    merged.set(identify(row), earlier === undefined ? row : add(earlier, row))
  }
  return [...merged.values()]
}

const busiestFirst = (a: { requestsPerSecond: number }, b: { requestsPerSecond: number }): number =>
  b.requestsPerSecond - a.requestsPerSecond

/** Escapes a key or a name of a report, which has one character for each byte. */
const escapeBytes = (bytes: string): string => escapeToOneLine(Buffer.from(bytes, 'latin1'))

const withEscapedName = <Row extends { client: ClientIdentity }>(row: Row): Row => ({
  ...row,
  client: { ...row.client, name: escapeBytes(row.client.name) },
})
