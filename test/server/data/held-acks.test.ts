/**
 * A client may have its answer from the tail while the ack is still on its way to the head. These tests hold
 * the acks to the head back. Most of them then let the tail commit a write, and check that the head shows it.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { decodeServerToClientBatch, encodeClientBatch } from '../../../protocol/codec/client-codec.ts'
import { asChainId, asKey, asMillis, asSeq } from '../../../protocol/ids.ts'
import { RowRun } from '../../../protocol/rows/row-run.ts'
import { SLOT_COUNT, slotOfKey } from '../../../protocol/slots.ts'
import { openHttpListener } from '../../../runtime/http/listener.ts'
import { backupRoute } from '../../../server/data/backup/backup-route.ts'
import { BACKUP_FORMAT_VERSION } from '../../../server/data/backup/format.ts'
import { getChainReplica } from '../../../server/data/chain-host/host.ts'
import { MovingCluster, WAIT_OPTIONS, wordsOf } from '../../support/moving-cluster.ts'

const C0 = asChainId('c0')
const [HEAD, MIDDLE, TAIL] = ['n1', 'n2', 'n3']
const ALL_SLOTS = [0, SLOT_COUNT - 1] as const
let cluster: MovingCluster
let releaseAcks: () => void

// Each test begins with one key, `old`, which all members have committed.
beforeEach(async () => {
  cluster = await MovingCluster.start([[[HEAD, MIDDLE, TAIL], [ALL_SLOTS]]])
  expect(await (await cluster.connect(HEAD)).ask('SET', 'old', 'v')).toBe('+OK\r\n')
  releaseAcks = cluster.holdAcks(HEAD)
})

afterEach(() => cluster.close())

const storeAt = (id: string) => cluster.node(id).server.hosted(C0)?.store ?? expect.fail(`${id} lacks c0`)

/**
 * Puts a key, or deletes it if `text` is null.
 * @returns the write's seq, when the tail has committed it and the head has not.
 */
async function commitAtTailOnly(name: string, text: string | null): Promise<number> {
  const { server } = cluster.node(HEAD)
  const key = asKey(name)
  const seqBefore = storeAt(TAIL).meta.applied.seq
  const expiry = { type: 'set', atWallMs: asMillis(0) } as const // 0 means never
  const command =
    text === null
      ? ({ type: 'delete', key, condition: null } as const)
      : ({ type: 'put', key, value: Buffer.from(text), expiry, condition: null } as const)
  server.tellTime()
  server.local.write(C0, command, () => {})
  await vi.waitUntil(() => storeAt(TAIL).meta.applied.seq > seqBefore, WAIT_OPTIONS)
  expect(storeAt(HEAD).meta.applied.seq).toBeLessThanOrEqual(seqBefore)
  return seqBefore + 1
}

