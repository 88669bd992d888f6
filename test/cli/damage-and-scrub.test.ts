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
const MARKED = { marks: [{ chain: 'c0', reason: 'a bad row' }] }
const REPAIRED = { repairs: 1, lastRepair: { chain: 'c0', reason: 'a bad row', atWallMs: NOW_MS } }
const ENDED = {
  order: null,
  isRunning: false,
  rows: 10,
  share: 1,
  beganAtWallMs: NOW_MS - DAY_MS,
  endedAtWallMs: NOW_MS - DAY_MS,
  differences: [],
}

/** Builds the statuses of three members. `scrub` overrides `ENDED`, and `damage` overrides `NO_DAMAGE`. */
const serversWith = (scrub: object, damage: Record<string, object> = {}): ServerStatus[] =>
  ['n1', 'n2', 'n3'].map((server) => ({
    server,
    error: null,
    status: statusOfServer(server, {
      cluster: CLUSTER,
      damage: { ...NO_DAMAGE, ...damage[server] },
      replicas: [replicaFields({ epoch: 4, scrub: { ...ENDED, ...scrub } })],
    } as object),
  }))

const clusterOf = (servers: ServerStatus[]) => ({ servers, chains: collectReportedChains(servers) })
const problemsOf = (servers: ServerStatus[]) => describeDamageProblems(clusterOf(servers), NOW_MS)

describe('health', () => {
  test('reports a repair and the last scrub, but not as problems', () => {
    const servers = serversWith({}, { n2: REPAIRED })
    expect(problemsOf(servers)).toEqual([])
    expect(describeRepairsAndScrubs(clusterOf(servers))).toEqual([
      'n2 had damaged data of c0, and was repaired at 2030-01-10T00:00:00Z: a bad row',
      'the last scrub of c0 ended at 2030-01-09T00:00:00Z',
    ])
  })

  const divergedStore = { path: '/data/aside/x', cause: 'diverged', chain: 'c0', bytes: 1 }
  const damagedLog = { path: '/data/aside/y', cause: 'log', chain: null, bytes: 1 }
  test.each([
    [
      'one damaged member',
      serversWith({}, { n2: MARKED }),
      /^n2 has damaged data of c0: a bad row\. It is being rebuilt/,
    ],
    [
      'damage at all members',
      serversWith({}, { n1: MARKED, n2: MARKED, n3: MARKED }),
      /cannot be rebuilt\. Do not empty/,
    ],
    [
      'a store that was set aside',
      serversWith({}, { n3: { aside: [divergedStore] } }),
      /^n3 keeps .* in \/data\/aside\/x .* remove that folder/,
    ],
    [
      'a log that was set aside',
      serversWith({}, { n3: { aside: [damagedLog] } }),
      /^n3 keeps a damaged log .* it deletes that folder once other/,
    ],
    [
      'an unresolved difference',
      serversWith({ differences: ['a key is odd'] }),
      /a key is odd\. Nothing shows which is right/,
    ],
    [
      'an overdue scrub',
      serversWith({ endedAtWallMs: NOW_MS - 8 * DAY_MS }),
      /^no scrub of c0 has ended for 8 days/,
    ],
    [
      'a scrub that never ends',
      serversWith({ endedAtWallMs: 0, beganAtWallMs: NOW_MS - 9 * DAY_MS }),
      /for 9 days/,
    ],
  ])('reports %s', (_, servers, text) => {
    expect(problemsOf(servers)[0]).toMatch(text)
  })

  test('does not promise a rebuild on a disk that has failed', () => {
    const servers = serversWith({}, { n2: MARKED }).map((one) =>
      one.server === 'n2' && one.status ? { ...one, status: { ...one.status, storage: 'deleted' } } : one,
    )
    expect(problemsOf(servers)).toEqual([expect.stringContaining('replace that server')])
  })
})

// The second argument of `onStatuses` is the time of the poll, in ms. `order` is the id of a requested scrub.
describe('catenary scrub', () => {
  const follow = (before = serversWith({})) =>
    new ScrubFollower({ order: 'mine', chains: ['c0'], before, stallTimeoutMs: 1000 })

  test('waits for its own scrub, and does not report an earlier repair', () => {
    const follower = follow(serversWith({}, { n2: REPAIRED }))
    follower.onStatuses(serversWith({}, { n2: REPAIRED }), 0)
    expect(follower.isOver).toBe(false)
    follower.onStatuses(serversWith({ order: 'mine' }, { n2: REPAIRED }), 1)
    expect(follower).toMatchObject({ isOver: true, findings: [], rows: 10, share: 1 })
  })

  test('reports damage that was found and repaired between two polls', () => {
    const follower = follow()
    follower.onStatuses(serversWith({ order: 'mine' }, { n2: REPAIRED }), 0)
    expect(follower.findings).toEqual([expect.stringMatching(/^n2 had damaged data/)])
  })

  test('names a server that does not answer, and waits for one that is out of its chain', () => {
    /** n1 to n3 have finished the scrub. n4 has data of the chain but is not a member, and n5 is down. */
    const withOthers = (scrub: object): ServerStatus[] => {
      const replicas = [replicaFields({ epoch: 4, holdsData: true, scrub: { ...ENDED, ...scrub } })]
      return [
        ...serversWith({ order: 'mine' }),
        { server: 'n4', error: null, status: statusOfServer('n4', { replicas } as object) },
        { server: 'n5', error: new Error('no answer'), status: null },
      ]
    }
    const [finished, stalled] = [follow(), follow()]
    for (const follower of [finished, stalled]) follower.onStatuses(withOthers({}), 0)
    expect(finished.isOver).toBe(false)

    // In one case, n4 finishes its own check.
    finished.onStatuses(withOthers({ order: 'mine' }), 1)
    expect(finished.skipped.join('\n')).toMatch(
      /^n4 is out of c0, and has checked only.*\nn5 does not answer/,
    )

    // In the other case, n4 has not begun when the stall timeout ends.
    stalled.onStatuses(withOthers({}), 1000)
    expect(stalled.findings).toEqual([])
    expect(stalled.skipped[0]).toMatch(/^n4 .* was skipped/)
  })

  test('gives up only if the scrub makes no progress', () => {
    const follower = follow()
    // The count of rows grows at each poll. Then it stays the same for the whole stall timeout.
    for (const atMs of [0, 900, 1800])
      follower.onStatuses(serversWith({ order: 'mine', isRunning: true, rows: atMs }), atMs)
    expect(follower.isOver).toBe(false)
    follower.onStatuses(serversWith({ order: 'mine', isRunning: true, rows: 1800 }), 2800)
    expect(follower.findings).toEqual([expect.stringContaining('makes no progress')])
  })
})
