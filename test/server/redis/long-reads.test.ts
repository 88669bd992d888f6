/** A long read runs in pieces, so that other clients are served in between. It answers as of its start. */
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
const pairs = (names: string[], value?: string) => names.flatMap((name) => [name, value ?? name])

let solo: SoloServer
let wire: RedisWire
let other: RedisWire
/** Called each time that a read has paused. The read goes on when the promise has settled. */
let afterPiece: (piece: number) => unknown = () => {}
let pieces = 0

beforeAll(async () => {
  solo = await startSoloServer({ limits: { longReadBytesMax: 1_000_000 } })
  wire = await RedisWire.open(solo.listener.port)
  other = await RedisWire.open(solo.listener.port)
  const { defer } = ChainOutboxHost.prototype
  vi.spyOn(ChainOutboxHost.prototype, 'defer').mockImplementation(async function (
    this: ChainOutboxHost,
    event,
  ) {
    pieces++
    await afterPiece(pieces)
    defer.call(this, event)
  })
})

beforeEach(async () => {
  solo.listener.programServices.readSliceUnits = Number.POSITIVE_INFINITY
  pieces = 0
  afterPiece = () => {}

  const members = numbers(MEMBERS)
  await wire.ask('DEL', '{k}set', '{k}list', '{k}hash')
  await wire.ask('SADD', '{k}set', ...members)
  // The first items make the chunks so long that each of the later, larger items takes a lookup of its own.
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

function cutIntoPieces(): void {
  solo.listener.programServices.readSliceUnits = 500
}

/**
 * Changes members all over the three collections: some that a paused read has passed, and some ahead of it.
 */
async function changeAll(piece: number): Promise<void> {
  // The stride of 97 spreads the 40 members over the whole collection.
  const existing = numbers(40).map((each) => `${(Number(each) * 97 + piece) % MEMBERS}`)
  const fresh = numbers(40, MEMBERS * piece)
  await other.ask('SREM', '{k}set', ...existing)
  await other.ask('SADD', '{k}set', ...fresh)
  await other.ask('HSET', '{k}hash', ...pairs([...existing, ...fresh], 'new'))
  await other.ask('HDEL', '{k}hash', ...existing.slice(20))
  await other.ask('LSET', '{k}list', '-500', `${piece}`)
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
  const whole = await wire.ask(...request)
  cutIntoPieces()
  afterPiece = changeAll
  expect(digest(await wire.ask(...request))).toBe(digest(whole))
  expect(pieces).toBeGreaterThan(2)
  afterPiece = () => {}
  expect(digest(await wire.ask(...request))).not.toBe(digest(whole))
})

test('a read answers as of its start, although its collection is deleted and made again', async () => {
  const whole = await wire.ask('SMEMBERS', '{k}set')
  cutIntoPieces()
  afterPiece = async (piece) => {
    if (piece > 1) return
    await other.ask('DEL', '{k}set')
    await other.ask('SADD', '{k}set', 'new')
    // The old members are deleted in the background.
    await vi.waitUntil(() => !hasDeletedCollections(), WAIT_OPTIONS)
  }
  expect(digest(await wire.ask('SMEMBERS', '{k}set'))).toBe(digest(whole))
  expect(wordsOf(await wire.ask('SMEMBERS', '{k}set'))).toEqual(['new'])
})

test('a read sees a new write, although an identical read from before that write still runs', async () => {
  cutIntoPieces()
  let later = ''
  afterPiece = async (piece) => {
    if (piece > 1) return
    await other.ask('SADD', '{k}set', 'later')
    later = await other.ask('SMEMBERS', '{k}set')
  }
  const earlier = await wire.ask('SMEMBERS', '{k}set')
  expect(earlier.includes('later')).toBe(false)
  expect(later.includes('later')).toBe(true)
})

test('a read gets TRYAGAIN if its old values need too much memory, and the next read works', async () => {
  // These values have 1.2 MB together, which is more than `longReadBytesMax`.
  const largeFields = numbers(300)
  await wire.ask('HSET', '{k}hash', ...pairs(largeFields, 'v'.repeat(4000)))
  cutIntoPieces()
  afterPiece = async (piece) => {
    if (piece === 1) await other.ask('HDEL', '{k}hash', ...largeFields)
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
  expect(pieces).toBeGreaterThan(0)
})

test('a read in a transaction runs in one piece', async () => {
  cutIntoPieces()
  await wire.ask('MULTI')
  await wire.ask('SMEMBERS', '{k}set')
  expect(wordsOf(await wire.ask('EXEC'))).toHaveLength(MEMBERS)
  expect(pieces).toBe(0)
})
