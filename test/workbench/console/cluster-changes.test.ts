import { describe, expect, test } from 'vitest'
import { asChainId } from '../../../protocol/ids.ts'
import { describeClusterChanges } from '../../../workbench/console/cluster-changes.ts'
import { parseProcessStatus } from '../../../workbench/console/parse-status.ts'
import {
  computeLiveRatesAndLatencies,
  extractRequestHistograms,
  subtractRequestHistograms,
} from '../../../workbench/console/request-histograms.ts'
import type { LiveChainConfig, LiveClusterSnapshot } from '../../../workbench/console/snapshot.ts'
import { coordinatorStatus, requestTimes, serverStatus } from './fake-cluster.ts'

/** The address at which a process was polled. It does not matter here. */
const ADDRESS = 'a:1'
const EMPTY_SNAPSHOT: LiveClusterSnapshot = {
  atMs: 1,
  servers: [],
  coordinators: [],
  unidentified: [],
  chains: [],
  rates: null,
}
const member = (server: string, { serving = true, leaving = false } = {}) => ({ server, serving, leaving })
/** Returns a snapshot with one chain, c0, whose configuration has some fields replaced. */
const chainSnapshot = (overrides: Partial<LiveChainConfig>): LiveClusterSnapshot => ({
  ...EMPTY_SNAPSHOT,
  chains: [{ chain: 'c0', epoch: 1, members: [], joining: null, slots: [], moving: null, ...overrides }],
})
/** Returns a snapshot with one healthy server, n1, whose status has some fields replaced. */
const serverSnapshot = (overrides: object) => {
  const answer = parseProcessStatus(JSON.stringify({ ...serverStatus('n1'), ...overrides }), ADDRESS)
  if (answer?.type !== 'server') throw new Error('not a server')
  return { ...EMPTY_SNAPSHOT, servers: [{ ...answer.server, rates: null }] }
}
/** Returns a snapshot with one coordinator, k1. */
const coordinatorSnapshot = ({ role, term }: { role: string; term: number }) => {
  const answer = parseProcessStatus(JSON.stringify(coordinatorStatus('k1', role, term)), ADDRESS)
  if (answer?.type !== 'coordinator') throw new Error('not a coordinator')
  return { ...EMPTY_SNAPSHOT, coordinators: [answer.coordinator] }
}
const changeTexts = (before: LiveClusterSnapshot, after: LiveClusterSnapshot) =>
  describeClusterChanges(before, after).map(({ text }) => text)

