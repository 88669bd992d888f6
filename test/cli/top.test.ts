/** Tests how `catenary top` merges the activity reports of the servers, and how it prints the result. */
import { describe, expect, test } from 'vitest'
import type { ProcessAnswer } from '../../cli/top/fetch-reports.ts'
import { formatActivity } from '../../cli/top/format-activity.ts'
import { mergeReports } from '../../cli/top/merge-reports.ts'
import type { ActivityReport, ClientIdentity } from '../../protocol/activity.ts'

const CLIENT: ClientIdentity = {
  listener: 'native',
  address: '192.168.100.200:54321',
  user: 'app',
  name: 'shop',
  usesOldPassword: false,
}
const EMPTY: ActivityReport = { clients: [], keys: [], slowRequests: [], oldPasswordClients: [] }

const answer = (name: string, report: Partial<ActivityReport>): ProcessAnswer => ({
  type: 'answered',
  kind: 'server',
  name,
  report: { ...EMPTY, ...report },
})

/** Returns the report about a client that reads one key 100 times a second. */
const reading = (client: ClientIdentity, key: string, { dirtyReadsPerSecond = 0 } = {}) => ({
  clients: [{ client, requestsPerSecond: 100, writesPerSecond: 0, errorsPerSecond: 0 }],
  keys: [
    {
      key,
      readsPerSecond: 100,
      writesPerSecond: 0,
      dirtyReadsPerSecond,
      clients: [{ client, requestsPerSecond: 100 }],
    },
  ],
})

test('the rates of a client and of a key are added up over all servers', () => {
  // Connections that differ only in their port count as one client.
  const otherConnection = { ...CLIENT, address: '192.168.100.200:40000' }
  const { clients, keys } = mergeReports([
    answer('n1', reading(CLIENT, 'k', { dirtyReadsPerSecond: 50 })),
    answer('n2', reading(otherConnection, 'k')),
  ])
  expect(clients).toMatchObject([{ requestsPerSecond: 200 }])
  // 50 of the 200 reads have met the key dirty.
  expect(keys).toMatchObject([
    { readsPerSecond: 200, dirtyShare: 0.25, clients: [{ requestsPerSecond: 200 }] },
  ])
})

test('hostile keys and names are escaped and shortened, and the address stays whole', () => {
  // These characters would clear the screen, break the line, and begin a control sequence.
  const hostile = '\x1b[2J\n\x9b'.repeat(80)
  const text = formatActivity(mergeReports([answer('n1', reading({ ...CLIENT, name: hostile }, hostile))]))
  // Each line has at most 100 characters, all of them printable ASCII.
  for (const line of text.split('\n')) expect(line).toMatch(/^[ -~]{0,100}$/)
  // The key's row begins with the escaped key, and names its client.
  expect(text).toMatch(/^\\x1b.*192\.168\.100\.200:54321/m)
})

// A holder is a client that caches or mirrors keys, so that writes of those keys wait for it.
describe('holders', () => {
  const punctual = {
    client: CLIENT,
    prefixes: [''], // all keys
    hasCache: true,
    waitedMs: 900,
    longestWaitMs: 5,
    lateCount: 0,
    pausedForMs: 0,
  }
  const late = { ...punctual, id: 'late', hasCache: false, waitedMs: 400, longestWaitMs: 250, lateCount: 3 }
  const punctualAt = (head: string) =>
    Array.from({ length: 99 }, (_, i) => ({ ...punctual, id: `${head} ${i}` }))
  /** Each of two heads reports 99 punctual holders of its own, and the same late one, which n2 has paused. */
  const merge = () =>
    mergeReports([
      answer('n1', { holders: [...punctualAt('n1'), { ...late, prefixes: ['\x1b/'] }] }),
      answer('n2', { holders: [...punctualAt('n2'), { ...late, prefixes: ['flags/'], pausedForMs: 4500 }] }),
    ])

  test('are added up over all heads, and the paused one comes first', () => {
    expect(merge().holders[0]).toMatchObject({
      id: 'late',
      waitedMs: 2 * late.waitedMs,
      longestWaitMs: late.longestWaitMs,
      lateCount: 2 * late.lateCount,
      pausedForMs: 4500,
    })
  })

  test('are cut to 100, although the heads report 199 different ones', () => {
    expect(merge().holders).toHaveLength(100)
  })

  test('are printed with their prefixes, waits and client', () => {
    const lines = formatActivity(merge()).split('\n')
    const lateRow = lines.findIndex((line) => line.startsWith('flags/ \\x1b/'))
    // The waits and the counts of both heads are added up. The pause of 4,500 ms is rounded up.
    const cells = { waited: '800 ms', longestWait: '250 ms', lateCount: '6', pausedFor: '5 s' }
    expect(lines[lateRow]).toMatch(new RegExp(Object.values(cells).join(' +')))
    expect(lines[lateRow]).toMatch(/native +192.168.100.200:54321 +app +shop$/)
    const firstPunctualRow = lateRow + 1
    expect(lines[firstPunctualRow]).toContain('(all keys) (cache)')
  })
})

test('top does not say that an old password is unused while a server is silent', () => {
  const silent = { type: 'unanswered', kind: 'server', name: 'n2', reason: 'it is down' } as const
  expect(formatActivity(mergeReports([answer('n1', {})]))).toContain('No client uses an old password')
  const text = formatActivity(mergeReports([answer('n1', {}), silent]))
  expect(text).toContain('! server n2 did not answer: it is down')
  expect(text).not.toContain('No client uses an old password')
})

test('a small screen counts all clients with an old password, and shows those that fit', () => {
  const oldPasswordClients = Array.from({ length: 500 }, (_, i) => ({
    client: { ...CLIENT, name: `shop-${i}`, usesOldPassword: true },
    openConnections: 2,
    lastSeenMsAgo: 0,
  }))
  const screen = { columns: 80, rows: 18 }
  const text = formatActivity(mergeReports([answer('n1', { oldPasswordClients })]), screen)
  expect(text).toContain('Clients with an old password: 500. Open connections: 1000.')
  expect(text).toMatch(/shop-\d+/)
  expect(text.split('\n').length).toBeLessThan(screen.rows) // the cursor needs the last row
})
