/** Tests the recipes for locks, read/write locks and elections against a real ensemble of coordinators. */
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { coordinator } from '../../../client/coordinator/client.ts'
import { becomeLeader, leaderOf } from '../../../client/recipes/election.ts'
import type { HeldZnode } from '../../../client/recipes/held-znode.ts'
import { acquireLock, acquireSimpleLock } from '../../../client/recipes/lock.ts'
import { acquireReadLock, acquireWriteLock } from '../../../client/recipes/read-write-lock.ts'
import { eventually } from '../../coordinator/process/ensemble.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { aborted, World } from './world.ts'

useCountedTime()

/** `world.faultyClient()` opens a client whose connection a test can break. */
let world: World
beforeAll(async () => {
  world = await World.start()
})
afterAll(() => world.stop())

type Acquire = (
  client: CoordinatorClient,
  path: string,
  options: { onWakeUp: () => void },
) => Promise<HeldZnode>

const WAITER_COUNT = 11

/** Spies on a client. The returned function resolves once that client watches a znode, as a waiter does. */
function spyOnWaiting(client: CoordinatorClient) {
  const exists = vi.spyOn(client, 'exists')
  return () =>
    eventually('it waits', () => exists.mock.settledResults.some(({ type }) => type === 'fulfilled'))
}

/**
 * Lets one client hold the lock while the waiters, numbered from 1, ask for it. Then each takes it once.
 * @returns the number of wake-ups, and the order in which the waiters got the lock.
 */
async function contend(acquire: Acquire, path: string) {
  const held = await acquire(world.client(), path, { onWakeUp: () => {} })

  let wakeUps = 0
  let holderCount = 0
  const order: number[] = []
  const tokens: number[] = []
  const contenders: Promise<void>[] = []
  for (let n = 1; n <= WAITER_COUNT; n++) {
    const client = world.client()
    const untilWaiting = spyOnWaiting(client)
    const holdLockOnce = async () => {
      const lock = await acquire(client, path, { onWakeUp: () => wakeUps++ })
      holderCount++
      expect(holderCount, 'only one client holds the lock').toBe(1)
      order.push(n)
      tokens.push(lock.token)
      await client.sync(path) // a second holder would be noticed meanwhile
      holderCount--
      await lock.release()
    }
    contenders.push(holdLockOnce())
    await untilWaiting() // only then does the next waiter start, so their order is known
  }

  await held.release()
  await Promise.all(contenders)
  expect(tokens, 'the fencing tokens grow').toEqual([...new Set(tokens)].sort((a, b) => a - b))
  return { wakeUps, order }
}

