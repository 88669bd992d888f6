import { describe, expect, test } from 'vitest'
import { openTarget } from '../../compare/load/open-target.ts'
import type { Target, WireOperation } from '../../compare/load/target.ts'
import type { RunningSystem, System } from '../../compare/system.ts'
import {
  bytes,
  isAlive,
  mustBeThere,
  openReader,
  PEERS,
  processesIn,
  type Reader,
  submitAll,
  submitOne,
  withFolder,
} from './peer-kit.ts'

/** Returns the strictest durability setting that this system supports with three replicas. */
function durabilityOf(system: System) {
  const durability = (['durable', 'relaxed'] as const).find((durability) =>
    system.supports({ durability, replicas: 3 }),
  )
  if (durability === undefined) throw new Error(`${system.id} supports neither durable nor relaxed`)
  return durability
}

/**
 * Checks that an acknowledged write can be read immediately. JetStream is the exception, because its reads
 * may be stale.
 */
async function expectValue(system: System, reader: Reader, key: string, value: Uint8Array) {
  if (system.id === 'jetstream') await expect.poll(() => reader.get(key)).toEqual(value)
  else expect(await reader.get(key)).toEqual(value)
}

/** Returns the first linearizable read variant, or the first variant if none is linearizable. */
function strongest({ variants }: RunningSystem) {
  const variant = variants.find(({ level }) => level === 'linearizable') ?? variants[0]
  if (variant === undefined) throw new Error('no variant')
  return variant
}

describe('a peer is started, driven and stopped', () => {
  test.each(PEERS)('$id', async (system) => {
    await mustBeThere(system)
    await withFolder(async (directory) => {
      const durability = durabilityOf(system)
      const running = await system.start({ directory, durability, replicas: 3 })
      const pids: number[] = []
      try {
        const processes = await running.processes()
        pids.push(...processes.map(({ pid }) => pid))
        expect(processes).toHaveLength(running.record.replicas)
        expect(processes.filter(({ part }) => part === 'leader' || part === 'master')).toHaveLength(1)
        expect(running.record).toMatchObject({ id: system.id, kind: 'peer' })
        expect(running.record.version).toMatch(/^[1-9]\d*\.\d+\.\d+$/)
        for (const variant of running.variants) await readSomething(variant)
        const { target: spec } = strongest(running)
        const [target, reader] = [await openTarget(spec), await openReader(spec)]
        try {
          await storesValues(system, target, reader)
          await takesStrangeKeys(system, target, reader)
          await takesMany(target)
          await answersScans(system, target)
        } finally {
          await reader.close()
          await target.close()
        }
      } finally {
        await running.stop()
      }
      expect(pids.filter(isAlive)).toEqual([])
      expect(await processesIn(directory)).toEqual([])
    })
  })
})

async function readSomething(variant: RunningSystem['variants'][number]) {
  const target = await openTarget(variant.target)
  try {
    expect(await submitOne(target, { type: 'read', key: 'absent' })).toBe(null)
  } finally {
    await target.close()
  }
}

async function storesValues(system: System, target: Target, reader: Reader) {
  const large = new Uint8Array(300_000).map((_, i) => i % 251)
  expect(await submitOne(target, { type: 'insert', key: 'a', value: bytes('one') })).toBe(null)
  await expectValue(system, reader, 'a', bytes('one'))
  expect(await submitOne(target, { type: 'update', key: 'a', value: bytes('two') })).toBe(null)
  await expectValue(system, reader, 'a', bytes('two'))
  expect(await submitOne(target, { type: 'insert', key: 'a', value: bytes('again') })).toBe(null)
  await expectValue(system, reader, 'a', bytes('again'))
  // The value is larger than the initial window size and frame size of every protocol.
  expect(await submitOne(target, { type: 'update', key: 'a', value: large })).toBe(null)
  await expectValue(system, reader, 'a', large)
}

async function takesStrangeKeys(system: System, target: Target, reader: Reader) {
  const keys = ['.', '..', 'a/b', 'a.b', 'a b', '*', '>', '%25', '=25', '\xe9\xff', '\r\n', '\x01']
  const operations = keys.map((key): WireOperation => ({ type: 'insert', key, value: bytes(`of ${key}`) }))
  expect(await submitAll(target, operations)).toEqual(keys.map(() => null))
  for (const key of keys) await expectValue(system, reader, key, bytes(`of ${key}`))
}

/** Submits more concurrent operations than any connection pool has connections. */
async function takesMany(target: Target) {
  const keys = Array.from({ length: 300 }, (_, i) => `key${String(i).padStart(4, '0')}`)
  const inserts = keys.map((key): WireOperation => ({ type: 'insert', key, value: bytes(key) }))
  expect((await submitAll(target, inserts)).filter((error) => error !== null)).toEqual([])
  const reads = keys.map((key): WireOperation => ({ type: 'read', key }))
  expect((await submitAll(target, reads)).filter((error) => error !== null)).toEqual([])
}

async function answersScans(system: System, target: Target) {
  const answer = await submitOne(target, { type: 'scan', key: 'key0000', limit: 10 })
  const name = system.id === 'redis-wait' ? 'redis' : system.id
  expect(answer).toBe(system.id === 'etcd' ? null : `scan: ${name} has no range reads`)
}
