/** Tests `client.lock` on real replicas. The locks' clocks move only when a test moves them. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { type LockStore, LockTaker } from '../../client/lock.ts'
import { StoreError } from '../../protocol/errors.ts'
import { SLOT_COUNT } from '../../protocol/slots.ts'
import { MovingCluster, WAIT_OPTIONS } from '../support/moving-cluster.ts'

const ALL_SLOTS = [0, SLOT_COUNT - 1] as const
/** No key expires during a test. A renewal is due after 600 s, and the lock is lost after 2,400 s. */
const LONG = { expiresInMs: 3_600_000 }
const until = (holds: () => unknown) => vi.waitUntil(holds, WAIT_OPTIONS)
type Write = LockStore['compareAndSet']

async function start() {
  const cluster = await MovingCluster.start([
    [['n1', 'n2'], [ALL_SLOTS]],
    [['n3'], []],
  ])
  onTestFinished(() => cluster.close())
  const client = await cluster.client()
  const clock = { nowMs: 0, wallMs: 0 }
  const timers = new Set<{ atMs: number; run: () => void }>()
  const after = (ms: number, run: () => void) => {
    const timer = { atMs: clock.nowMs + ms, run }
    timers.add(timer)
    return { cancel: () => void timers.delete(timer) }
  }
  const advance = (ms: number) => {
    clock.nowMs += ms
    for (const timer of [...timers]) if (timer.atMs <= clock.nowMs && timers.delete(timer)) timer.run()
  }
  const write: Write = (...args) => client.compareAndSet(...args)
  const store = {
    get: vi.fn<LockStore['get']>((...args) => client.get(...args)),
    watch: vi.fn<LockStore['watch']>((...args) => client.watch(...args)),
    compareAndSet: vi.fn(write),
  }
  const locks = new LockTaker(store, {
    timers: { nowMs: () => clock.nowMs, after, every: after },
    wallMs: () => clock.wallMs,
    nextIteration: () => {},
  })
  /** Lets the next write happen, and then calls `beforeReply`, which may throw in place of the reply. */
  const afterNextWrite = (beforeReply: () => void) =>
    new Promise<void>((resolve) =>
      store.compareAndSet.mockImplementationOnce(async (...args) => {
        const outcome = await write(...args)
        setImmediate(resolve)
        beforeReply()
        return outcome
      }),
    )
  const untilWaiting = () => until(() => store.get.mock.settledResults.at(-1)?.type === 'fulfilled')
  return { cluster, client, locks, store, clock, timers, advance, afterNextWrite, untilWaiting }
}

function loseReply(): never {
  throw new StoreError('TIMEOUT', 'no reply')
}

test('holders never overlap, and tokens grow, while the slot moves and the head leaves', async () => {
  const { cluster, client } = await start()
  const tokens: number[] = []
  let holderCount = 0
  let isOver = false
  const working = [client, client, await cluster.client(), await cluster.client()].map(async (one) => {
    while (!isOver) {
      await using lock = await one.lock('k', LONG)
      expect(++holderCount).toBe(1)
      tokens.push(lock.token)
      await one.get('k')
      holderCount--
    }
  })
  for (const fault of [
    () => cluster.move('c0', 'c1', [ALL_SLOTS]),
    () => cluster.move('c1', 'c0', [ALL_SLOTS]),
    () => cluster.dropMember('c0', 'n1'),
  ]) {
    await fault()
    const before = tokens.length
    await until(() => tokens.length > before + 5)
  }
  isOver = true
  await Promise.all(working)
  expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b))
  expect(await client.get('k')).toBeNull()
})

test('the condition outlasts renewals, and fails once somebody else can take the lock', async () => {
  const { client, locks, store, advance } = await start()
  const write = async ({ condition }) =>
    (await client.transaction({ compare: [condition], write: [{ key: '{job}result', value: 'x' }] })).applied
  const first = await locks.take('{job}lock', LONG)
  advance(600_000)
  await until(() => store.compareAndSet.mock.settledResults[1]?.type === 'fulfilled')
  expect((await client.get('{job}lock'))?.version).toBeGreaterThan(first.token)
  expect(await write(first)).toBe(true)

  // The key expires, and the holder has not noticed.
  await client.expire('{job}lock', { inMs: 1 })
  await until(async () => !(await write(first)))
  expect(first.signal.aborted).toBe(false)
  const second = await client.lock('{job}lock', LONG)
  expect([await write(first), await write(second)]).toEqual([false, true])
  await second.release()
  expect(await write(second)).toBe(false)
})

