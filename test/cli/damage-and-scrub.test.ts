import { describe, expect, test } from 'vitest'
import { collectReportedChains } from '../../cli/cluster/cluster-status.ts'
import { ScrubFollower } from '../../cli/cluster/scrub-follower.ts'
import { DAY_MS } from '../../cli/health/cluster-state.ts'
import { describeDamageProblems, describeRepairsAndScrubs } from '../../cli/health/damage.ts'
import type { ServerStatus } from '../../client/index.ts'
import { CLUSTER } from '../support/cluster-options.ts'
import { replicaFields, statusOfServer } from '../support/statuses.ts'

const NOW_MS = Date.parse('2030-01-10T00:00:00Z')
const NO_DAMAGE = { marks: [], found: 0, repairs: 0, lastRepair: null, aside: [] }
/** A server marks its replica of a chain when it finds it damaged. */
const MARKED = { marks: [{ chain: 'c0', reason: 'a bad row' }] }
const REPAIRED = { repairs: 1, lastRepair: { chain: 'c0', reason: 'a bad row', atWallMs: NOW_MS } }
/** A scrub that nobody has ordered. It ended a day ago, after it had read all ten rows. */
const ENDED = {
  order: null,
  isRunning: false,
  rows: 10,
  share: 1,
  beganAtWallMs: NOW_MS - DAY_MS,
  endedAtWallMs: NOW_MS - DAY_MS,
  differences: [],
}

interface Overrides {
  readonly scrub?: object
  readonly replica?: object
  readonly damage?: Record<string, object>
}

/**
 * Builds the statuses of n1 to n3, the members of c0. `scrub` overrides fields of `ENDED` at all of them, and
 * `damage` overrides fields of `NO_DAMAGE` at the servers that it names.
 */
const serversWith = ({ scrub = {}, replica = {}, damage = {} }: Overrides = {}): ServerStatus[] =>
  ['n1', 'n2', 'n3'].map((server) => ({
    server,
    error: null,
    status: statusOfServer(server, {
      cluster: CLUSTER,
      damage: { ...NO_DAMAGE, ...damage[server] },
      replicas: [replicaFields({ epoch: 4, scrub: { ...ENDED, ...scrub }, ...replica })],
    } as object),
  }))

const clusterOf = (servers: ServerStatus[]) => ({ servers, chains: collectReportedChains(servers) })
const problemsOf = (servers: ServerStatus[]) => describeDamageProblems(clusterOf(servers), NOW_MS)

describe('health', () => {
  test('reports a repair and the last scrub, but not as problems', () => {
    const servers = serversWith({ damage: { n2: REPAIRED } })
    expect(problemsOf(servers)).toEqual([])
    expect(describeRepairsAndScrubs(clusterOf(servers))).toEqual([
      'n2 had damaged data of c0, and was repaired at 2030-01-10T00:00:00Z: a bad row',
      'the last scrub of c0 ended at 2030-01-09T00:00:00Z',
    ])
  })

  test.each([
    [0.5, '50 %'],
    [1, 'all keys have been read once. Other rows follow, and any ranges that a member has missed'],
  ])('says what a running scrub with a share of %d does', (share, text) => {
    const servers = serversWith({ scrub: { isRunning: true, share } })
    expect(describeRepairsAndScrubs(clusterOf(servers))).toContain(`c0 is being scrubbed: ${text}`)
  })

  const divergedStore = { path: '/data/aside/x', cause: 'diverged', chain: 'c0', bytes: 1 }
  const damagedLog = { path: '/data/aside/y', cause: 'log', chain: null, bytes: 1 }
  test.each([
    [
      'one damaged member',
      serversWith({ damage: { n2: MARKED } }),
      /^n2 has damaged data of c0: a bad row\. It is being rebuilt/,
    ],
    [
      'damage at all members',
      serversWith({ damage: { n1: MARKED, n2: MARKED, n3: MARKED } }),
      /cannot be rebuilt\. Do not empty/,
    ],
    [
      'a store that was set aside',
      serversWith({ damage: { n3: { aside: [divergedStore] } } }),
      /^n3 keeps .* in \/data\/aside\/x .* remove that folder/,
    ],
    [
      'a log that was set aside',
      serversWith({ damage: { n3: { aside: [damagedLog] } } }),
      /^n3 keeps a damaged log .* it deletes that folder once other/,
    ],
    [
      'an unresolved difference',
      serversWith({ scrub: { differences: ['a key is odd'] } }),
      /a key is odd\. Nothing shows which is right/,
    ],
    [
      'a majority that serves',
      serversWith({ scrub: { differences: ['a key is odd'], majority: ['n1', 'n3'] } }),
      /a key is odd\. The majority n1 and n3 serves/,
    ],
    [
      'an overdue scrub',
      serversWith({ scrub: { endedAtWallMs: NOW_MS - 8 * DAY_MS } }),
      /^no scrub of c0 has ended for 8 days/,
    ],
    [
      'a scrub that never ends',
      serversWith({ scrub: { endedAtWallMs: 0, beganAtWallMs: NOW_MS - 9 * DAY_MS } }),
      /for 9 days/,
    ],
  ])('reports %s', (_, servers, text) => {
    expect(problemsOf(servers)[0]).toMatch(text)
  })

  test('does not promise a rebuild on a disk that has failed', () => {
    const servers = serversWith({ damage: { n2: MARKED } }).map((one) =>
      one.server === 'n2' && one.status ? { ...one, status: { ...one.status, storage: 'deleted' } } : one,
    )
    expect(problemsOf(servers)).toEqual([expect.stringContaining('replace that server')])
  })
})

