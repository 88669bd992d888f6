/**
 * Tests when the planner demotes a member whose disk, links or CPU are slow.
 *
 * - `config(epoch, members, joiner)` lists the members from head to tail.
 * - `planOnce` returns `<step>: <new members>` or `nothing: <reason>`.
 * - `planUntilStep` plans for up to 12 s, and also returns the delay: `500 ms, <step>: ...`.
 * - Among the members, `n1-` is leaving, `n1*` does not serve yet, and `+n1` is joining.
 * - `health(server, links, own)` is a server's report. `shortestMs` is the best round trip that a link ever
 *   had. `lagMs` and `loadMs` are the event loop's lag while the process is idle, and while it is busy.
 *   Whatever is not given is healthy: a sync and a round trip then take 1 ms.
 * - The time is 100,000 ms unless `nowMs` is given.
 * - A chain wants three members, unless the replication `factor` is given.
 */
import { describe, expect, test } from 'vitest'
import { checkConfigProposalSafety } from '../../../coordinator/manager/assertions.ts'
import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import { newPlannerState } from '../../../coordinator/manager/planner-state.ts'
import type { ServerRegistration } from '../../../protocol/cluster.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import {
  C0,
  config,
  FOUR_SERVERS,
  health,
  planOnce,
  planUntilStep,
  report,
  server,
  THREE_SERVERS,
  view,
} from './sketch.ts'

const chain = config(5, 'n1 n2 n3')
const slowDisk = (id: string, syncMs = 300) => health(id, {}, { syncMs })

