/**
 * Runs libraries for locks and semaphores. A lock must still be held after the pause in which the test may
 * kill a server.
 */
import { Redlock as Sesamecare } from '@sesamecare-oss/redlock'
import { Mutex, Semaphore } from 'redis-semaphore'
import Redlock from 'redlock'
import { half, ioredis, report } from './rig.mjs'

const redis = ioredis()
/** The two libraries have the same methods, except for the one that releases a lock. */
const release = (lock) => (lock.release ?? lock.unlock).call(lock)
const seen = {}
const after = []

for (const [name, Lock] of Object.entries({ Redlock, Sesamecare })) {
  const quick = new Lock([redis], { retryCount: 0 })
  const isFree = () =>
    quick.acquire([name], 1000).then(
      (lock) => release(lock).then(() => true),
      () => false,
    )
  const held = await quick.acquire([name], 600_000)
  seen[name] = [await isFree()]
  after.push(async () => {
    seen[name].push(await isFree())
    await held.extend(600_000)
    await release(held)
    seen[name].push(await isFree())
  })
}

const options = { acquireTimeout: 100, lockTimeout: 600_000 }
const mutex = new Mutex(redis, 'mutex', options)
await mutex.acquire()
const permits = [1, 2, 3].map(() => new Semaphore(redis, 'semaphore', 2, options))
seen.semaphore = [await new Mutex(redis, 'mutex', options).tryAcquire()]
for (const permit of permits) seen.semaphore.push(await permit.tryAcquire())

await half()
for (const step of after) await step()
seen.semaphore.push(await new Mutex(redis, 'mutex', options).tryAcquire())
await mutex.release()
seen.semaphore.push(await new Mutex(redis, 'mutex', options).tryAcquire())
await permits[0].release()
seen.semaphore.push(await permits[2].tryAcquire())
report(seen)
