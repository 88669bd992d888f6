/**
 * Tests the third-party systems that we compare with. A `target` is the load generator's client of a system.
 * `submitOne` and `submitAll` return the error of each operation, which is null on success. A `reader` is an
 * independent client, with which the tests check what was stored.
 */
import { describe, expect, test } from 'vitest'
import { CONTENDERS } from '../../../workbench/compare/description/contenders.ts'
import { parseNetworkConditions } from '../../../workbench/compare/description/network.ts'
import { openLoadTarget } from '../../../workbench/compare/load/open-target.ts'
import type {
  LoadTarget,
  LoadTargetSpec,
  SingleRequestLoadOperation,
} from '../../../workbench/compare/load/target.ts'
import { THIRD_PARTY_SYSTEMS_UNDER_TEST } from '../../../workbench/compare/systems/third-party-systems.ts'
import {
  bytes,
  isAlive,
  mustBeThere,
  openReader,
  PLAIN_POINT,
  processesIn,
  type Reader,
  submitAll,
  submitOne,
  targetOf,
  thirdPartyStore,
  withFolder,
} from './third-party-kit.ts'

/**
 * Checks that an acknowledged write can be read immediately. JetStream is the exception, because its reads
 * may be stale.
 */
async function expectValue(kind: string, reader: Reader, key: string, value: Uint8Array) {
  if (kind === 'jetstream') await expect.poll(() => reader.get(key)).toEqual(value)
  else expect(await reader.get(key)).toEqual(value)
}

// The contenders of the kind `peer` are the third-party systems.
test('every third-party system is a contender', () => {
  expect(Object.keys(THIRD_PARTY_SYSTEMS_UNDER_TEST)).toEqual(
    CONTENDERS.filter(({ kind }) => kind === 'peer').map(({ name }) => name),
  )
})

// A point is one setting of an experiment. `PLAIN_POINT` has three durable replicas, no delays and no faults.
test('a third-party system says why it cannot be measured at a point', () => {
  const network = parseNetworkConditions({
    replicas: 3,
    clients: 1,
    delayMs: 1,
    megabits: null,
    sites: [],
    links: [],
  })
  for (const system of Object.values(THIRD_PARTY_SYSTEMS_UNDER_TEST)) {
    expect(system.refusal({ ...PLAIN_POINT, network })).toMatch(/links/)
    expect(system.refusal({ ...PLAIN_POINT, chains: 2 })).toMatch(/chains/)
  }

  const faults = [{ type: 'kill', replica: 2, atMs: 0 }] as const
  expect(thirdPartyStore('etcd').refusal({ ...PLAIN_POINT, faults })).toBe(null)
  expect(thirdPartyStore('redis').refusal({ ...PLAIN_POINT, faults })).toMatch(/only one server/)
  expect(thirdPartyStore('redis-waitaof').refusal({ ...PLAIN_POINT, faults })).toMatch(/Sentinel/)
  expect(thirdPartyStore('zookeeper').refusal({ ...PLAIN_POINT, durability: 'relaxed' })).toMatch(
    /periodically/,
  )
  expect(thirdPartyStore('jetstream').refusal({ ...PLAIN_POINT, replicas: 7 })).toMatch(/at most 5/)
})

// `missing` returns null if a system is installed and recent enough.
const hasWaitAof = (await thirdPartyStore('redis-waitaof').findInstallProblem()) === null

