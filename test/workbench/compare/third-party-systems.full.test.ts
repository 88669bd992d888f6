/** Tests the third-party stores that we compare with. An operation's answer is null on success. */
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

test('every third-party store is a contender', () => {
  expect(Object.keys(THIRD_PARTY_SYSTEMS_UNDER_TEST)).toEqual(
    CONTENDERS.filter(({ kind }) => kind === 'peer').map(({ name }) => name),
  )
})

test('a third-party store says why it cannot be measured at a point', () => {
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

const hasWaitAof = (await thirdPartyStore('redis-waitaof').missing()) === null

describe('a third-party store is started, driven and stopped', () => {
  test.for(['etcd', 'zookeeper-sync', 'jetstream', 'redis', 'redis-waitaof', 'redis-waitaof-tls'])(
    '%s',
    async (name, { skip }) => {
      skip(name.includes('waitaof') && !hasWaitAof, 'the installed Redis has no WAITAOF, as on Debian 12')
      const system = thirdPartyStore(name)
      await mustBeThere(system)
      await withFolder(async (directory) => {
        const durability = system.refusal(PLAIN_POINT) === null ? 'durable' : 'relaxed'
        const running = await system.start({ directory, durability, replicas: 3 })
        const pids = running.servers.map(({ pid }) => pid)
        try {
          const spec = await targetOf(running)
          expect(pids).toHaveLength(running.record.replicas)
          expect(await running.members()).toHaveLength(running.record.replicas)
          expect(running.record.version).toMatch(/^[\w-]+ [1-9]\d*\.\d+\.\d+$/)
          expect(running.record.reads).toMatch(/linearizable/)
          expect(running.record.durability).toMatch(/synced/)

          await expectReadsAbsentKey(spec)
          const [target, reader] = [await openLoadTarget(spec), await openReader(spec)]
          try {
            await expectStoresValues(spec.kind, target, reader)
            await expectAcceptsSpecialKeys(spec.kind, target, reader)
            await expectHandlesConcurrency(target)
            await expectAnswersScans(spec.kind, target)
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

/** Reads an absent key in each read mode of the store. */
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
  const large = new Uint8Array(300_000).map((_, i) => i % 251)
  expect(await submitOne(target, { type: 'insert', key: 'a', value: bytes('one') })).toBe(null)
  await expectValue(kind, reader, 'a', bytes('one'))
  expect(await submitOne(target, { type: 'update', key: 'a', value: bytes('two') })).toBe(null)
  await expectValue(kind, reader, 'a', bytes('two'))
  expect(await submitOne(target, { type: 'insert', key: 'a', value: bytes('again') })).toBe(null)
  await expectValue(kind, reader, 'a', bytes('again'))
  // The value is larger than the initial window size and frame size of every protocol.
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

async function expectAnswersScans(kind: string, target: LoadTarget) {
  const answer = await submitOne(target, { type: 'scan', key: 'key0000', limit: 10 })
  expect(answer).toBe(kind === 'etcd' ? null : `scan: ${kind} has no range reads`)
}
