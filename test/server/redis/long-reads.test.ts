/**
 * A long read runs in pieces, so that other clients are served in between. It answers as of its start: it
 * keeps the old values of the members that change while it pauses.
 */
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest'
import { TOMBSTONE_KEY_PREFIX } from '../../../protocol/collections.ts'
import { asChainId } from '../../../protocol/ids.ts'
import { ChainOutboxHost } from '../../../server/data/chain-host/outbox-host.ts'
import { sha1 } from '../../../server/redis/programs/sha1.ts'
import { WAIT_OPTIONS, wordsOf } from '../../support/moving-cluster.ts'
import { encodeRequest, RedisWire } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

const MEMBERS = 4000
const numbers = (count: number, from = 0) => Array.from({ length: count }, (_, i) => `${from + i}`)
/** Returns the arguments of HSET. Without `value`, each field has its own name as its value. */
const pairs = (names: string[], value?: string) => names.flatMap((name) => [name, value ?? name])

let solo: SoloServer
let wire: RedisWire
/** Another client, which acts during the pauses. */
let other: RedisWire
/** Called at each pause of a read, with the number of that pause from 1. The read waits for the result. */
let onPause: (pause: number) => unknown = () => {}
let pauseCount = 0

beforeAll(async () => {
  solo = await startSoloServer({ limits: { longReadBytesMax: 1_000_000 } })
  wire = await RedisWire.open(solo.listener.port)
  other = await RedisWire.open(solo.listener.port)
  // A paused read continues through `defer`, so each call of it is a pause.
  const { defer } = ChainOutboxHost.prototype
  vi.spyOn(ChainOutboxHost.prototype, 'defer').mockImplementation(async function (
    this: ChainOutboxHost,
    event,
  ) {
    pauseCount++
    await onPause(pauseCount)
    defer.call(this, event)
  })
})

beforeEach(async () => {
  // No read pauses until a test calls `cutIntoPieces`.
  solo.listener.programServices.readSliceUnits = Number.POSITIVE_INFINITY
  pauseCount = 0
  onPause = () => {}

  const members = numbers(MEMBERS)
  await wire.ask('DEL', '{k}set', '{k}list', '{k}hash')
  await wire.ask('SADD', '{k}set', ...members)
  // Short first items give the list chunks of many items. The later items are too large for such chunks, so
  // each is stored separately. Reading them is enough work for several pieces.
  await wire.ask('RPUSH', '{k}list', ...numbers(200))
  await wire.ask('RPUSH', '{k}list', ...members.map((each) => each.padEnd(200)))
  await wire.ask('HSET', '{k}hash', ...pairs(members))
})

afterAll(async () => {
  vi.restoreAllMocks()
  for (const each of [wire, other]) each?.close()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

/** Whether the members of some deleted collection are still stored. */
function hasDeletedCollections(): boolean {
  const { store } = solo.server.hosted(asChainId('c0')) ?? expect.unreachable('the chain is not hosted')
  return store.scan({ prefix: TOMBSTONE_KEY_PREFIX, after: null, limit: 1 }).length > 0
}

/** Lets a read pause after so little work that each collection takes several pieces. */
function cutIntoPieces(): void {
  solo.listener.programServices.readSliceUnits = 500
}

/**
 * Changes members all over the three collections: some that a paused read has passed, and some ahead of it.
 */
async function changeAll(pause: number): Promise<void> {
  // The stride of 97 spreads the 40 members over the whole collection.
  const existing = numbers(40).map((each) => `${(Number(each) * 97 + pause) % MEMBERS}`)
  const fresh = numbers(40, MEMBERS * pause) // names that were never used before
  await other.ask('SREM', '{k}set', ...existing)
  await other.ask('SADD', '{k}set', ...fresh)
  await other.ask('HSET', '{k}hash', ...pairs([...existing, ...fresh], 'new'))
  await other.ask('HDEL', '{k}hash', ...existing.slice(20))
  await other.ask('LSET', '{k}list', '-500', `${pause}`)
  await other.ask('RPOP', '{k}list', '70')
  await other.ask('LPUSH', '{k}list', ...fresh)
}

/** Summarizes a reply, so that a failure does not print thousands of members. */
const digest = (reply: string) => `${reply.length} bytes with the SHA-1 ${sha1(reply)}`

const READS = [
  ['HGETALL', '{k}hash'],
  ['HKEYS', '{k}hash'],
  ['SMEMBERS', '{k}set'],
  ['LRANGE', '{k}list', '1', '-2'],
]

test.each(READS)('%s answers as of its start, although its collection changes', async (...request) => {
  const atStart = await wire.ask(...request)
  cutIntoPieces()
  onPause = changeAll
  expect(digest(await wire.ask(...request))).toBe(digest(atStart))
  expect(pauseCount).toBeGreaterThan(2)

  // The collection has really changed.
  onPause = () => {}
  expect(digest(await wire.ask(...request))).not.toBe(digest(atStart))
})

test('a read answers as of its start, although its collection is deleted and made again', async () => {
  const atStart = await wire.ask('SMEMBERS', '{k}set')
  cutIntoPieces()
  onPause = async (pause) => {
    if (pause > 1) return
    await other.ask('DEL', '{k}set')
    await other.ask('SADD', '{k}set', 'new')
    // The old members are deleted in the background.
    await vi.waitUntil(() => !hasDeletedCollections(), WAIT_OPTIONS)
  }
  expect(digest(await wire.ask('SMEMBERS', '{k}set'))).toBe(digest(atStart))
  expect(wordsOf(await wire.ask('SMEMBERS', '{k}set'))).toEqual(['new'])
})

test('a read sees a new write, although an identical read from before that write still runs', async () => {
  cutIntoPieces()
  let laterReply = ''
  onPause = async (pause) => {
    if (pause > 1) return
    await other.ask('SADD', '{k}set', 'new')
    laterReply = await other.ask('SMEMBERS', '{k}set')
  }
  const earlierReply = await wire.ask('SMEMBERS', '{k}set')
  expect(earlierReply.includes('new')).toBe(false)
  expect(laterReply.includes('new')).toBe(true)
})

test('a read gets TRYAGAIN if its old values need too much memory, and the next read works', async () => {
  // These values have 1.2 MB together, which is more than `longReadBytesMax`.
  const largeFields = numbers(300)
  await wire.ask('HSET', '{k}hash', ...pairs(largeFields, 'v'.repeat(4000)))
  cutIntoPieces()
  onPause = async (pause) => {
    if (pause === 1) await other.ask('HDEL', '{k}hash', ...largeFields)
  }
  expect(await wire.ask('HGETALL', '{k}hash')).toMatch(/^-TRYAGAIN .*changed during this long read/)
  expect(wordsOf(await wire.ask('HKEYS', '{k}hash'))).toHaveLength(MEMBERS - largeFields.length)
})

test('pipelines of two clients get their answers in order', async () => {
  const requests = [...READS, ['SCARD', '{k}set']]
  const replies: string[] = []
  for (const request of requests) replies.push(await wire.ask(...request))
  cutIntoPieces()
  for (const each of [wire, other]) each.send(Buffer.concat(requests.map(encodeRequest)))
  for (const each of [wire, other])
    for (const reply of replies) expect(digest(await each.reply())).toBe(digest(reply))
  expect(pauseCount).toBeGreaterThan(0)
})

test('a read in a transaction runs in one piece', async () => {
  cutIntoPieces()
  await wire.ask('MULTI')
  await wire.ask('SMEMBERS', '{k}set')
  expect(wordsOf(await wire.ask('EXEC'))).toHaveLength(MEMBERS)
  expect(pauseCount).toBe(0)
})