test('a backup has a committed write whose ack is held back', async () => {
  const { server } = cluster.node(HEAD)
  const store = storeAt(HEAD)
  // A store in memory has no snapshots, so this one copies the items.
  vi.spyOn(store, 'openSnapshot').mockImplementation(() => {
    const items = store.scan({ prefix: asKey(''), after: null, limit: 100 })
    return {
      applied: store.meta.applied,
      keyCount: items.length,
      get: () => null,
      runs: function* () {
        yield RowRun.of(items)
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
  { name: 'SCAN', requests: [['SCAN', '0']], expected: ['0', 'k', 'old'] }, // the final cursor is 0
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
  // The listener for Redis Cluster clients answers from the head's own replica, and is no proxy.
  const wire = await cluster.connect(HEAD, 'cluster')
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
  const seq = await commitAtTailOnly('k', 'before the watch')
  const watch = client.watch('k', { fromSeq: seq + 1 })
  const first = watch.next()
  await commitAtTailOnly('k', 'after it')
  releaseAcks()
  expect((await first).value?.text()).toBe('after it')
  watch.close()
})

test.each([
  { what: 'a new value', values: ['v'] },
  { what: 'a key that was created and deleted', values: ['v', null] },
])('WATCH does not mistake $what for a later change', async ({ values }) => {
  const wire = await cluster.connect(HEAD)
  for (const value of values) await commitAtTailOnly('k', value)
  await wire.ask('WATCH', 'k')
  releaseAcks()
  await wire.ask('MULTI')
  await wire.ask('SET', 'copy', 'v')
  expect(await wire.ask('EXEC')).toBe('*1\r\n+OK\r\n')
})

test('EXEC of a transaction that only reads notices the change of a watched key', async () => {
  const wire = await cluster.connect(HEAD)
  await wire.ask('WATCH', 'k')
  await commitAtTailOnly('k', 'v')
  await wire.ask('MULTI')
  await wire.ask('GET', 'old')
  expect(await wire.ask('EXEC')).toBe('*-1\r\n') // the transaction is aborted
})

test('a tracking client gets its invalidation although the ack never comes', async () => {
  const wire = await cluster.connect(HEAD)
  await wire.ask('HELLO', '3')
  await wire.ask('CLIENT', 'TRACKING', 'ON')
  await wire.ask('GET', 'old')
  await commitAtTailOnly('old', 'new')
  expect(wordsOf(await wire.reply())).toEqual(['invalidate', 'old'])
})

test('the first subscriber of keyspace events gets those of later writes, and not of earlier ones', async () => {
  const wire = await cluster.connect(HEAD)
  await commitAtTailOnly('earlier', 'v')
  await wire.ask('SUBSCRIBE', '__keyevent@0__:set')
  await commitAtTailOnly('later', 'v')
  expect(wordsOf(await wire.reply())).toEqual(['message', '__keyevent@0__:set', 'later'])
})

test.each([
  { type: 'eventual' },
  { type: 'bounded-versions', maxVersions: 0 },
  { type: 'bounded-age', maxAgeMs: asMillis(0) },
] as const)('a read that is $type shows the write that `atLeast` names', async (consistency) => {
  const atLeast = asSeq(await commitAtTailOnly('old', 'new'))
  const replies: Uint8Array[] = []
  const events = {
    onPayload: (_: string, payload: Uint8Array) => void replies.push(payload),
    onDown: () => {},
  }
  const command = { type: 'get', keys: [asKey('old')] } as const
  const read = { type: 'read', call: 1, chain: C0, command, options: { consistency, atLeast } } as const
  cluster.network.open('reader', events).send(HEAD, encodeClientBatch([read]))
  const payload = await vi.waitUntil(() => replies[0], WAIT_OPTIONS)
  // The head does not know of the commit yet, so it gives the value no version.
  const values = [{ value: new TextEncoder().encode('new'), version: 0 }]
  expect(decodeServerToClientBatch(payload)).toMatchObject([{ result: { values, at: atLeast } }])
})

test('a slot move includes the write, although the head has not committed it at the start', async () => {
  cluster.addChain('c1', [TAIL, MIDDLE])
  await commitAtTailOnly('k', 'v')
  const slot = slotOfKey(asKey('k'))
  const moved = cluster.move(C0, 'c1', [[slot, slot]])
  // The head has given up the slot, and the entries before the handover are still dirty there.
  await vi.waitUntil(() => cluster.node(HEAD).server.hosted(C0)?.isHandingOver, WAIT_OPTIONS)
  expect(storeAt(HEAD).get(asKey('k'))).toBeNull()
  releaseAcks()
  await moved
  expect(await (await cluster.connect(TAIL)).ask('GET', 'k')).toBe('$1\r\nv\r\n')
})

test('the tail answers a native client, whose next reads at the head show its writes', async () => {
  releaseAcks()
  const client = await cluster.client({ listens: 'always' })
  await client.put('k', '0')
  cluster.holdAcks(HEAD)
  for (const consistency of ['strong', 'eventual', { maxVersions: 0 }] as const) {
    const count = await client.increment('k')
    // The client has its answer, although the head has not committed the write.
    expect(storeAt(HEAD).meta.applied.seq).toBeLessThan(storeAt(TAIL).meta.applied.seq)
    expect((await client.get('k', { consistency }))?.text()).toBe(`${count}`)
  }
})

test('a Redis proxy whose writes are slow begins to listen at its own replica', async () => {
  releaseAcks()
  const wire = await cluster.connect(MIDDLE)
  // Each attempt holds the ack back for 50 ms, which makes the write slow. After some slow writes the proxy
  // listens at its replica, and gets its answer without that ack. A busy machine only needs more attempts.
  const isAnsweredEarly = async () => {
    const release = cluster.holdAcks(HEAD)
    const reply = wire.ask('INCR', 'k')
    const isEarly = await Promise.race([reply.then(() => true), sleep(50, false)])
    release()
    await reply
    return isEarly
  }
  await vi.waitUntil(isAnsweredEarly, WAIT_OPTIONS)
  const listeningSessionsAt = (id: string) =>
    getChainReplica(cluster.node(id).server.hosted(C0))?.earlyAnswers.bySession.size
  expect(listeningSessionsAt(MIDDLE)).toBe(1)
  expect(listeningSessionsAt(TAIL)).toBe(0)
})