describe('a third-party system is started, driven and stopped', () => {
  test.for(['etcd', 'zookeeper-sync', 'jetstream', 'redis', 'redis-waitaof', 'redis-waitaof-tls'])(
    '%s',
    async (name, { skip }) => {
      skip(name.includes('waitaof') && !hasWaitAof, 'the installed Redis has no WAITAOF, as on Debian 12')
      const system = thirdPartyStore(name)
      await mustBeThere(system)
      await withFolder(async (directory) => {
        // Only a system that cannot be durable runs with relaxed durability.
        const durability = system.refusal(PLAIN_POINT) === null ? 'durable' : 'relaxed'
        const running = await system.start({ directory, durability, replicas: 3 })
        const pids = running.servers.map(({ pid }) => pid)
        try {
          const spec = await targetOf(running)
          expect(pids).toHaveLength(running.description.replicas)
          expect(await running.members()).toHaveLength(running.description.replicas)
          expect(running.description.version).toMatch(/^[\w-]+ [1-9]\d*\.\d+\.\d+$/)
          expect(running.description.reads).toMatch(
            name === 'jetstream' ? /^not linearizable/ : /(?<!not )linearizable/,
          )
          expect(running.description.durability).toMatch(durability === 'durable' ? /^synced/ : /^not synced/)

          await expectReadsAbsentKey(spec)
          const [target, reader] = [await openLoadTarget(spec), await openReader(spec)]
          try {
            await expectStoresValues(spec.kind, target, reader)
            await expectAcceptsSpecialKeys(spec.kind, target, reader)
            await expectHandlesConcurrency(target)
            await expectOnlyEtcdScans(spec.kind, target)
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
    },
  )
})

/** Reads an absent key in each read mode of the system. */
async function expectReadsAbsentKey(spec: LoadTargetSpec) {
  if (spec.kind === 'etcd' && spec.reads === 'linearizable')
    await expectReadsAbsentKey({ ...spec, reads: 'serializable' })
  if (spec.kind === 'zookeeper' && spec.reads === 'sync')
    await expectReadsAbsentKey({ ...spec, reads: 'stale' })
  const target = await openLoadTarget(spec)
  try {
    expect(await submitOne(target, { type: 'read', key: 'absent' })).toBe(null)
  } finally {
    await target.close()
  }
}

async function expectStoresValues(kind: string, target: LoadTarget, reader: Reader) {
  // The value is larger than the initial window size and frame size of every protocol.
  const large = new Uint8Array(300_000).map((_, i) => i % 251)
  expect(await submitOne(target, { type: 'insert', key: 'a', value: bytes('one') })).toBe(null)
  await expectValue(kind, reader, 'a', bytes('one'))
  expect(await submitOne(target, { type: 'update', key: 'a', value: bytes('two') })).toBe(null)
  await expectValue(kind, reader, 'a', bytes('two'))
  expect(await submitOne(target, { type: 'insert', key: 'a', value: bytes('again') })).toBe(null)
  await expectValue(kind, reader, 'a', bytes('again'))
  expect(await submitOne(target, { type: 'update', key: 'a', value: large })).toBe(null)
  await expectValue(kind, reader, 'a', large)
}

async function expectAcceptsSpecialKeys(kind: string, target: LoadTarget, reader: Reader) {
  const keys = ['.', '..', 'a/b', 'a.b', 'a b', '*', '>', '%25', '=25', '\xe9\xff', '\r\n', '\x01']
  const operations = keys.map(
    (key): SingleRequestLoadOperation => ({ type: 'insert', key, value: bytes(`of ${key}`) }),
  )
  expect(await submitAll(target, operations)).toEqual(keys.map(() => null))
  for (const key of keys) await expectValue(kind, reader, key, bytes(`of ${key}`))
}

/** Submits more concurrent operations than any connection pool has connections. */
async function expectHandlesConcurrency(target: LoadTarget) {
  const keys = Array.from({ length: 300 }, (_, i) => `key${String(i).padStart(4, '0')}`)
  const inserts = keys.map((key): SingleRequestLoadOperation => ({ type: 'insert', key, value: bytes(key) }))
  expect((await submitAll(target, inserts)).filter((error) => error !== null)).toEqual([])
  const reads = keys.map((key): SingleRequestLoadOperation => ({ type: 'read', key }))
  expect((await submitAll(target, reads)).filter((error) => error !== null)).toEqual([])
}

async function expectOnlyEtcdScans(kind: string, target: LoadTarget) {
  const error = await submitOne(target, { type: 'scan', key: 'key0000', limit: 10 })
  expect(error).toBe(kind === 'etcd' ? null : `scan: ${kind} has no range reads`)
}
