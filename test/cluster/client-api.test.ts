import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import type { Client, StoredValue } from '../../client/index.ts'
import { VALUE_BYTES_MAX } from '../../protocol/limits.ts'
import { checkLogs, membersOf, startTestCluster, type TestCluster, until } from '../support/cluster.ts'

const bytes = (...values: number[]) => Uint8Array.from(values)
const text = (value: StoredValue | null) => value?.text() ?? null
const HOUR_MS = 3_600_000

/** Returns the version that a write has created, and fails if the write was not applied. */
const versionOf = (outcome: Awaited<ReturnType<Client['put']>>): number =>
  outcome.applied ? outcome.version : expect.unreachable('the write was not applied')

describe('the client on a real cluster of two chains', () => {
  let testCluster: TestCluster
  let client: Client
  let failed = false

  beforeAll(async () => {
    testCluster = await startTestCluster({ chains: 2 })
    client = await testCluster.connect()
  })
  afterEach(({ task }) => {
    failed ||= task.result?.state === 'fail'
  })
  afterAll(async () => {
    try {
      checkLogs(testCluster.cluster)
    } catch (error) {
      failed = true
      throw error
    } finally {
      await testCluster.close({ failed })
    }
  })

  test('get returns the value and the version that put has stored, and null for an absent key', async () => {
    const outcome = await client.put('greeting', 'hello')
    const found = await client.get('greeting')
    expect(outcome).toEqual({ applied: true, version: found?.version })
    expect(found?.text()).toBe('hello')
    expect(found?.committed).toBe(true)
    expect(found?.expiresAt).toBeNull()
    expect(await client.get('absent')).toBeNull()
  })

  test('keys and values may be any bytes or Unicode text, and a value may be empty', async () => {
    await client.put(bytes(0, 255, 128), bytes(1, 0, 254))
    expect([...((await client.get(bytes(0, 255, 128)))?.value ?? [])]).toEqual([1, 0, 254])
    await client.put('grüße/世界', '🙂')
    expect(text(await client.get('grüße/世界'))).toBe('🙂')
    await client.put('empty', '')
    expect((await client.get('empty'))?.value.length).toBe(0)
  })

  test('the largest value comes back whole, and one more byte is refused', async () => {
    const large = new Uint8Array(VALUE_BYTES_MAX).map((_, i) => i * 31)
    await client.put('large', large)
    const found = await client.get('large')
    expect(Buffer.compare(found?.value ?? bytes(), large)).toBe(0)
    await expect(client.put('larger', new Uint8Array(large.length + 1))).rejects.toMatchObject({
      code: 'TOO_LARGE',
      outcome: 'definite',
    })
    await client.delete('large')
  })

  test('an empty key is refused', async () => {
    await expect(client.get('')).rejects.toMatchObject({ code: 'BAD_ARGUMENT' })
  })

  test('ifPresent and ifAbsent guard a write, and a refused write returns the current value', async () => {
    expect((await client.put('guarded', '1', { ifPresent: true })).applied).toBe(false)
    const version = versionOf(await client.put('guarded', '1', { ifAbsent: true }))
    const refused = await client.put('guarded', '2', { ifAbsent: true })
    if (refused.applied) expect.unreachable('ifAbsent has overwritten a key')
    expect(refused.current?.version).toBe(version)
    expect(refused.current?.text()).toBe('1')
    expect((await client.put('guarded', '3', { ifPresent: true })).applied).toBe(true)
  })

  test('ifVersion guards a put and a delete', async () => {
    const version = versionOf(await client.put('versioned', 'old'))
    expect((await client.put('versioned', 'new', { ifVersion: version + 1 })).applied).toBe(false)
    expect((await client.put('versioned', 'new', { ifVersion: version })).applied).toBe(true)
    expect((await client.delete('versioned', { ifVersion: version })).applied).toBe(false)
    expect(text(await client.get('versioned'))).toBe('new')
  })

  test('delete removes a key, and a later put gives it a greater version', async () => {
    const firstVersion = versionOf(await client.put('d', '1'))
    expect((await client.delete('d')).applied).toBe(true)
    expect(await client.get('d')).toBeNull()
    // Deleting an absent key writes nothing, so it creates no version.
    expect(await client.delete('d')).toEqual({ applied: true, version: 0 })
    expect(versionOf(await client.put('d', '2'))).toBeGreaterThan(firstVersion)
  })

  test('compareAndSet compares a value or a version, and can create and delete a key', async () => {
    // The arguments are the key, what is expected, and the new value. In both places, null means absent.
    expect((await client.compareAndSet('cas', null, 'a')).applied).toBe(true)
    expect((await client.compareAndSet('cas', null, 'b')).applied).toBe(false)
    expect((await client.compareAndSet('cas', 'x', 'b')).applied).toBe(false)
    const version = versionOf(await client.compareAndSet('cas', 'a', 'b'))
    expect((await client.compareAndSet('cas', version, null)).applied).toBe(true)
    expect(await client.get('cas')).toBeNull()
  })

  test('append and prepend extend a value', async () => {
    await client.append('text', 'b')
    const version = await client.prepend('text', 'a')
    expect(await client.get('text')).toMatchObject({ version })
    expect(text(await client.get('text'))).toBe('ab')
  })

  test('increment and decrement return the new number, and increment refuses a non-number', async () => {
    expect(await client.increment('n')).toBe(1)
    expect(await client.increment('n', 41)).toBe(42)
    expect(await client.decrement('n', 50)).toBe(-8)
    await client.put('word', 'ab')
    await expect(client.increment('word')).rejects.toMatchObject({
      code: 'NOT_A_NUMBER',
      outcome: 'definite',
    })
  })

  test('getAndSet returns the former value, and deletes the key if the new value is null', async () => {
    await client.put('swapped', 'old')
    expect(text(await client.getAndSet('swapped', 'new'))).toBe('old')
    expect(text(await client.getAndSet('swapped', null))).toBe('new')
    expect(await client.getAndSet('swapped', null)).toBeNull()
  })

  test('expiresInMs counts from the time of the write', async () => {
    const beforeMs = Date.now()
    await client.put('relative', 'value', { expiresInMs: HOUR_MS })
    const expiresAtMs = (await client.get('relative'))?.expiresAt?.getTime()
    const clockToleranceMs = 60_000
    expect(expiresAtMs).toBeGreaterThan(beforeMs + HOUR_MS - clockToleranceMs)
    expect(expiresAtMs).toBeLessThan(Date.now() + HOUR_MS + clockToleranceMs)
  })

  test('keepExpiry and append keep an expiry, and expire with null clears it', async () => {
    const expiresAt = new Date(Date.now() + HOUR_MS)
    await client.put('later', '1', { expiresAt })
    await client.put('later', '2', { keepExpiry: true })
    expect((await client.get('later'))?.expiresAt).toEqual(expiresAt)
    await client.append('later', '+')
    expect((await client.get('later'))?.expiresAt).toEqual(expiresAt)
    expect(await client.expire('later', null)).toBe(true)
    expect((await client.get('later'))?.expiresAt).toBeNull()
  })

  test('expire returns false for an absent key', async () => {
    expect(await client.expire('absent', { inMs: 1000 })).toBe(false)
  })

  test('a key expires at the tail and at other replicas, whether put or expire set the time', async () => {
    // The second put replaces the later expiry of the first.
    await client.put('by-put', 'late', { expiresInMs: HOUR_MS })
    await client.put('by-put', 'soon', { expiresInMs: 400 })
    await client.put('by-expire', 'value')
    expect(await client.expire('by-expire', { inMs: 1 })).toBe(true)
    for (const key of ['by-put', 'by-expire']) {
      await until(`${key} has expired`, async () => (await client.get(key)) === null)
      for (const readPolicy of ['tail', 'no-tail'] as const)
        expect(await client.get(key, { readPolicy })).toBeNull()
    }
    // An expired key counts as absent for a condition, too.
    expect((await client.put('by-put', 'anew', { ifAbsent: true })).applied).toBe(true)
  })

  test('a transaction applies all its writes if every comparison holds, and none otherwise', async () => {
    // The common hash tag {t} puts all these keys into one chain.
    await client.put('{t}.a', '100')
    const done = await client.transaction({
      compare: [
        { key: '{t}.a', ifValue: '100' },
        { key: '{t}.b', ifAbsent: true },
      ],
      read: ['{t}.a', '{t}.b'],
      write: [
        { key: '{t}.a', value: '90' },
        { key: '{t}.b', value: '10', expiresInMs: 60_000 },
      ],
    })
    expect(done.applied).toBe(true)
    expect(done.reads.map(text), 'the reads come before the writes').toEqual(['100', null])
    const values = await client.getMany(['{t}.a', '{t}.b', '{t}.absent'])
    const [a, b] = values
    expect(values.map(text)).toEqual(['90', '10', null])
    expect(a?.version).toBe(done.version)
    expect(b?.expiresAt).toBeInstanceOf(Date)

    // The first comparison holds, but the second does not. Nothing is written, so there is no version.
    const refused = await client.transaction({
      compare: [
        { key: '{t}.a', ifVersion: done.version },
        { key: '{t}.b', ifAbsent: true },
      ],
      read: ['{t}.a'],
      write: [{ key: '{t}.a', value: null }],
    })
    expect(refused).toMatchObject({ applied: false, version: 0 })
    expect(refused.reads.map(text)).toEqual(['90'])
    expect(text(await client.get('{t}.a'))).toBe('90')

    // A transaction without comparisons always applies. The value null deletes a key.
    await client.transaction({
      write: [
        { key: '{t}.a', value: null },
        { key: '{t}.b', value: null },
      ],
    })
    expect(await client.getMany(['{t}.a', '{t}.b'])).toEqual([null, null])
  })

  test('a transaction over several chains is refused', async () => {
    // Keys without a hash tag spread over both chains.
    const write = Array.from({ length: 20 }, (_, n) => ({ key: `untagged/${n}`, value: '' }))
    await expect(client.transaction({ write })).rejects.toMatchObject({ code: 'CROSS_CHAIN' })
  })

  test('getMany returns the values in the order of its keys, and null for an absent key', async () => {
    const keys = Array.from({ length: 300 }, (_, n) => `many/${n}`)
    await Promise.all(keys.map((key) => client.put(key, key)))
    expect((await client.getMany([...keys, 'absent'])).map(text)).toEqual([...keys, null])
    expect(await client.getMany([])).toEqual([])
  })

  test('scan returns the keys of a prefix in byte order, over many pages', async () => {
    const keys = Array.from({ length: 300 }, (_, n) => `scanned/${n}`)
    await Promise.all(keys.map((key) => client.put(key, key)))
    const seen: string[] = []
    for await (const item of client.scan({ prefix: 'scanned/', pageSize: 10 })) {
      expect(item.text()).toBe(item.key)
      expect(Buffer.from(item.keyBytes).toString()).toBe(item.key)
      seen.push(item.key)
    }
    expect(seen).toEqual([...keys].sort())

    // A caller may stop after the first item.
    const scan = client.scan({ prefix: 'scanned/1' })
    expect((await scan.next()).value).toMatchObject({ key: 'scanned/1' })
    expect(await scan.return?.(undefined)).toMatchObject({ done: true })
  })

  test('all consistency levels and read policies see the client’s own writes', async () => {
    let lastVersion = versionOf(await client.put('mine', '0'))
    for (let i = 1; i <= 30; i++) {
      await client.put('mine', `${i}`)
      for (const consistency of ['strong', 'eventual', { maxAgeMs: 1000 }, { maxVersions: 3 }] as const) {
        for (const readPolicy of ['spread', 'tail', 'no-tail', 'nearest'] as const) {
          const found = await client.get('mine', { consistency, readPolicy })
          expect(found?.text()).toBe(`${i}`)
          expect(found?.version).toBeGreaterThanOrEqual(lastVersion)
          lastVersion = found?.version ?? 0
        }
      }
    }
    const weak = await client.getMany(['mine'], { consistency: 'eventual', readPolicy: 'no-tail' })
    expect(weak.map(text)).toEqual(['30'])
  })

  test('another client sees at once what was acknowledged, at the tail and at other replicas', async () => {
    // This client reads at any replica except the tail, and writes without a session.
    const other = await testCluster.connect({ readPolicy: 'no-tail', exactlyOnce: false })
    const tailReader = await testCluster.connect({ readPolicy: 'tail' })
    for (let i = 0; i < 50; i++) {
      await client.put('shared', `${i}`)
      expect(text(await other.get('shared'))).toBe(`${i}`)
      expect(text(await tailReader.get('shared'))).toBe(`${i}`)
      await other.put('shared', `${i} back`)
      expect(text(await client.get('shared'))).toBe(`${i} back`)
    }
  })

  test('status reports every server', async () => {
    const statuses = await client.status()
    expect(statuses).toHaveLength(testCluster.cluster.servers.length)
    expect(statuses.map(({ server }) => server).sort()).toEqual(
      [...(await membersOf(testCluster.cluster))].sort(),
    )
    for (const { status, error } of statuses) {
      expect(error).toBeNull()
      expect(status).toMatchObject({ storage: 'ok' })
    }
  })

  test('close rejects outstanding and later requests', async () => {
    const closing = await testCluster.connect()
    const read = closing.get('shared')
    const closed = closing.close()
    await expect(read).rejects.toMatchObject({ code: 'CLOSED' })
    await closed
    await expect(closing.get('shared')).rejects.toMatchObject({ code: 'CLOSED' })
  })
})