describe('a slow member', () => {
  test.each([
    // A member that is 50 ms slower than the others is demoted after 8 s. Twice the delay halves that wait,
    // down to 2 s. The patterns allow for one more planning interval of 50 ms.
    [45, /^nothing/],
    [51, /^80[05]0 ms, demote: n1 n2- n3/],
    [101, /^40[05]0 ms, demote/],
    [5_000, /^20[05]0 ms, demote/],
  ])('leaves sooner the slower it is: syncs of %i ms', (syncMs, expected) => {
    const reports = [health('n1'), slowDisk('n2', syncMs), health('n3')]
    expect(planUntilStep({ servers: THREE_SERVERS, chain, health: reports })).toMatch(expected)
  })

  test('stays if an operator has turned demotions off', () => {
    expect(
      planUntilStep({ servers: THREE_SERVERS, chain, health: [slowDisk('n2')], demoteSlow: false }),
    ).toMatch(/^nothing/)
  })

  test('is demoted for a slow disk even if it is busy', () => {
    // The load delays probes by only about 10 ms, so it does not explain syncs of 210 ms.
    const busy = health('n1', { n2: { roundTripMs: 10 } }, { syncMs: 210, isBusy: true })
    expect(planUntilStep({ servers: THREE_SERVERS, chain, health: [busy] })).toMatch(/demote: n1- n2 n3/)
  })

  test('is demoted for slow links even if it is busy', () => {
    const slow = { roundTripMs: 200, shortestMs: 0.3 }
    const busy = { isBusy: true, loadMs: 3 }
    const reports = [
      health('n1', { n2: slow, n3: {} }, busy),
      health('n2', { n1: slow, n3: slow }, busy),
      health('n3', { n1: {}, n2: slow }, busy),
    ]
    expect(planUntilStep({ servers: THREE_SERVERS, chain, health: reports })).toMatch(/demote: n1 n2- n3/)
  })

  test.each([
    ['no crowd of mirrors', {}, /demote: n1- n2 n3/],
    ['a crowd', { isCrowded: true }, /^nothing/],
    ['a crowd and a slow disk', { isCrowded: true, syncMs: 500 }, /demote: n1- n2 n3/],
  ])('may be a head whose probes wait: it has %s', (_, own, expected) => {
    const slow = { roundTripMs: 200, shortestMs: 0.3 }
    const reports = [
      health('n1', { n2: slow, n3: slow }, { isBusy: true, ...own }),
      health('n2', { n1: slow, n3: {} }),
      health('n3', { n1: slow, n2: {} }),
    ]
    expect(planUntilStep({ servers: THREE_SERVERS, chain, health: reports })).toMatch(expected)
  })

  test.each([
    [0, /demote: n1 n2- n3/],
    [150, /^nothing/],
  ])('is compared with the jitter of the other links, here %i ms', (jitterMs, expected) => {
    // The links of n2 take 200 ms. That is not slow if the link between n1 and n3 varies by 150 ms, too.
    const [slow, other] = [{ roundTripMs: 200, jitterMs: 150 }, { jitterMs }]
    const reports = [
      health('n1', { n2: slow, n3: other }),
      health('n2', { n1: slow, n3: slow }),
      health('n3', { n1: other, n2: slow }),
    ]
    expect(planUntilStep({ servers: THREE_SERVERS, chain, health: reports })).toMatch(expected)
  })

  test('TwoServeOn: in a chain of two, a spare serves first', () => {
    const state = newPlannerState()
    const sketch = { servers: THREE_SERVERS, factor: 2, health: [slowDisk('n1')] }
    const pair = config(5, 'n1 n2')
    const withoutSpare = { ...sketch, servers: THREE_SERVERS.slice(0, 2) }
    expect(planUntilStep({ ...withoutSpare, chain: pair })).toMatch(/n1 is slow, but stays/)
    expect(planUntilStep({ ...sketch, chain: pair }, state)).toMatch(/join: n1 n2 \+n3/)
    // n1 stays while n3 joins, and until n3 serves.
    const later = { ...sketch, nowMs: 103_000 }
    expect(planOnce({ ...later, chain: config(6, 'n1 n2', 'n3') }, state)).toMatch(/^nothing/)
    expect(planOnce({ ...later, chain: config(7, 'n1 n2 n3*') }, state)).toMatch(/^nothing/)
    expect(planOnce({ ...later, chain: config(8, 'n1 n2 n3') }, state)).toBe('demote: n1- n2 n3')
  })

  test('a head finishes its writes before it is dropped', () => {
    const state = newPlannerState()
    const sketch = { servers: THREE_SERVERS, health: [slowDisk('n1')] }
    expect(planUntilStep({ ...sketch, chain }, state)).toMatch(/demote: n1- n2 n3/)
    const later = { ...sketch, chain: config(6, 'n1- n2 n3'), nowMs: 103_000 }
    expect(planOnce(later, state)).toMatch(/^nothing/)
    expect(planOnce({ ...later, reports: [report('n1', 6, 'left')] }, state)).toBe('drop-left: n2 n3')
  })

  test('is the one that leaves if the chain must shrink to one member', () => {
    const sketch = { servers: THREE_SERVERS, factor: 1, chain: config(5, 'n1 n2'), health: [slowDisk('n1')] }
    expect(planUntilStep(sketch)).toMatch(/leave: n1- n2$/)
  })

  test('is the one that leaves a chain with a surplus member, after the usual wait', () => {
    // The wait for a delay of 100 ms is 4 s. Meanwhile the healthy tail is not asked to leave.
    const sketch = { servers: FOUR_SERVERS, chain: config(5, 'n1 n2 n3 n4'), health: [slowDisk('n2', 101)] }
    expect(planUntilStep(sketch)).toMatch(/^40[05]0 ms, demote: n1 n2- n3 n4$/)
  })

  test('TwoServeOn: the assertions refuse a demotion that leaves one member', () => {
    // 7 is the dataVersion that `view` gives to the znode of the configuration.
    const proposal = { chain: C0, config: config(6, 'n1 n2-'), expectedVersion: 7, reason: 'wrong' }
    const clusterView = view({ servers: THREE_SERVERS, chain: config(5, 'n1 n2') })
    const demote = () => checkConfigProposalSafety(clusterView, { ...proposal, step: 'demote' })
    expect(demote).toThrow(/TwoServeOn/)
  })

  test('in a chain of two, the spare shows whose links are slow', () => {
    const state = newPlannerState()
    const slow = { roundTripMs: 200 }
    // The link between the members is slow. The spare n3 has a slow link to n1, and a quick one to n2.
    const reports = [health('n1', { n2: slow, n3: slow }), health('n2', { n3: 'answers' })]
    const sketch = { servers: THREE_SERVERS, factor: 2, health: reports }
    expect(planUntilStep({ ...sketch, chain: config(5, 'n1 n2') }, state)).toMatch(/join: n1 n2 \+n3/)
    const withN3Serving = { ...sketch, chain, nowMs: 103_000 }
    expect(planUntilStep(withN3Serving, state)).toMatch(/demote: n1- n2 n3/)
  })

  test('in a chain of two, a slow link does not bring in a spare whose links take even longer', () => {
    const far = { roundTripMs: 300, shortestMs: 300 }
    const reports = [health('n1', { n2: { roundTripMs: 200 } }), health('n3', { n1: far, n2: far })]
    const sketch = { servers: THREE_SERVERS, factor: 2, health: reports, chain: config(5, 'n1 n2') }
    expect(planUntilStep(sketch)).toMatch(/^nothing/)
  })

  test('a join is cancelled if the joiner lacks CPU time, but not if its syncs are slow while it copies', () => {
    const sketch = { servers: FOUR_SERVERS, chain: config(5, 'n1 n2', 'n3') }
    expect(planUntilStep({ ...sketch, health: [health('n3', {}, { lagMs: 190 })] })).toMatch(
      /cancel-join: n1 n2/,
    )
    expect(planUntilStep({ ...sketch, health: [slowDisk('n3')] })).toMatch(/^nothing/)
  })
})

