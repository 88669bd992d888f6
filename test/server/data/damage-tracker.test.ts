/**
 * A server marks a replica as damaged, sets its files aside, and rebuilds it. The mark holds the reason, and
 * survives a restart.
 */
import { expect, test, vi } from 'vitest'
import { asChainId, asKey } from '../../../protocol/ids.ts'
import { ALL_SLOTS } from '../../../protocol/slots.ts'
import { DamageTracker, type DataServerForDamage } from '../../../server/data/hosting/damage-tracker.ts'

test('if set-aside files cannot be listed, the status shows none, and files count as lost', () => {
  const listAside = () => {
    throw Object.assign(new Error('too many open files'), { code: 'EMFILE', syscall: 'scandir' })
  }
  const server = { environment: { damage: { marks: () => [], listAside } } } as unknown as DataServerForDamage
  const tracker = new DamageTracker(server)
  expect(tracker.status.aside).toEqual([])
  expect(tracker.hasLostFiles(asChainId('c0'))).toBe(true)
})

/** The present incarnation of every server, also of n4, whose tracker is tested. */
const INCARNATION = 2
const member = (server: string, incarnation = INCARNATION) => ({
  server,
  incarnation,
  serving: true,
  leaving: false,
})
const HEALTHY_CHAIN = { chain: 'c0', slots: ALL_SLOTS, members: [member('n1'), member('n2')] }

// n4 has set a damaged write-ahead log aside. It may delete that log only when other servers are known to
// have every acknowledged write. Each case changes one thing in the configuration of the healthy chain.
test.each([
  { action: 'deletes', when: 'two others serve', change: {} },
  { action: 'deletes', when: 'it has joined since', change: { members: [member('n1'), member('n4')] } },
  { action: 'keeps', when: 'only one member serves', change: { members: [member('n1')] } },
  {
    action: 'keeps',
    when: 'its earlier incarnation is a member',
    change: { members: [member('n1'), member('n4', INCARNATION - 1)] },
  },
  { action: 'keeps', when: 'the chain is being restored', change: { lastMembers: ['n1', 'n4'] } },
  { action: 'keeps', when: 'a member has gone on alone', change: { wentOnAlone: { epoch: 3 } } },
  { action: 'keeps', when: 'the chain of some slots is not known yet', change: { slots: [[0, 99]] } },
])('n4 $action its damaged write-ahead log if $when', ({ action, change }) => {
  const config = { ...HEALTHY_CHAIN, ...change }
  const damage = { marks: () => [], deleteLogs: vi.fn() }
  const environment = { damage, savedState: { options: { replicationFactor: 3 } } }
  const server = { id: 'n4', environment, view: { chains: [config] }, replicas: { incarnation: INCARNATION } }
  new DamageTracker(server as unknown as DataServerForDamage).onTick()
  expect(damage.deleteLogs).toHaveBeenCalledTimes(action === 'deletes' ? 1 : 0)
})

const C0 = asChainId('c0')

/** Creates the tracker of a server whose replica an earlier process has marked, with the reason 'old'. */
function restartWithMark() {
  const tellDamaged = vi.fn()
  const damage = { marks: () => [[C0, 'old']], setAside: () => null, clear: () => {} }
  const replicas = { has: () => true, get: () => ({ store: { catchUp: () => {} } }) }
  const environment = { damage, clock: { wallMs: 1 }, logger: { error: () => {}, info: () => {} } }
  const server = { environment, replicas, tellDamaged, iteration: { schedule: () => {} } }
  return { tracker: new DamageTracker(server as unknown as DataServerForDamage), tellDamaged }
}

test('a marked replica is notified of damage once, and once more each time its store is replaced', () => {
  const { tracker, tellDamaged } = restartWithMark()
  for (const storeCount of [1, 2, 3]) {
    // Only the first of two reports about the same store reaches the replica.
    for (const reason of ['new', 'newer']) {
      tracker.report(C0, reason)
      tracker.tellReplicas()
    }
    expect(tellDamaged).toHaveBeenCalledTimes(storeCount)
    tracker.setAside(C0, 'damaged') // this replaces the store with an empty one
  }
})

test('the mark is cleared when a rebuild ends', () => {
  const { tracker } = restartWithMark()
  expect(tracker.reasonFor(C0)).toBe('old')
  tracker.setAside(C0, 'damaged')
  tracker.onRepaired(C0)
  expect(tracker.reasonFor(C0)).toBeNull()
})

test('the mark stays if the last batch of a rebuild finds new damage', () => {
  const { tracker } = restartWithMark()
  tracker.setAside(C0, 'damaged')
  tracker.report(C0, 'new')
  tracker.onRepaired(C0)
  expect(tracker.reasonFor(C0)).toBe('old') // a mark keeps its first reason
})

test('a report of a row that is repaired before its replica hears of it does not begin a second repair', () => {
  const hosted = { onDamagedRow: vi.fn() }
  const replicas = { get: () => hosted, atPresentTime: () => hosted }
  const environment = { clock: { wallMs: 1 }, logger: { info: () => {} } }
  const server = { environment, replicas, iteration: { schedule: () => {} } }
  const tracker = new DamageTracker(server as unknown as DataServerForDamage)
  for (const row of ['repaired', 'other']) tracker.onStoreDamage(C0, 'why', { key: null, row: asKey(row) })
  tracker.onRowRepair(C0, asKey('repaired'), 'repaired')
  tracker.tellReplicas()
  expect(hosted.onDamagedRow.mock.calls).toEqual([['other', 'why']])
})
