/**
 * Tests compare-and-set, rendezvous, groups and barriers against a real ensemble of coordinators. The
 * "leader" is that of the ensemble. `world.faultyClient()` returns a client with faults that the test
 * controls: it can lose its next reply, die, and come back.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import { update } from '../../../client/recipes/compare-and-set.ts'
import { addTo } from '../../../client/recipes/counter.ts'
import { enterBarrier } from '../../../client/recipes/double-barrier.ts'
import { joinGroup, watchGroup } from '../../../client/recipes/group.ts'
import { announce, meet, openRendezvous } from '../../../client/recipes/rendezvous.ts'
import { eventually } from '../../coordinator/process/ensemble.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { World } from './world.ts'

useCountedTime()

let world: World
beforeAll(async () => {
  world = await World.start()
})
afterAll(() => world.stop())

const text = (data: Uint8Array | null | undefined) => new TextDecoder().decode(data ?? new Uint8Array(0))

describe('compare-and-set', () => {
  test('each acknowledged addition counts once, while many clients add and the leader dies', async () => {
    const clients = world.clients(4)
    let acknowledged = 0
    let indefinite = 0
    const sums: number[] = []
    const adders = clients.map(async (client) => {
      for (let n = 0; n < 15; n++) {
        try {
          sums.push(await addTo(client, '/counter'))
          acknowledged++
        } catch (error) {
          if (!isCoordinatorError(error, 'CONNECTION_LOSS') || error.outcome !== 'indefinite') throw error
          indefinite++
        }
      }
    })
    await eventually('some have added', () => acknowledged > 10)
    await world.killLeader()
    await Promise.all(adders)
    const [client] = clients
    await client?.sync()
    const sum = Number(text((await client?.getData('/counter'))?.data))
    expect(sum).toBeGreaterThanOrEqual(acknowledged)
    expect(sum).toBeLessThanOrEqual(acknowledged + indefinite)
    expect(new Set(sums).size, 'no two saw the same sum').toBe(sums.length)
  })

  test('if the reply to a write is lost, the update fails as indefinite, and is not repeated', async () => {
    const faulty = world.faultyClient()
    await addTo(faulty.client, '/lost')
    let calls = 0
    const adding = update(faulty.client, '/lost', (data) => {
      calls++
      faulty.loseNextReply()
      return String(Number(text(data)) + 1)
    })
    await expect(adding).rejects.toMatchObject({ code: 'CONNECTION_LOSS', outcome: 'indefinite' })
    expect(calls).toBe(1)
    // The write without a reply was applied once, so this is the third addition.
    expect(await addTo(faulty.client, '/lost')).toBe(3)
  })

  test('an update whose function returns null leaves the znode unchanged', async () => {
    const client = world.client()
    await addTo(client, '/unchanged')
    expect(await update(client, '/unchanged', () => null)).toBeNull()
    expect(text((await client.getData('/unchanged')).data)).toBe('1')
  })
})

test('rendezvous (ZooKeeper §2.4): an early worker finds the master, though the leader dies', async () => {
  const [starter, master, worker] = [world.client(), world.client(), world.client()]
  await openRendezvous(starter, '/rendezvous')
  await worker.sync()
  const earlyMeeting = meet(worker, '/rendezvous')
  await world.killLeader()
  await announce(master, '/rendezvous', 'host7:4000')
  expect(text(await earlyMeeting)).toBe('host7:4000')
  // A client that comes after the announcement gets it, too.
  await starter.sync()
  expect(text(await meet(starter, '/rendezvous'))).toBe('host7:4000')
})

test('rendezvous: a worker fails if the znode was never opened', async () => {
  await expect(meet(world.client(), '/nowhere')).rejects.toMatchObject({ code: 'NO_NODE' })
})

test('group membership (ZooKeeper §2.4): a dead member is removed when its session ends', async () => {
  const faulty = world.faultyClient({ sessionTimeoutMs: 500 })
  const [steady, watcher] = [world.client(), world.client()]
  let members: readonly string[] = []
  const stop = watchGroup(watcher, '/group', (names) => {
    members = names
  })
  await faulty.client.ensurePath('/group')
  faulty.loseNextReply() // the member must not join twice because of that
  const doomedMember = await joinGroup(faulty.client, '/group', { name: 'doomed' })
  const steadyMember = await joinGroup(steady, '/group', { name: 'steady', data: 'host1' })
  await eventually('both have joined', () => members.length === 2)
  faulty.die()
  await eventually('one is left', () => members.length === 1)
  expect(members).toEqual([steadyMember.path.slice('/group/'.length)])
  await steadyMember.release()
  await eventually('nobody is left', () => members.length === 0)
  stop()
  await doomedMember.release() // must return although the client is disconnected
})

test('double barrier (ZooKeeper §2.4): all enter and leave together, though the leader dies', async () => {
  const clients = world.clients(4)
  // Each round counts the clients that have called `enterBarrier`, have got inside, and have called `leave`.
  const newRound = () => ({ arrived: 0, entered: 0, leaving: 0 })
  const rounds = [newRound(), newRound(), newRound()] as const
  const participants = clients.map(async (client) => {
    for (const [index, round] of rounds.entries()) {
      round.arrived++
      const barrier = await enterBarrier(client, '/barrier', clients.length)
      expect(barrier.round).toBe(index)
      expect(round.arrived, 'nobody enters before all have arrived').toBe(clients.length)
      round.entered++
      await eventually('all have entered', () => round.entered === clients.length)

      round.leaving++
      await barrier.leave()
      expect(round.leaving, 'nobody exits before all have begun to leave').toBe(clients.length)
    }
  })

  await eventually('the second round has begun', () => rounds[1].entered > 0)
  await world.killLeader()
  await Promise.all(participants)
  for (const { entered } of rounds) expect(entered).toBe(clients.length)
})

test('double barrier: the others can leave if a participant dies inside', async () => {
  const faulty = world.faultyClient({ sessionTimeoutMs: 500 })
  const observer = world.client()
  const survivors = [observer, world.client()]
  const enterWithSurvivors = ({ participantCount }: { participantCount: number }) =>
    Promise.all(survivors.map((client) => enterBarrier(client, '/deadly', participantCount)))
  // The client that will die enters first, because clients that leave wait for the one that entered first.
  const doomedEntry = enterBarrier(faulty.client, '/deadly', 1 + survivors.length)
  await eventually('the first client has arrived', async () => {
    await observer.sync()
    return (await observer.exists('/deadly'))?.numChildren === 1
  })
  const firstRound = await enterWithSurvivors({ participantCount: 1 + survivors.length })
  await doomedEntry
  faulty.die()
  await Promise.all(firstRound.map((inside) => inside.leave()))
  const nextRound = await enterWithSurvivors({ participantCount: survivors.length })
  for (const { round } of nextRound) expect(round, 'rounds count from 0').toBe(1)
  await Promise.all(nextRound.map((inside) => inside.leave()))
})
