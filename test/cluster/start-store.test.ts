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

beforeAll(() => void builtEntry())

test('both URLs survive the death of the head, which returns with its ports', async () => {
  vi.useFakeTimers()
  const store = await startStore({ replicas: 2 }).finally(() => vi.useRealTimers())
  onTestFinished(store.stop)
  const client = await store.connect({ timeoutMs: 60_000 })
  const redis = new Redis(store.redisUrl).on('error', () => {})
  onTestFinished(() => redis.disconnect())
  await redis.set('count', 1)
  const [head, tail] = await store.members()
  expect(head?.role).toBe('head')
  expect(tail?.role).toBe('tail')
  await expect(store.kill('middle')).rejects.toThrow('the chain has no middle')
  await expect(store.kill('n3')).rejects.toThrow('there is no member "n3"')

  expect(await store.kill('head')).toBe(head?.name)
  expect(await client.increment('count')).toBe(2)
  expect(await redis.get('count')).toBe('2')
  expect(await store.members()).toEqual([
    { ...tail, role: 'head' },
    { ...head, role: 'down', pid: null },
  ])

  await store.restart()
  expect((await store.members())[1]).toEqual({ ...head, role: 'tail', pid: expect.any(Number) })
  await store.kill('head')
  expect(await client.increment('count')).toBe(3)

  await store[Symbol.asyncDispose]()
  expect(existsSync(store.directory)).toBe(false)
  await expect(store.members()).rejects.toThrow('the store was stopped')
})

test('a store ends with a test process that is killed, and takes none of its variables', async () => {
  const program = `
    const { startStore } = await import('${pathToFileURL(resolvePackageFilePath('dist/server/node/local/testing.js'))}')
    console.log(JSON.stringify(await startStore()))
    process.kill(process.pid, 'SIGKILL')`
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], {
    env: { ...process.env, CATENARY_HOST: 'no such host', CATENARY_PLACEMENT: 'nonsense' },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const { directory, url, coordinatorAddress } = JSON.parse(String(await once(child.stdout, 'data')))
  await expect.poll(() => existsSync(directory)).toBe(false)
  for (const address of [url, coordinatorAddress])
    expect(await dialLoopback(Number(address.split(':').at(-1)))).toBeNull()
})

test.each([{ replicas: 0 }, { replicas: 1.5 }, { replica: 3 }, 3])('%j is refused', async (options) => {
  await expect(startStore(options as never)).rejects.toThrow(RangeError)
})
