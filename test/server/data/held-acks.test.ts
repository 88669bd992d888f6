/**
 * A client may have its answer from the tail while the ack is still on its way to the head. Each test here
 * holds the acks to the head n1 back, lets the tail commit a write, and then asks n1.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { decodeServerToClientBatch, encodeClientBatch } from '../../../protocol/codec/client-codec.ts'
import { asChainId, asKey, asMillis, asSeq } from '../../../protocol/ids.ts'
import { SLOT_COUNT, slotOfKey } from '../../../protocol/slots.ts'
import { openHttpListener } from '../../../runtime/http/listener.ts'
import { backupRoute } from '../../../server/data/backup/backup-route.ts'
import { BACKUP_FORMAT_VERSION } from '../../../server/data/backup/format.ts'
import { getChainReplica } from '../../../server/data/chain-host/host.ts'
import { MovingCluster, WAIT_OPTIONS, wordsOf } from '../../support/moving-cluster.ts'

const C0 = asChainId('c0')
let cluster: MovingCluster
let releaseAcks: () => void

beforeEach(async () => {
  cluster = await MovingCluster.start([[['n1', 'n2', 'n3'], [[0, SLOT_COUNT - 1]]]])
  expect(await (await cluster.connect('n1')).ask('SET', 'old', 'v')).toBe('+OK\r\n')
  releaseAcks = cluster.holdAcks('n1')
})

afterEach(() => cluster.close())

const storeAt = (id: string) => cluster.node(id).server.hosted(C0)?.store ?? expect.fail(`${id} lacks c0`)

/** Puts or deletes a key, and returns its version when the tail has committed it and the head has not. */
async function commitAtTailOnly(name: string, text: string | null): Promise<number> {
  const { server } = cluster.node('n1')
  const [key, before] = [asKey(name), storeAt('n3').meta.applied.seq]
  const expiry = { type: 'set', atWallMs: asMillis(0) } as const
  const command =
    text === null
      ? ({ type: 'delete', key, condition: null } as const)
      : ({ type: 'put', key, value: Buffer.from(text), expiry, condition: null } as const)
  server.tellTime()
  server.local.write(C0, command, () => {})
  await vi.waitUntil(() => storeAt('n3').meta.applied.seq > before, WAIT_OPTIONS)
  expect(storeAt('n1').meta.applied.seq).toBeLessThanOrEqual(before)
  return before + 1
}

test('a backup has a committed write whose ack is held back', async () => {
  const { server } = cluster.node('n1')
  const store = storeAt('n1')
  // A store in memory has no snapshots, so this one copies the items.
  vi.spyOn(store, 'openSnapshot').mockImplementation(() => {
    const items = store.scan({ prefix: asKey(''), after: null, limit: 100 })
    return {
      applied: store.meta.applied,
      keyCount: items.length,
      get: () => null,
      items: function* () {
        yield* items
      },
      close: () => {},
    }
  })
  const logger = server.environment.logger
  const http = await openHttpListener({
    host: '127.0.0.1',
    port: 0,
    status: () => server.status(),
    unhealthy: () => null,
    unready: () => null,
    metrics: { contentType: 'text/plain', text: async () => '' },
    routes: { '/backup': backupRoute({ server, clusterId: 'memory', logger }) },
  })
  onTestFinished(() => http.close())

  await commitAtTailOnly('k', 'the newest value')
  const url = `http://127.0.0.1:${http.port}/backup?chain=c0&format=${BACKUP_FORMAT_VERSION}`
  expect(await (await fetch(url)).text()).toContain('the newest value')
})

test.each([
  { name: 'KEYS', requests: [['KEYS', '*']], expected: ['k', 'old'] },
  { name: 'SCAN', requests: [['SCAN', '0']], expected: ['0', 'k', 'old'] },
  { name: 'DBSIZE', requests: [['DBSIZE']], expected: [':2'] },
  {
    name: 'DBSIZE in a script',
    requests: [['EVAL_RO', "return redis.call('dbsize')", '0']],
    expected: [':2'],
  },
  { name: 'DBSIZE in a transaction', requests: [['MULTI'], ['DBSIZE'], ['EXEC']], expected: [':2'] },
  {
    name: 'INFO',
    requests: [['INFO', 'keyspace']],
    expected: ['# Keyspace', 'db0:keys=2,expires=0,avg_ttl=0'],
  },
])('$name finds the new key beside the old one', async ({ requests, expected }) => {
  const wire = await cluster.connect('n1', 'cluster')
  await commitAtTailOnly('k', 'v')
  let reply = ''
  for (const request of requests) reply = await wire.ask(...request)
  expect(wordsOf(reply)).toEqual(expected)
})

test('a new watch begins after the write', async () => {
  const client = await cluster.client()
  await commitAtTailOnly('k', 'before the watch')
  const watch = client.watch('k')
  await watch.ready()
  releaseAcks()
  await client.put('k', 'after it')
  expect((await watch.next()).value?.text()).toBe('after it')
  watch.close()
})

