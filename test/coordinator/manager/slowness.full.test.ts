/**
 * Tests when the planner demotes a member whose disk, links or CPU are slow.
 *
 * - `config(epoch, members, joiner)` lists the members from head to tail.
 * - `planOnce` returns `<step>: <new members>` or `nothing: <reason>`.
 * - `planUntilStep` plans for up to 12 s, and also returns the delay: `500 ms, <step>: ...`.
 * - Among the members, `n1-` is leaving, `n1*` does not serve yet, and `+n1` is joining.
 * - The time is 100,000 ms unless `nowMs` is given.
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
    [0, /demote: n1 n2- n3/],
    [150, /^nothing/],
  ])('is compared with the jitter of the other links, here %i ms', (jitterMs, expected) => {
    const [slow, quick] = [{ roundTripMs: 200, jitterMs: 150 }, { jitterMs }]
    const reports = [
      health('n1', { n2: slow, n3: quick }),
      health('n2', { n1: slow, n3: slow }),
      health('n3', { n1: quick, n2: slow }),
    ]
    expect(planUntilStep({ servers: THREE_SERVERS, chain, health: reports })).toMatch(expected)
  })

  test('TwoServeOn: in a chain of two, a spare serves first', () => {
    const state = newPlannerState()
    const sketch = { servers: THREE_SERVERS, factor: 2, health: [slowDisk('n1')] }
    const pair = config(5, 'n1 n2')
    expect(planUntilStep({ ...sketch, servers: THREE_SERVERS.slice(0, 2), chain: pair })).toMatch(
      /n1 is slow, but stays/,
    )
    expect(planUntilStep({ ...sketch, chain: pair }, state)).toMatch(/join: n1 n2 \+n3/)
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

  test('is chosen as surplus only once its slowness is proven', () => {
    const sketch = { servers: FOUR_SERVERS, chain: config(5, 'n1 n2 n3 n4'), health: [slowDisk('n2', 101)] }
    expect(planUntilStep(sketch)).toMatch(/^40[05]0 ms, demote: n1 n2- n3 n4$/)
  })

  test('TwoServeOn: the assertions refuse a demotion that leaves one member', () => {
    const proposal = { chain: C0, config: config(6, 'n1 n2-'), expectedVersion: 7, reason: 'wrong' }
    const clusterView = view({ servers: THREE_SERVERS, chain: config(5, 'n1 n2') })
    const demote = () => checkConfigProposalSafety(clusterView, { ...proposal, step: 'demote' })
    expect(demote).toThrow(/TwoServeOn/)
  })

  test('in a chain of two, the spare shows whose links are slow', () => {
    const state = newPlannerState()
    const slow = { roundTripMs: 200 }
    const sketch = { servers: THREE_SERVERS, factor: 2, health: [health('n1', { n2: slow, n3: slow })] }
    const withSpare = { ...sketch, health: [...sketch.health, health('n2', { n3: 'answers' })] }
    expect(planUntilStep({ ...withSpare, chain: config(5, 'n1 n2') }, state)).toMatch(/join: n1 n2 \+n3/)
    expect(planUntilStep({ ...withSpare, chain, nowMs: 103_000 }, state)).toMatch(/demote: n1- n2 n3/)
  })

  test('in a chain of two, no spare joins that would leave again as surplus', () => {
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

describe('a tail that is 400 ms away', () => {
  const distantTailReports = (shortestMs: number) => {
    const link = { roundTripMs: 400, shortestMs }
    return [health('n1', { n2: 'answers' }), health('n3', { n1: link, n2: link })]
  }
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
    const neighbour = health('n4', { n2: { roundTripMs: 80 } })
    expect(
      planUntilStep({
        servers: serversInSites('aabb'),
        chain,
        health: [...distantTailReports(80), neighbour],
      }),
    ).toMatch(/n3-/)
  })

  test('raises the delay at which another member counts as slow', () => {
    // A member is slow if it makes a write take four times as long. The round trip is 400 ms, so the limit
    // for its own delay is about 1,200 ms.
    const withSyncs = (syncMs: number) => [slowDisk('n1', syncMs), ...distantTailReports(400).slice(1)]
    expect(planUntilStep({ servers: serversInSites('aab'), chain, health: withSyncs(1_100) })).toMatch(
      /^nothing/,
    )
    expect(planUntilStep({ servers: serversInSites('aab'), chain, health: withSyncs(1_300) })).toMatch(
      /demote: n1- n2 n3/,
    )
  })

  test('is not put next to a member of its site if their link is slow', () => {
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

/** The faults of a cluster. Servers are numbered from 0. */
interface Scenario {
  /** The servers that cause the delay, and may be demoted. */
  readonly slowServers: readonly number[]
  readonly diskDelayMs?: (server: number, second: number) => number
  readonly linkDelayMs?: (a: number, b: number) => number
  /** The server that lacks CPU time. */
  readonly starved?: number
  readonly isHeadBusy?: boolean
  /** The server that is 80 ms away from the others. */
  readonly far?: number
  /** The length of the run. Default: 60. */
  readonly seconds?: number
}