describe('catenary scrub', () => {
  const STALL_TIMEOUT_MS = 1000
  /** The replicas report the id of the order that has started their scrub. */
  const OURS = { order: 'mine' }

  /** `before` holds the statuses from before our order. */
  const follow = (before = serversWith()) =>
    new ScrubFollower({ ...OURS, chains: ['c0'], before, stallTimeoutMs: STALL_TIMEOUT_MS })
  const poll = (follower: ScrubFollower, { atMs }: { atMs: number }, servers: ServerStatus[]) =>
    follower.onStatuses(servers, atMs)

  test('waits for its own scrub, and does not report an earlier repair', () => {
    const damage = { n2: REPAIRED }
    const follower = follow(serversWith({ damage }))
    poll(follower, { atMs: 0 }, serversWith({ damage }))
    expect(follower.isOver).toBe(false)
    poll(follower, { atMs: 1 }, serversWith({ scrub: OURS, damage }))
    expect(follower).toMatchObject({ isOver: true, findings: [], rows: ENDED.rows, share: 1 })
  })

  test('reports damage that was found and repaired since the order', () => {
    const follower = follow()
    poll(follower, { atMs: 0 }, serversWith({ scrub: OURS, damage: { n2: REPAIRED } }))
    expect(follower.findings).toEqual([expect.stringMatching(/^n2 had damaged data/)])
  })

  /** n1 to n3 have finished our scrub. n4 has data of the chain but is not a member, and n5 is down. */
  const withN4AndN5 = ({ hasN4Finished }: { hasN4Finished: boolean }): ServerStatus[] => {
    const scrub = hasN4Finished ? { ...ENDED, ...OURS } : ENDED
    const replicas = [replicaFields({ epoch: 4, holdsData: true, scrub })]
    return [
      ...serversWith({ scrub: OURS }),
      { server: 'n4', error: null, status: statusOfServer('n4', { replicas } as object) },
      { server: 'n5', error: new Error('no answer'), status: null },
    ]
  }

  test('waits for a server that is out of its chain, and names it and a server that does not answer', () => {
    const follower = follow()
    poll(follower, { atMs: 0 }, withN4AndN5({ hasN4Finished: false }))
    expect(follower.isOver).toBe(false)
    poll(follower, { atMs: 1 }, withN4AndN5({ hasN4Finished: true }))
    expect(follower.skipped).toEqual([
      expect.stringMatching(/^n4 is out of c0, and has checked only/),
      expect.stringMatching(/^n5 does not answer/),
    ])
    expect([...follower.unreadServers]).toEqual(['n5'])
  })

  test('skips a server that is out of its chain if it has not begun within the stall timeout', () => {
    const follower = follow()
    poll(follower, { atMs: 0 }, withN4AndN5({ hasN4Finished: false }))
    poll(follower, { atMs: STALL_TIMEOUT_MS }, withN4AndN5({ hasN4Finished: false }))
    expect(follower.findings).toEqual([])
    expect(follower.skipped[0]).toMatch(/^n4 .* was skipped/)
    expect(follower.unreadServers).toContain('n4')
  })

  test('waits while the head compares the differing rows again', () => {
    const follower = follow()
    for (const recheckedRows of [1, 2, 3]) {
      const servers = serversWith({ scrub: { ...OURS, isRunning: true }, replica: { recheckedRows } })
      poll(follower, { atMs: recheckedRows * STALL_TIMEOUT_MS }, servers)
    }
    expect(follower.isOver).toBe(false)
  })

  test('gives up only if the scrub makes no progress', () => {
    const runningWith = ({ rows }: { rows: number }) =>
      serversWith({ scrub: { ...OURS, isRunning: true, rows } })
    const follower = follow()
    // The scrub takes longer than the stall timeout, but it has read more rows at each poll.
    poll(follower, { atMs: 0 }, runningWith({ rows: 0 }))
    poll(follower, { atMs: 900 }, runningWith({ rows: 5 }))
    poll(follower, { atMs: 1800 }, runningWith({ rows: 8 }))
    expect(follower.isOver).toBe(false)
    poll(follower, { atMs: 1800 + STALL_TIMEOUT_MS }, runningWith({ rows: 8 }))
    expect(follower.findings).toEqual([expect.stringContaining('makes no progress')])
  })
})
