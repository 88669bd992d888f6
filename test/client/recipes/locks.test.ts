import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { becomeLeader, leaderOf } from '../../../client/recipes/election.ts'
import type { HeldZnode } from '../../../client/recipes/held-znode.ts'
import { acquireLock, acquireSimpleLock } from '../../../client/recipes/lock.ts'
import { acquireReadLock, acquireWriteLock } from '../../../client/recipes/read-write-lock.ts'
import { eventually } from '../../coordinator/process/ensemble.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { aborted, World } from './world.ts'

useCountedTime()

/** An ensemble of coordinators. `world.faultyClient()` opens a client whose connection a test can break. */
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
    const exists = vi.spyOn(client, 'exists')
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
    // A waiter watches a znode with `exists`. The next waiter starts after that, so their order is known.
    await eventually('it waits', () => exists.mock.settledResults.some(({ type }) => type === 'fulfilled'))
  }

  await held.release()
  await Promise.all(contenders)
  expect(tokens, 'each token is greater than the last').toEqual([...new Set(tokens)].sort((a, b) => a - b))
  return { wakeUps, order }
}

describe('locks (ZooKeeper §2.4)', () => {
  test('the queued lock wakes only one waiter at each release, in order of arrival', async () => {
    const { wakeUps, order } = await contend(acquireLock, '/locks/fair')
    expect(wakeUps).toBe(WAITER_COUNT)
    expect(order).toEqual(Array.from({ length: WAITER_COUNT }, (_, i) => i + 1))
  })

  test('the simple lock wakes all waiters at each release', async () => {
    await world.client().ensurePath('/locks')
    const { wakeUps, order } = await contend(acquireSimpleLock, '/locks/simple')
    expect(order).toHaveLength(WAITER_COUNT)
    // Each release wakes all waiters, which gives at most 11 + 10 + ... + 1 = 66 wake-ups. The test requires
    // only more than two per waiter, because a woken client may miss the next release before it waits again.
    expect(wakeUps).toBeGreaterThan(2 * WAITER_COUNT)
  })

  test('if the reply to its create is lost, a client finds its znode in the queue, and does not wait for itself', async () => {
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

  test('if the reply to a release is lost, the retry does not delete the znode of the next holder', async () => {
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
    expect((await other.exists('/locks/lost-release'))?.czxid).toBe(second.token)

    // A second acquire on the same session must wait, too.
    const controller = new AbortController()
    const third = acquireSimpleLock(other, '/locks/lost-release', { signal: controller.signal })
    await other.sync()
    controller.abort(new Error('enough'))
    await expect(third).rejects.toThrow('enough')
    await second.release()
  })

  test('if a holder dies, the next one gets a greater token, and the old one learns of its loss', async () => {
    const faulty = world.faultyClient({ sessionTimeoutMs: 500 })
    const first = await acquireLock(faulty.client, '/locks/dead')
    const next = acquireLock(world.client(), '/locks/dead')
    faulty.die()
    const lock = await next
    // The disconnected holder cannot be told that it lost the lock, so its own timer must abort the signal.
    await aborted(first.signal)
    expect(lock.token).toBeGreaterThan(first.token)
    faulty.revive()
    await eventually('the session is known to be over', () => faulty.client.state === 'expired')
    await first.release()
    await lock.release()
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

  test('every waiter gets the lock in sequence, although the leader of the ensemble dies', async () => {
    const clients = world.clients(5)
    const roundCount = 4
    let holderCount = 0
    let done = 0
    const contenders = clients.map(async (client) => {
      for (let round = 0; round < roundCount; round++) {
        const lock = await acquireLock(client, '/locks/killed')
        holderCount++
        expect(holderCount).toBe(1)
        await client.sync().catch(() => {})
        holderCount--
        done++
        await lock.release()
      }
    })
    await eventually('some clients have held the lock', () => done > 2)
    await world.killLeader()
    await Promise.all(contenders)
    expect(done).toBe(clients.length * roundCount)
  })
})

test('read/write lock (ZooKeeper §2.4): readers share it, writers hold it alone, and none overtakes', async () => {
  const path = '/locks/shared'
  const firstReader = world.client()
  const secondReader = world.client()
  const firstWriter = world.client()
  const secondWriter = world.client()
  const lateReaders = world.clients(2)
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
  const writer = await acquireWriteLock(faulty.client, '/locks/dead-writer')
  const readers = [a, b].map((client) => acquireReadLock(client, '/locks/dead-writer'))
  faulty.die()
  for (const reader of await Promise.all(readers)) {
    expect(reader.token).toBeGreaterThan(writer.token)
    await reader.release()
  }
})

test('election: the next in line leads when the leader dies, with a greater token', async () => {
  const path = '/election'
  const faulty = world.faultyClient({ sessionTimeoutMs: 500 })
  const [next, watcher] = [world.client(), world.client()]
  const first = await becomeLeader(faulty.client, path, { data: 'one' })
  const second = becomeLeader(next, path, { data: 'two' })
  await watcher.sync(path)
  expect(new TextDecoder().decode((await leaderOf(watcher, path))?.data)).toBe('one')
  faulty.die()
  const leadership = await second
  expect(leadership.token).toBeGreaterThan(first.token)
  await watcher.sync(path)
  const leader = await leaderOf(watcher, path)
  expect(leader?.token).toBe(leadership.token)
  await leadership.release()
  await watcher.sync(path)
  expect(await leaderOf(watcher, path)).toBeNull()
})