const slowDiskAt = (i: number): Scenario => ({ slowServers: [i], diskDelayMs: (j) => (j === i ? 200 : 0) })
const slowLinksAt = (i: number): Scenario => ({
  slowServers: [i],
  linkDelayMs: (a, b) => (a === i || b === i ? 100 : 0),
})

const SCENARIOS: Record<string, Scenario> = {
  'healthy, with spikes': { slowServers: [] },
  'the disk of the head': slowDiskAt(0),
  'the disk of the middle': slowDiskAt(1),
  'the disk of the tail': slowDiskAt(2),
  'the network of the head': slowLinksAt(0),
  'the network of the middle': slowLinksAt(1),
  'the network of the tail': slowLinksAt(2),
  'one link, from head to middle': {
    slowServers: [0, 1],
    linkDelayMs: (a, b) => (a <= 1 && b <= 1 && a !== b ? 100 : 0),
  },
  'the head is starved of CPU': { slowServers: [0], starved: 0 },
  'each head is overloaded': { slowServers: [], isHeadBusy: true },
  'all disks are slow': { slowServers: [], diskDelayMs: () => 200 },
  'the tail is at another site': { slowServers: [], far: 2 },
  'a disk is slow for 40 s in every 2 min': {
    slowServers: [1],
    seconds: 180,
    diskDelayMs: (i, second) => (i === 1 && second % 120 < 40 ? 200 : 0),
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
  const isBusy = (i: number) => scenario.isHeadBusy === true && servers[i]?.server === head
  const lag = (i: number) => (isBusy(i) || scenario.starved === i ? CPU_LAG_MS : 0)
  return servers.map(({ server: id }, i) => {
    const links = servers.flatMap(({ server: other }, j) => {
      const shortestMs = scenario.far === i || scenario.far === j ? FAR_ROUND_TRIP_MS : NEAR_ROUND_TRIP_MS
      const roundTripMs = withNoise(rng, shortestMs + (scenario.linkDelayMs?.(i, j) ?? 0)) + lag(i) + lag(j)
      return i === j ? [] : [[other, { roundTripMs, shortestMs }] as const]
    })
    const syncMs = withNoise(rng, 1 + (scenario.diskDelayMs?.(i, second) ?? 0)) + lag(i)
    return health(id, Object.fromEntries(links), {
      syncMs,
      isBusy: isBusy(i),
      lagMs: isBusy(i) ? 0 : lag(i),
      loadMs: isBusy(i) ? lag(i) / 2 : 0,
    })
  })
}

/** Runs the planner on noisy reports, twice a second. Joins and drops take no time. */
function demotionsIn(scenario: Scenario, serverCount: number): { serverIndex: number; second: number }[] {
  const { seconds = 60 } = scenario
  const rng = new Rng(serverCount)
  const servers = FOUR_SERVERS.slice(0, serverCount)
  const state = newPlannerState()
  const demotions: { serverIndex: number; second: number }[] = []
  let members = ['n1', 'n2', 'n3']
  for (let second = 0; second < seconds; second += 0.5) {
    const reports = healthReports(scenario, { servers, head: members[0], second }, rng)
    const sketch = { servers, chain: config(5, members.join(' ')), health: reports, nowMs: 1000 * second }
    const after = planClusterChanges(view(sketch), state).proposals[0]?.config
    if (after === undefined) continue

    const leaving = after.members.find((member) => member.leaving)
    if (leaving)
      demotions.push({ serverIndex: servers.findIndex((one) => one.server === leaving.server), second })
    const staying = after.members.filter((member) => member !== leaving)
    members = [...staying, ...(after.joining ? [after.joining] : [])].map((member) => member.server)
  }
  return demotions
}

test.each(Object.entries(SCENARIOS))(
  'only the members that cause the delay are demoted, within 10 s: %s',
  (_, scenario) => {
    for (const serverCount of [3, 4]) {
      const demotions = demotionsIn(scenario, serverCount)
      expect(demotions.filter(({ serverIndex }) => !scenario.slowServers.includes(serverIndex))).toEqual([])
      if (scenario.slowServers.length > 0) expect(demotions[0]?.second).toBeLessThan(10)
    }
  },
)