describe('locks (ZooKeeper §2.4)', () => {
  test('`acquireLock` wakes only one waiter at each release, in order of arrival', async () => {
    const { wakeUps, order } = await contend(acquireLock, '/locks/fair')
    expect(wakeUps).toBe(WAITER_COUNT)
    expect(order).toEqual(Array.from({ length: WAITER_COUNT }, (_, i) => i + 1))
  })

  test('the simple lock wakes several waiters at a release (the herd effect)', async () => {
    await world.client().ensurePath('/locks')
    const { wakeUps, order } = await contend(acquireSimpleLock, '/locks/simple')
    expect(order).toHaveLength(WAITER_COUNT)
    // Each release wakes all waiters, which gives at most 11 + 10 + ... + 1 = 66 wake-ups. The test requires
    // only more than two per waiter, because a woken client may miss the next release before it waits again.
    expect(wakeUps).toBeGreaterThan(2 * WAITER_COUNT)
  })

  test('if the reply to its create is lost, a client finds its own znode in the queue', async () => {
    const faulty = world.faultyClient()
    await faulty.client.ensurePath('/locks/lost-reply')
    faulty.loseNextReply()
    await using lock = await acquireLock(faulty.client, '/locks/lost-reply')
    await faulty.client.sync()
    expect(await faulty.client.getChildren('/locks/lost-reply')).toEqual([lock.path.split('/').at(-1)])
  })

  test('if the reply to its create is lost, a client recognizes the simple lock as its own', async () => {
    const faulty = world.faultyClient()
    await faulty.client.ensurePath('/locks')
    faulty.loseNextReply()
    await using simple = await acquireSimpleLock(faulty.client, '/locks/lost-simple')
    expect(simple.path).toBe('/locks/lost-simple')
  })

  test('if the reply to a release is lost, the retry spares the znode of the next holder', async () => {
    const faulty = world.faultyClient()
    const other = world.client()
    await faulty.client.ensurePath('/locks')
    const first = await acquireSimpleLock(faulty.client, '/locks/lost-release')
    const waiting = acquireSimpleLock(other, '/locks/lost-release')
    await other.sync()
    faulty.loseNextReply()
    await first.release()
    const second = await waiting
    await other.sync()
    // A lock's token is the zxid that created its znode, so this is still the znode of the second holder.
    expect((await other.exists('/locks/lost-release'))?.czxid).toBe(second.token)
    await second.release()
  })

  test('a client that holds the simple lock does not get it a second time', async () => {
    const client = world.client()
    await client.ensurePath('/locks')
    const held = await acquireSimpleLock(client, '/locks/twice')
    const controller = new AbortController()
    const untilWaiting = spyOnWaiting(client)
    const again = acquireSimpleLock(client, '/locks/twice', { signal: controller.signal })
    await untilWaiting()
    controller.abort(new Error('enough'))
    await expect(again).rejects.toThrow('enough')
    await held.release()
  })

  test('if a holder dies, the next gets a greater token, and the old one learns of its loss', async () => {
    const faulty = world.faultyClient({ sessionTimeoutMs: 500 })
    const oldLock = await acquireLock(faulty.client, '/locks/dead')
    const waiting = acquireLock(world.client(), '/locks/dead')
    faulty.die()
    const newLock = await waiting
    // The disconnected holder cannot be told that it lost the lock, so its own timer must abort the signal.
    await aborted(oldLock.signal)
    expect(newLock.token).toBeGreaterThan(oldLock.token)
    faulty.revive()
    await eventually('the session is known to be over', () => faulty.client.state === 'expired')
    await oldLock.release()
    await newLock.release()
  })

  test('a holder is told when an operator deletes its znode', async () => {
    const client = world.client()
    const operator = world.client()
    const lock = await acquireLock(client, '/locks/deleted')
    await operator.delete(lock.path)
    await aborted(lock.signal)
    await lock.release()
  })

  test('a waiter that aborts leaves the queue', async () => {
    const client = world.client()
    const other = world.client()
    const lock = await acquireLock(client, '/locks/impatient')
    const controller = new AbortController()
    const waiting = acquireLock(other, '/locks/impatient', { signal: controller.signal })
    await eventually('it waits', async () => (await client.getChildren('/locks/impatient')).length === 2)
    controller.abort(new Error('enough'))
    await expect(waiting).rejects.toThrow('enough')
    await eventually(
      'the waiter has left',
      async () => (await client.getChildren('/locks/impatient')).length === 1,
    )
    await lock.release()
  })

  test('the waiters get the lock one at a time, although the leader of the ensemble dies', async () => {
    const clients = world.clients(5)
    const roundCount = 4
    let holderCount = 0
    let acquiredCount = 0
    const contenders = clients.map(async (client) => {
      for (let round = 0; round < roundCount; round++) {
        const lock = await acquireLock(client, '/locks/killed')
        holderCount++
        expect(holderCount).toBe(1)
        await client.sync().catch(() => {}) // a second holder would be noticed meanwhile
        holderCount--
        acquiredCount++
        await lock.release()
      }
    })
    await eventually('some clients have held the lock', () => acquiredCount > 2)
    await world.killLeader()
    await Promise.all(contenders)
    expect(acquiredCount).toBe(clients.length * roundCount)
  })
})

