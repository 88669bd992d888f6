import { expect, test, vi } from 'vitest'
import { asChainId } from '../../protocol/ids.ts'
import { ALL_SLOTS } from '../../protocol/slots.ts'
import { DamageTracker, type DataServerForDamage } from '../../server/hosting/damage-tracker.ts'

test('the status is given even if no file descriptor is left to list the files that lie aside', () => {
  const listAside = () => {
    throw Object.assign(new Error('too many open files'), { code: 'EMFILE', syscall: 'scandir' })
  }
  const server = { environment: { damage: { marks: () => [], listAside } } } as unknown as DataServerForDamage
  expect(new DamageTracker(server).status.aside).toEqual([])
})

const member = (server: string, incarnation = 2) => ({ server, incarnation, serving: true, leaving: false })
const WHOLE = { chain: 'c0', slots: ALL_SLOTS, members: [member('n1'), member('n2')] }

test.each([
  ['two others serve', true, WHOLE],
  ['it has joined since', true, { ...WHOLE, members: [member('n1'), member('n4')] }],
  ['one member serves', false, { ...WHOLE, members: [member('n1')] }],
  ['its earlier incarnation is a member', false, { ...WHOLE, members: [member('n1'), member('n4', 1)] }],
  ['the chain is being restored', false, { ...WHOLE, lastMembers: ['n1', 'n4'] }],
  ['the chain has gone on alone', false, { ...WHOLE, wentOnAlone: { epoch: 3 } }],
  ['another chain is not known yet', false, { ...WHOLE, slots: [[0, 99]] }],
])('if %s, whether n4 deletes its damaged log is %s', (_, deletes, config) => {
  const damage = { marks: () => [], deleteLogs: vi.fn() }
  const environment = { damage, savedState: { options: { replicationFactor: 3 } } }
  const server = { id: 'n4', environment, view: { chains: [config] }, replicas: { incarnation: 2 } }
  new DamageTracker(server as unknown as DataServerForDamage).onTick()
  expect(damage.deleteLogs).toHaveBeenCalledTimes(Number(deletes))
})

test.each([true, false])(
  'a replica that was marked before a restart hears of new damage if its rebuild had begun (%s)',
  (hadBegun) => {
    const [chain, tellDamaged] = [asChainId('c0'), vi.fn()]
    const damage = { marks: () => [[chain, 'old']], mark: () => {} }
    const replicas = { has: () => true, get: () => ({ store: { isReceivingSnapshot: hadBegun } }) }
    const environment = { damage, logger: { error: () => {} } }
    const server = { environment, replicas, tellDamaged, iteration: { schedule: () => {} } }
    const tracker = new DamageTracker(server as unknown as DataServerForDamage)
    for (const reason of ['new', 'newer']) {
      tracker.report(chain, reason)
      tracker.tellReplicas()
    }
    expect(tellDamaged.mock.calls).toEqual(hadBegun ? [[chain, 'new']] : [])
  },
)