describe('a distant tail', () => {
  /** Reports in which a round trip from the tail n3 takes 400 ms now, and took `shortestMs` at best. */
  const distantTailReports = (shortestMs: number) => {
    const link = { roundTripMs: 400, shortestMs }
    return [health('n1', { n2: 'answers' }), health('n3', { n1: link, n2: link })]
  }
  /** Registers a server for each letter: with `aab`, n1 and n2 are in site a, and n3 is in site b. */
  const serversInSites = (sites: string) => [...sites].map((site, i) => ({ ...server(`n${i + 1}`), site }))

  test('stays if it is in another site, even if that site used to be nearer', () => {
    expect(planUntilStep({ servers: serversInSites('aab'), chain, health: distantTailReports(1) })).toMatch(
      /^nothing/,
    )
  })

  test('is demoted if it is in the same site, or if another server of its site is much nearer', () => {
    expect(planUntilStep({ servers: serversInSites('aaa'), chain, health: distantTailReports(400) })).toMatch(
      /demote: n1 n2 n3-/,
    )
    const nearerServer = health('n4', { n2: { roundTripMs: 80 } })
    expect(
      planUntilStep({
        servers: serversInSites('aabb'),
        chain,
        health: [...distantTailReports(80), nearerServer],
      }),
    ).toMatch(/demote: n1 n2 n3-/)
  })

  test('raises the delay at which another member counts as slow', () => {
    // A member is slow if it makes a write take four times as long. The round trip is 400 ms, so the limit
    // for its own delay is about 1,200 ms.
    const far = { roundTripMs: 400, shortestMs: 400 }
    const withSyncs = (syncMs: number) => [slowDisk('n1', syncMs), health('n3', { n1: far, n2: far })]
    expect(planUntilStep({ servers: serversInSites('aab'), chain, health: withSyncs(1_100) })).toMatch(
      /^nothing/,
    )
    expect(planUntilStep({ servers: serversInSites('aab'), chain, health: withSyncs(1_300) })).toMatch(
      /demote: n1- n2 n3/,
    )
  })

  test('is not put next to a member of its site if their link is slow', () => {
    // n1 and n3 share a site. The chain would rotate to make them neighbours, which begins with `yield`.
    const reports = [health('n1', { n3: { roundTripMs: 200 } })]
    expect(planUntilStep({ servers: serversInSites('aba'), chain, health: [] })).toMatch(/^0 ms, yield/)
    expect(planUntilStep({ servers: serversInSites('aba'), chain, health: reports })).toMatch(/^nothing/)
  })

  test('without sites, stays only if it has always been that far', () => {
    expect(planUntilStep({ servers: THREE_SERVERS, chain, health: distantTailReports(400) })).toMatch(
      /^nothing/,
    )
    expect(planUntilStep({ servers: THREE_SERVERS, chain, health: distantTailReports(1) })).toMatch(
      /demote: n1 n2 n3-/,
    )
  })
})

/** The faults of a cluster whose chain begins as n1, n2, n3. */
interface Scenario {
  /** The servers that cause the delay, and may be demoted. */
  readonly slowServers: readonly string[]
  readonly diskDelayMs?: (id: string, second: number) => number
  readonly linkDelayMs?: (from: string, to: string) => number
  /** The server that lacks CPU time. */
  readonly starved?: string
  readonly isHeadBusy?: boolean
  /** The server that has always been 80 ms away from the others. */
  readonly far?: string
  /** The length of the run. Default: 60. */
  readonly seconds?: number
}

const slowDiskAt = (slow: string): Scenario => ({
  slowServers: [slow],
  diskDelayMs: (id) => (id === slow ? 200 : 0),
})
const slowLinksAt = (slow: string): Scenario => ({
  slowServers: [slow],
  linkDelayMs: (from, to) => (from === slow || to === slow ? 100 : 0),
})