test('tryLock tells a held lock from an outage, and others can read the name of the holder', async () => {
  const { client, locks, store, afterNextWrite } = await start()
  const lock = await client.tryLock('k', { ...LONG, name: 'host "7"' })
  expect(await client.tryLock('k')).toBeNull()
  expect((await client.get('k'))?.json()).toMatchObject({ name: 'host "7"' })
  await expect(client.lock('k', { timeoutMs: 1000 })).rejects.toThrow('it is held by "host \\"7\\""')
  await lock?.release()

  // The lock is taken, but the reply is lost. So the attempt fails, and frees the key.
  void afterNextWrite(loseReply)
  await expect(locks.tryToTake('k', LONG)).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'indefinite' })
  await store.compareAndSet.mock.results.at(-1)?.value
  expect((await client.tryLock('k', LONG))?.token).toBeGreaterThan(lock?.token ?? Infinity)
  await client.put('other', 'no JSON', LONG)
  expect(await client.tryLock('other')).toBeNull()
  await expect(client.tryLock('k', { name: 'x'.repeat(257) })).rejects.toMatchObject({ code: 'BAD_ARGUMENT' })
  await client.close()
  await expect(client.tryLock('k')).rejects.toMatchObject({ code: 'CLOSED' })
})

test('a renewal whose reply is lost costs neither the lock, nor its token, nor its release', async () => {
  const { client, locks, timers, advance, afterNextWrite } = await start()
  const lock = await locks.take('k', LONG)
  expect((await client.get('k'))?.version).toBe(lock.token)
  for (const beforeReply of [loseReply, () => {}, loseReply]) {
    const renewed = afterNextWrite(beforeReply)
    advance(1_000_000)
    await renewed
  }
  expect(lock.signal.aborted).toBe(false)
  expect((await client.get('k'))?.version).toBeGreaterThan(lock.token)
  await lock.release()
  expect([await client.get('k'), lock.signal.reason.code, timers.size]).toEqual([null, 'CLOSED', 0])
})

test.each(['nowMs', 'wallMs'] as const)(
  'a lock is lost two thirds of its time after the sending of its last renewal, by %s',
  async (hand) => {
    const { locks, clock, advance, afterNextWrite } = await start()
    const lock = await locks.take('k', LONG)
    const renewed = afterNextWrite(() => (clock[hand] += 1_000_000))
    advance(600_000)
    await renewed
    clock[hand] += 1_399_999
    expect(lock.signal.aborted).toBe(false)
    clock[hand] += 1
    expect(lock.signal.reason.code).toBe('LOCK_LOST')
  },
)

test("a holder whose key was taken over learns so, and leaves the other's lock alone", async () => {
  const { client, locks, advance } = await start()
  const first = await locks.take('k', LONG)
  await client.delete('k')
  const second = await locks.take('k', { expiresInMs: 10 * LONG.expiresInMs })
  advance(600_000)
  await until(() => first.signal.aborted)
  expect(first.signal.reason.code).toBe('LOCK_LOST')
  await first.release()
  expect((await client.get('k'))?.version).toBe(second.token)
})

test.each(['lost', 'late'])('a waiter removes the key of an attempt whose reply is %s', async (reply) => {
  const { client, locks, clock, timers, advance, afterNextWrite } = await start()
  const attempted = afterNextWrite(reply === 'lost' ? loseReply : () => (clock.nowMs += 2_400_000))
  const taking = locks.take('k', LONG)
  await attempted
  await until(async () => timers.size > 0 && (await client.get('k')) === null)
  advance(100)
  expect((await taking).signal.aborted).toBe(false)
})

