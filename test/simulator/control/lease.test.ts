/** A server's lease and the manager's fence, with the real code of both and servers without data. */
import { expect, test } from 'vitest'
import { LEASE_MS } from '../../../protocol/leases.ts'
import { fenceFromJson, fencePath, leasePath, statedMsFromJson } from '../../../runtime/cluster-znodes.ts'
import { ControlWorld } from './control-world.ts'

async function chainOfThree() {
  const world = new ControlWorld()
  const manager = world.startManager('manager')
  const n1 = world.startServer('n1')
  for (const name of ['n2', 'n3']) world.startServer(name)
  await world.seconds(5)
  const operator = world.session('operator', { timeoutMs: 10_000 })
  /** Lets time pass in steps of a millisecond until `isDone`, and returns how many have passed. */
  const msUntil = async (isDone: () => boolean, check = () => {}): Promise<number> => {
    for (let ms = 0; ms < 5_000; ms++) {
      check()
      if (isDone()) return ms
      await world.seconds(0.001)
    }
    throw new Error('it did not happen within five seconds')
  }
  return {
    world,
    manager,
    n1,
    msUntil,
    statedMs: () => statedMsFromJson(world.text(leasePath('n1')) ?? ''),
    isFenced: () => fenceFromJson(world.text(fencePath('n1')) ?? '').isRaised,
    isDropped: () => !world.chain().includes('n1'),
    raise: () => operator.ask((client) => client.setData(fencePath('n1'), '{"isRaised":true}')),
    drain: () => operator.ask((client) => client.create('/catenary/drain/n1', 'force')),
  }
}

test('a server keeps its lease while it has readers, and an idle cluster writes nothing', async () => {
  const { world, n1, msUntil, statedMs } = await chainOfThree()
  let ms = 0
  await msUntil(
    () => ++ms === 500,
    () => expect([n1.hasLease, statedMs()]).toEqual([true, LEASE_MS]),
  )
  for (const server of world.started) server.readers = 'none'
  await world.seconds(3)
  const zxid = world.trees[0]?.zxid
  await world.seconds(10)
  expect([n1.hasLease, statedMs(), world.trees[0]?.zxid]).toEqual([false, 0, zxid])
  n1.readers = 'plain'
  expect(await msUntil(() => n1.hasLease)).toBeLessThan(150)
})

test('a lease is longer where the coordinators are far, so that it does not run out', async () => {
  const { world, n1, msUntil, statedMs } = await chainOfThree()
  world.network.delay('n1', 'coordinator-1', 150_000)
  await world.seconds(3)
  let ms = 0
  await msUntil(
    () => ++ms === 1_500,
    () => expect(n1.hasLease).toBe(true),
  )
  expect(statedMs()).toBeGreaterThanOrEqual(600)
})

test.each([
  { readers: 'plain', waitMs: LEASE_MS },
  { readers: 'caching', waitMs: LEASE_MS + 1_000 },
] as const)(
  'ReadUnderLease: a restart with $readers readers waits $waitMs ms',
  async ({ readers, waitMs }) => {
    const { world, n1, msUntil, isFenced, isDropped } = await chainOfThree()
    n1.readers = readers
    await world.seconds(0.5)
    n1.process.crash()
    n1.readers = 'none'
    n1.start()
    await msUntil(isFenced)
    const ms = await msUntil(isDropped)
    expect(ms).toBeGreaterThan(waitMs - 30)
    expect(ms).toBeLessThan(waitMs + 50)
    await msUntil(() => !isFenced())
  },
)

test('a member that stops returns its lease, and is dropped without a wait', async () => {
  const { n1, msUntil, isDropped } = await chainOfThree()
  n1.process.run(() => n1.membership?.stop())
  expect(await msUntil(isDropped)).toBeLessThan(LEASE_MS / 2)
})

test('CommitAfterReturn: a member that leaves returns its lease only when its delegations have ended', async () => {
  const { world, n1, msUntil, isDropped, drain } = await chainOfThree()
  n1.readers = 'caching'
  n1.isDelegating = true
  await world.seconds(0.5)
  await drain()
  await world.seconds(0.5)
  expect([n1.hasLease, isDropped()]).toEqual([false, false])
  n1.isDelegating = false
  expect(await msUntil(isDropped)).toBeLessThan(LEASE_MS / 2)
})

test('ReadUnderLease: a stuck member is dropped under its session, and learns that before it renews', async () => {
  const { world, n1, msUntil, isDropped, isFenced, drain } = await chainOfThree()
  n1.isStuck = true
  await drain()
  await msUntil(() => isDropped() && !isFenced())
  await world.seconds(0.5)
  expect([n1.isMember, n1.hasLease, n1.lostSessions]).toEqual([true, false, 0])
  n1.process.run(() => n1.takeConfigurations())
  await msUntil(() => n1.hasLease)
  expect(n1.isMember).toBe(false)
})

test('a fence stops the renewals, and a new manager lifts a fence that nothing waits for', async () => {
  const { world, manager, n1, msUntil, raise, isFenced } = await chainOfThree()
  manager.process.crash()
  await raise()
  await world.seconds(1)
  expect([n1.hasLease, isFenced()]).toEqual([false, true])
  manager.start()
  await msUntil(() => n1.hasLease)
  expect(world.bugs).toEqual([])
})