test('read/write lock (ZooKeeper §2.4): readers share it, writers do not, and none overtakes', async () => {
  const path = '/locks/shared'
  const firstReader = world.client()
  const secondReader = world.client()
  const firstWriter = world.client()
  const secondWriter = world.client()
  const lateReaders = world.clients(2)
  // The count includes the clients that hold the lock.
  const untilQueued = (count: number) =>
    eventually(`${count} in line`, async () => {
      await firstReader.sync(path)
      return (await firstReader.getChildren(path)).length === count
    })
  const events: string[] = []
  let wakeUps = 0
  const recordWhenAcquired = (name: string, held: Promise<HeldZnode>) =>
    held.then((lock) => {
      events.push(name)
      return lock
    })
  const onWakeUp = () => wakeUps++

  // Two readers share the lock, and two writers queue behind them.
  const reads = await Promise.all([acquireReadLock(firstReader, path), acquireReadLock(secondReader, path)])
  const firstWrite = recordWhenAcquired('write 1', acquireWriteLock(firstWriter, path, { onWakeUp }))
  await untilQueued(3)
  const secondWrite = recordWhenAcquired('write 2', acquireWriteLock(secondWriter, path, { onWakeUp }))
  await untilQueued(4)

  // Two more readers queue behind both writers. The read lock in the ZooKeeper paper would loop for ever
  // here: its `goto 3` checks the old list of children again, which still contains both writers.
  const lateReads = lateReaders.map((client) =>
    recordWhenAcquired('read', acquireReadLock(client, path, { onWakeUp })),
  )
  await untilQueued(6)
  expect(events).toEqual([])

  for (const read of reads) await read.release()
  await (await firstWrite).release()
  await (await secondWrite).release()
  for (const read of await Promise.all(lateReads)) await read.release()
  expect(events).toEqual(['write 1', 'write 2', 'read', 'read'])
  // The two readers' releases wake the first writer at most twice, its release wakes the second writer, and
  // that release wakes both late readers.
  expect(wakeUps).toBeLessThanOrEqual(2 + 1 + 2)
})

test('read/write lock: a writer dies, and the readers behind it go on together', async () => {
  const faulty = world.faultyClient({ sessionTimeoutMs: 500 })
  const [a, b] = [world.client(), world.client()]
  const writeLock = await acquireWriteLock(faulty.client, '/locks/dead-writer')
  const waiting = [a, b].map((client) => acquireReadLock(client, '/locks/dead-writer'))
  faulty.die()
  for (const readLock of await Promise.all(waiting)) {
    expect(readLock.token).toBeGreaterThan(writeLock.token)
    await readLock.release()
  }
})

test("simple lock: a second release leaves the next holder's znode alone", async () => {
  const client = world.client()
  const first = await acquireSimpleLock(client, '/released-twice')
  await first.release()
  const second = await acquireSimpleLock(client, '/released-twice')
  await first.release()
  expect((await client.exists('/released-twice'))?.czxid).toBe(second.token)
})

test('a lock fails with the reason if its client uses TLS and the coordinator does not', async () => {
  const servers = world.ensemble.members.map(({ host, clientPort }) => `${host}:${clientPort}`)
  await using client = coordinator({ servers, tls: {} })
  await expect(acquireLock(client, '/locks/tls')).rejects.toMatchObject({
    code: 'AUTH_FAILED',
    message: expect.stringContaining('does not speak TLS'),
  })
})

test('election: the next in line leads when the elected client dies, with a greater token', async () => {
  const path = '/election'
  const faulty = world.faultyClient({ sessionTimeoutMs: 500 })
  const [next, watcher] = [world.client(), world.client()]
  const firstLeadership = await becomeLeader(faulty.client, path, { data: 'one' })
  const waiting = becomeLeader(next, path, { data: 'two' })
  await watcher.sync(path)
  expect(new TextDecoder().decode((await leaderOf(watcher, path))?.data)).toBe('one')
  faulty.die()
  const secondLeadership = await waiting
  expect(secondLeadership.token).toBeGreaterThan(firstLeadership.token)
  await watcher.sync(path)
  const leader = await leaderOf(watcher, path)
  expect(leader?.token).toBe(secondLeadership.token)
  await secondLeadership.release()
  await watcher.sync(path)
  expect(await leaderOf(watcher, path)).toBeNull()
})