describe('the description of changes between two snapshots', () => {
  test('reports a demotion once, with the reason of the manager', () => {
    const healthy = coordinatorSnapshot({ role: 'leader', term: 2 })
    const demoted = [{ chain: asChainId('c0'), reason: 'n3 was demoted from c0' }]
    const coordinators = healthy.coordinators.map((one) => ({
      ...one,
      manager: one.manager && { ...one.manager, demoted },
    }))
    const withDemotion = { ...healthy, coordinators }
    expect(changeTexts(healthy, withDemotion)).toEqual(['n3 was demoted from c0'])
    expect(changeTexts(withDemotion, withDemotion)).toEqual([])
  })

  test('reports slots that move, and a chain that is removed', () => {
    const slots = [[0, 99]] as const
    const owning = chainSnapshot({ slots })
    const moving = chainSnapshot({ slots, moving: { from: 'c0', to: 'c1', slots } })
    const emptied = chainSnapshot({ slots: [] })
    expect(changeTexts(owning, moving)).toEqual(['slots 0-99 begin to move from c0 to c1'])
    expect(changeTexts(moving, moving)).toEqual([])
    expect(changeTexts(moving, emptied)).toEqual(['c0 now owns no slots'])
    expect(changeTexts(emptied, EMPTY_SNAPSHOT)).toEqual(['c0 was removed'])
  })

  test('follows a chain from the loss of a member until it is whole again', () => {
    const full = chainSnapshot({ epoch: 3, members: [member('n1'), member('n2')] })
    const shortened = chainSnapshot({ epoch: 4, members: [member('n1')] })
    const joins = chainSnapshot({ epoch: 5, members: [member('n1')], joining: 'n2' })
    const awaitsHandoff = chainSnapshot({
      epoch: 6,
      members: [member('n1'), member('n2', { serving: false })],
    })
    const serves = chainSnapshot({ epoch: 7, members: [member('n1'), member('n2')] })
    expect(changeTexts(full, shortened)).toEqual(['n2 was dropped; c0 is now n1 at epoch 4'])
    expect(changeTexts(shortened, joins)).toEqual([
      'n2 begins to join; c0 is now n1 (n2 is joining) at epoch 5',
    ])
    expect(changeTexts(joins, awaitsHandoff)).toEqual([
      'n2 is a member, not serving yet; c0 is now n1, n2 (not serving yet) at epoch 6',
    ])
    expect(changeTexts(awaitsHandoff, serves)).toEqual([
      'n2 got the handoff and serves; c0 is now n1, n2 at epoch 7',
    ])
    expect(changeTexts(serves, full), 'an older epoch is not reported').toEqual([])
  })

  test('says that a removed member has left, and not that it was dropped, if it still answers', () => {
    const leaving = chainSnapshot({ epoch: 4, members: [member('n1'), member('n2', { leaving: true })] })
    const left = chainSnapshot({ epoch: 5, members: [member('n1')] })
    const { servers } = serverSnapshot({ server: 'n2' })
    expect(changeTexts({ ...leaving, servers }, { ...left, servers })).toEqual([
      'n2 has left; c0 is now n1 at epoch 5',
    ])
  })

  test('reports a lost or regained contact with the coordinators, a restart, and a failed disk', () => {
    expect(changeTexts(serverSnapshot({}), serverSnapshot({ hearsCoordinators: false }))).toEqual([
      expect.stringContaining('n1 has lost the coordinators'),
    ])
    expect(changeTexts(serverSnapshot({ hearsCoordinators: false }), serverSnapshot({}))).toEqual([
      'n1 reaches the coordinators',
    ])
    expect(changeTexts(serverSnapshot({}), serverSnapshot({ incarnation: 2 }))).toEqual([
      'n1 begins a new incarnation',
    ])
    expect(changeTexts(serverSnapshot({}), serverSnapshot({ storage: 'EIO' }))).toEqual([
      'the disk of n1 failed: EIO',
    ])
  })

  test('reports elections', () => {
    const leading = coordinatorSnapshot({ role: 'leader', term: 2 })
    const deposed = coordinatorSnapshot({ role: 'follower', term: 3 })
    const reelected = coordinatorSnapshot({ role: 'leader', term: 4 })
    expect(changeTexts(leading, deposed)).toEqual([
      'no coordinator leads: membership cannot change until one is elected',
    ])
    expect(changeTexts(deposed, reelected)).toEqual(['k1 leads the coordinators now, term 4'])
  })
})

test('rates and latencies are those of the time between two readings', () => {
  // `requestTimes` takes how many requests took 1 ms, and how many 10 ms. So 90 fast and 10 slow reads are
  // added, and no write.
  const seconds = 2
  const before = extractRequestHistograms({
    requests: [requestTimes('get', 1000, 0), requestTimes('put', 7, 0)],
  })
  const after = extractRequestHistograms({
    requests: [requestTimes('get', 1090, 10), requestTimes('put', 7, 0)],
  })
  const between = subtractRequestHistograms(before, after)
  const rates = between && computeLiveRatesAndLatencies([between], seconds)
  expect(rates).toMatchObject({ readsPerSecond: 50, writesPerSecond: 0, writeP50Ms: null })
  expect(rates?.readP50Ms).toBeLessThanOrEqual(1)
  expect(rates?.readP99Ms).toBeGreaterThan(1)
  expect(subtractRequestHistograms(after, before), 'a process that has restarted').toBeNull()
})
