/** Uses `catenary/testing` as the test of an application does. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { Redis } from 'ioredis'
import { beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { resolvePackageFilePath } from '../../runtime/package-file.ts'
import { dialLoopback } from '../../server/node/local/forwarder.ts'
import { startStore } from '../../server/node/local/testing.ts'
import { builtEntry } from '../support/cluster.ts'

// The store runs the built program. This throws with advice if the build is missing or old.
beforeAll(() => void builtEntry())

test('the native, Redis and HTTP URLs survive the death of the head, which returns with its ports', async () => {
  // The test of an application may use fake timers. The store must start nevertheless.
  vi.useFakeTimers()
  const store = await startStore({ replicas: 2 }).finally(() => vi.useRealTimers())
  onTestFinished(store.stop)
  const client = await store.connect({ timeoutMs: 60_000 })
  const redis = new Redis(store.redisUrl).on('error', () => {})
  onTestFinished(() => redis.disconnect())
  expect((await fetch(`${store.httpUrl}/kv/count`, { method: 'PUT', body: '1' })).status).toBe(200)
  expect(await redis.get('count')).toBe('1')
  const [head, tail] = await store.members()
  expect(head?.role).toBe('head')
  expect(tail?.role).toBe('tail')

  // Members that the chain does not have cannot be killed.
  await expect(store.kill('middle')).rejects.toThrow('the chain has no middle')
  await expect(store.kill('n3')).rejects.toThrow('there is no member "n3"')

  // The tail takes over, and all clients go on.
  expect(await store.kill('head')).toBe(head?.name)
  expect(await client.increment('count')).toBe(2)
  expect(await redis.get('count')).toBe('2')
  for (const url of [store.httpUrl, tail?.httpUrl])
    expect(await (await fetch(`${url}/kv/count`)).text()).toBe('2')
  expect(await store.members()).toEqual([
    { ...tail, role: 'head' },
    { ...head, role: 'down', pid: null },
  ])

  // The former head returns as the tail. When it is the only member left, the client still reaches it.
  await store.restart()
  const [, returned] = await store.members()
  expect(returned).toEqual({ ...head, role: 'tail', pid: expect.any(Number) })
  await store.kill('head')
  expect(await client.increment('count')).toBe(3)

  // A stopped store leaves no files behind.
  await store[Symbol.asyncDispose]()
  expect(existsSync(store.directory)).toBe(false)
  await expect(store.members()).rejects.toThrow('the store was stopped')
})

test('a store ends with a test process that is killed, and ignores its CATENARY_* variables', async () => {
  const moduleUrl = pathToFileURL(resolvePackageFilePath('dist/server/node/local/testing.js'))
  const program = `
    const { startStore } = await import('${moduleUrl}')
    console.log(JSON.stringify(await startStore()))
    process.kill(process.pid, 'SIGKILL')`
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], {
    // The store would not start if it used these values.
    env: { ...process.env, CATENARY_HOST: 'no such host', CATENARY_PLACEMENT: 'nonsense' },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const { directory, url, coordinatorAddress } = JSON.parse(String(await once(child.stdout, 'data')))
  // The store removes its directory, and nothing listens at its ports any longer.
  await expect.poll(() => existsSync(directory)).toBe(false)
  for (const address of [url, coordinatorAddress])
    expect(await dialLoopback(Number(address.split(':').at(-1)))).toBeNull()
})

test.each([
  [{ replicas: 0 }, 'replicas must be a whole number from 1'],
  [{ replicas: 1.5 }, 'replicas must be a whole number from 1'],
  [{ replica: 3 }, 'there is no option "replica"'],
  [3, 'give the options as an object'],
])('the options %j are refused', async (options, message) => {
  const starting = startStore(options as never)
  await expect(starting).rejects.toThrow(RangeError)
  await expect(starting).rejects.toThrow(message)
})