test.each(['ABORTED', 'TIMEOUT', 'CLOSED'])(
  'a wait that ends with %s gives back what it took',
  async (code) => {
    const { client, locks, store, timers, advance, afterNextWrite } = await start()
    const controller = new AbortController()
    let writeCount = 0
    void afterNextWrite(() => {
      if (code === 'ABORTED') controller.abort()
      else if (code === 'TIMEOUT') advance(5)
      else locks.close()
      writeCount = store.compareAndSet.mock.calls.length
    })
    const taking = locks.take('k', { ...LONG, timeoutMs: 5, signal: controller.signal })
    await expect(taking).rejects.toMatchObject({ code, outcome: 'indefinite' })
    expect([writeCount, timers.size]).toEqual([2, 0])
    await until(async () => (await client.get('k')) === null)
  },
)

test('hundreds of waiters share one watch, which wakes them when the key expires', async () => {
  const { client, locks, store, untilWaiting } = await start()
  await client.put('k', 'a dead holder', LONG)
  const waiting = Array.from({ length: 200 }, async () => (await locks.take('k', LONG)).release())
  await untilWaiting()
  expect([store.watch.mock.calls.length, store.compareAndSet.mock.calls.length]).toEqual([1, 1])
  await client.expire('k', { inMs: 1 })
  await Promise.all(waiting)
})

test('a waiter outlasts a lost position, and sees a deletion from before its watch', async () => {
  const { client, locks, store, advance } = await start()
  await client.put('k', 'a holder', LONG)
  store.watch.mockImplementationOnce(() => {
    setImmediate(() => advance(100))
    throw new StoreError('POSITION_LOST', 'lost')
  })
  store.compareAndSet.mockImplementation(async (...args) => {
    const outcome = await client.compareAndSet(...args)
    if (!outcome.applied && store.watch.mock.calls.length === 1) await client.delete('k')
    return outcome
  })
  vi.spyOn(Math, 'random').mockReturnValue(0)
  const ticker = setInterval(() => advance(0), 1)
  onTestFinished(() => {
    clearInterval(ticker)
    vi.restoreAllMocks()
  })
  await locks.take('k', LONG)
  expect(store.watch).toHaveBeenCalledTimes(2)
})

test('a waiter outlasts a full disk, and a timeout names it', async () => {
  const { locks, store, timers, advance } = await start()
  const refuseNextWrite = () =>
    store.compareAndSet.mockRejectedValueOnce(new StoreError('DISK_FULL', 'the disk of n2 is full'))
  refuseNextWrite()
  const impatient = locks.take('k', { ...LONG, timeoutMs: 50 })
  await Promise.race([impatient, until(() => timers.size === 2)])
  advance(50)
  await expect(impatient).rejects.toThrow(/not taken in 50 ms.*the disk of n2 is full/)

  refuseNextWrite()
  const patient = locks.take('k', LONG)
  await until(() => timers.size === 1)
  advance(100)
  expect((await patient).signal.aborted).toBe(false)
})

test('closing the client ends its locks and its waiters', async () => {
  const { client } = await start()
  const { signal } = await client.lock('k', LONG)
  const waiting = Promise.allSettled([client.lock('k'), client.lock('k')])
  await client.close()
  expect(signal.reason.code).toBe('CLOSED')
  expect(await waiting).toMatchObject([{ reason: { code: 'CLOSED' } }, { reason: { code: 'CLOSED' } }])
  await expect(client.lock('k')).rejects.toMatchObject({ code: 'CLOSED' })
})

test('bad options and keys that are no locks are refused', async () => {
  const { client } = await start()
  for (const options of [{ ttl: 5 }, { expiresInMs: 15 }, { expiresInMs: Number.NaN }, { timeoutMs: 0 }])
    await expect(client.lock('k', options as object)).rejects.toMatchObject({ code: 'BAD_ARGUMENT' })
  await client.put('plain', 'data')
  await client.hash('hash').set('f', '1')
  for (const key of ['plain', 'hash'])
    await expect(client.lock(key)).rejects.toMatchObject({ code: 'WRONG_TYPE' })
})