const SCENARIOS: Record<string, Scenario> = {
  'healthy, with spikes': { slowServers: [] },
  'the disk of the head': slowDiskAt('n1'),
  'the disk of the middle': slowDiskAt('n2'),
  'the disk of the tail': slowDiskAt('n3'),
  'the network of the head': slowLinksAt('n1'),
  'the network of the middle': slowLinksAt('n2'),
  'the network of the tail': slowLinksAt('n3'),
  'one link, from head to middle': {
    slowServers: ['n1', 'n2'],
    linkDelayMs: (from, to) => ([from, to].includes('n1') && [from, to].includes('n2') ? 100 : 0),
  },
  'the head is starved of CPU': { slowServers: ['n1'], starved: 'n1' },
  'each head is overloaded': { slowServers: [], isHeadBusy: true },
  'all disks are slow': { slowServers: [], diskDelayMs: () => 200 },
  'the tail is far away': { slowServers: [], far: 'n3' },
  'a disk is slow for 40 s in every 2 min': {
    slowServers: ['n2'],
    seconds: 180,
    diskDelayMs: (id, second) => (id === 'n2' && second % 120 < 40 ? 200 : 0),
  },
}

/** Scales a delay by a random factor of 0.6 to 1.6. One sample in 100 also gets a spike of up to 300 ms. */
function withNoise(rng: Rng, ms: number): number {
  const factor = Math.exp(rng.below(100) / 100 - 0.5)
  const spikeMs = rng.below(100) === 0 ? rng.below(300) : 0
  return ms * factor + spikeMs
}

const CPU_LAG_MS = 80
const FAR_ROUND_TRIP_MS = 80
const NEAR_ROUND_TRIP_MS = 0.3

interface Moment {
  readonly servers: readonly ServerRegistration[]
  readonly head: string | undefined
  readonly second: number
}

/** Returns what each server measures at one moment of a scenario. */
function healthReports(scenario: Scenario, { servers, head, second }: Moment, rng: Rng) {
  const isBusy = (id: string) => scenario.isHeadBusy === true && id === head
  const lag = (id: string) => (isBusy(id) || scenario.starved === id ? CPU_LAG_MS : 0)
  return servers.map(({ server: id }) => {
    const links = servers.flatMap(({ server: other }) => {
      const isFar = scenario.far === id || scenario.far === other
      const shortestMs = isFar ? FAR_ROUND_TRIP_MS : NEAR_ROUND_TRIP_MS
      const delayMs = scenario.linkDelayMs?.(id, other) ?? 0
      const roundTripMs = withNoise(rng, shortestMs + delayMs) + lag(id) + lag(other)
      return other === id ? [] : [[other, { roundTripMs, shortestMs }] as const]
    })
    const syncMs = withNoise(rng, 1 + (scenario.diskDelayMs?.(id, second) ?? 0)) + lag(id)
    return health(id, Object.fromEntries(links), {
      syncMs,
      isBusy: isBusy(id),
      lagMs: isBusy(id) ? 0 : lag(id),
      // A timer measures the load, and waits for half an iteration of the event loop on average.
      loadMs: isBusy(id) ? lag(id) / 2 : 0,
    })
  })
}

/** Runs the planner on noisy reports, twice a second. Joins and drops take no time. */
function demotionsIn(scenario: Scenario, serverCount: number): { id: string; second: number }[] {
  const { seconds = 60 } = scenario
  const rng = new Rng(serverCount)
  const servers = FOUR_SERVERS.slice(0, serverCount)
  const state = newPlannerState()
  const demotions: { id: string; second: number }[] = []
  let members = ['n1', 'n2', 'n3']
  for (let second = 0; second < seconds; second += 0.5) {
    const reports = healthReports(scenario, { servers, head: members[0], second }, rng)
    const sketch = { servers, chain: config(5, members.join(' ')), health: reports, nowMs: 1000 * second }
    const after = planClusterChanges(view(sketch), state).proposals[0]?.config
    if (after === undefined) continue

    const leaving = after.members.find((member) => member.leaving)
    if (leaving) demotions.push({ id: leaving.server, second })
    const staying = after.members.filter((member) => member !== leaving)
    members = [...staying, ...(after.joining ? [after.joining] : [])].map((member) => member.server)
  }
  return demotions
}

test.each(Object.entries(SCENARIOS))(
  'only the members that cause the delay are demoted, the first within 10 s: %s',
  (_, scenario) => {
    // Run without a spare, and with one.
    for (const serverCount of [3, 4]) {
      const demotions = demotionsIn(scenario, serverCount)
      expect(demotions.filter(({ id }) => !scenario.slowServers.includes(id))).toEqual([])
      if (scenario.slowServers.length > 0) expect(demotions[0]?.second).toBeLessThan(10)
    }
  },
)