test('a watch can resume after the write', async () => {
  const client = await cluster.client()
  const version = await commitAtTailOnly('k', 'before the watch')
  const watch = client.watch('k', { fromSeq: version + 1 })
  const first = watch.next()
  await commitAtTailOnly('k', 'after it')
  releaseAcks()
  expect((await first).value?.text()).toBe('after it')
  watch.close()
})

test.each([
  ['a new value', ['v']],
  ['a key that was created and deleted', ['v', null]],
])('WATCH does not mistake %s for a later change', async (_, values) => {
  const wire = await cluster.connect('n1')
  for (const value of values) await commitAtTailOnly('k', value)
  await wire.ask('WATCH', 'k')
  releaseAcks()
  await wire.ask('MULTI')
  await wire.ask('SET', 'copy', 'v')
  expect(await wire.ask('EXEC')).toBe('*1\r\n+OK\r\n')
})

test('EXEC of a transaction that only reads notices the change of a watched key', async () => {
  const wire = await cluster.connect('n1')
  await wire.ask('WATCH', 'k')
  await commitAtTailOnly('k', 'v')
  await wire.ask('MULTI')
  await wire.ask('GET', 'old')
  expect(await wire.ask('EXEC')).toBe('*-1\r\n')
})

test('a tracking client gets its invalidation although the ack never comes', async () => {
  const wire = await cluster.connect('n1')
  await wire.ask('HELLO', '3')
  await wire.ask('CLIENT', 'TRACKING', 'ON')
  await wire.ask('GET', 'old')
  await commitAtTailOnly('old', 'new')
  expect(wordsOf(await wire.reply())).toEqual(['invalidate', 'old'])
})

test('the first subscriber of keyspace events gets those of later writes, and not of earlier ones', async () => {
  const wire = await cluster.connect('n1')
  await commitAtTailOnly('earlier', 'v')
  await wire.ask('SUBSCRIBE', '__keyevent@0__:set')
  await commitAtTailOnly('later', 'v')
  expect(wordsOf(await wire.reply())).toEqual(['message', '__keyevent@0__:set', 'later'])
})

test.each([
  { type: 'eventual' },
  { type: 'bounded-versions', maxVersions: 0 },
  { type: 'bounded-age', maxAgeMs: asMillis(0) },
] as const)('a read that is $type shows the write that its token names', async (consistency) => {
  const atLeast = asSeq(await commitAtTailOnly('old', 'new'))
  const replies: Uint8Array[] = []
  const events = {
    onPayload: (_: string, payload: Uint8Array) => void replies.push(payload),
    onDown: () => {},
  }
  const command = { type: 'get', keys: [asKey('old')] } as const
  const read = { type: 'read', call: 1, chain: C0, command, options: { consistency, atLeast } } as const
  cluster.network.open('reader', events).send('n1', encodeClientBatch([read]))
  const payload = await vi.waitUntil(() => replies[0], WAIT_OPTIONS)
  expect(decodeServerToClientBatch(payload)).toMatchObject([{ result: { values: [{ version: atLeast }] } }])
})

test('a slot move includes the write, although the head has not committed it at the start', async () => {
  cluster.addChain('c1', ['n3', 'n2'])
  await commitAtTailOnly('k', 'v')
  const slot = slotOfKey(asKey('k'))
  const moved = cluster.move('c0', 'c1', [[slot, slot]])
  // The head has given up the slot, and the entries before the handover are still dirty there.
  await vi.waitUntil(() => cluster.node('n1').server.hosted(C0)?.isHandingOver, WAIT_OPTIONS)
  expect(storeAt('n1').get(asKey('k'))).toBeNull()
  releaseAcks()
  await moved
  expect(await (await cluster.connect('n3')).ask('GET', 'k')).toBe('$1\r\nv\r\n')
})

test('the tail answers a native client, whose next reads at the head show its writes', async () => {
  releaseAcks()
  const client = await cluster.client({ listens: 'always' })
  await client.put('k', '0')
  cluster.holdAcks('n1')
  for (const consistency of ['strong', 'eventual', { maxVersions: 0 }] as const) {
    const count = await client.increment('k')
    expect(storeAt('n1').meta.applied.seq).toBeLessThan(storeAt('n3').meta.applied.seq)
    expect((await client.get('k', { consistency }))?.text()).toBe(`${count}`)
  }
})

test('a Redis proxy whose writes are slow begins to listen at its own replica', async () => {
  releaseAcks()
  const wire = await cluster.connect('n2')
  // Each attempt holds the ack back for 50 ms, which makes the write slow. After some slow writes the proxy
  // listens at its replica, and gets its answer without that ack. A busy machine only needs more attempts.
  const isAnsweredEarly = async () => {
    const release = cluster.holdAcks('n1')
    const reply = wire.ask('INCR', 'k')
    const isEarly = await Promise.race([reply.then(() => true), sleep(50, false)])
    release()
    await reply
    return isEarly
  }
  await vi.waitUntil(isAnsweredEarly, WAIT_OPTIONS)
  const listeningSessionsAt = (id: string) =>
    getChainReplica(cluster.node(id).server.hosted(C0))?.earlyAnswers.bySession.size
  expect(listeningSessionsAt('n2')).toBe(1)
  expect(listeningSessionsAt('n3')).toBe(0)
})
