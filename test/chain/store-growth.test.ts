/** Tests which Redis commands a head accepts while a disk is full. */
import { describe, expect, test } from 'vitest'
import { setOwnSpaceLimit } from '../../chain/extensions/space/space-limits.ts'
import { asKey, asServerId } from '../../protocol/ids.ts'
import { RedisHead } from '../support/redis-head.ts'

const memberNames = (count: number) => Array.from({ length: count }, (_, i) => `member-${i}`)

/** Sends the requests as one transaction while the disk is full. Returns whether the store has changed. */
function isAccepted(requests: readonly string[], { memberCount = 3 } = {}): boolean {
  const head = new RedisHead()
  const members = memberNames(memberCount)
  head.send(
    ['set', 'text', 'value'],
    ['hset', 'hash', ...members.flatMap((name) => [name, 'value'])],
    ['sadd', 'set', ...members],
    ['zadd', 'zset', ...members.flatMap((name, i) => [String(i), name])],
    ['rpush', 'list', ...members],
  )
  head.commit()
  const dump = () => JSON.stringify(head.store.scan({ prefix: asKey(''), after: null, limit: 1e6 }))
  const before = dump()
  setOwnSpaceLimit(head.replica, { server: asServerId('n1'), level: 'full', windowBytes: 2 ** 20 })
  head.send(...requests.map((request) => request.split(' ')))
  head.commit()
  return dump() !== before
}

const SHRINKING = [
  'del hash',
  'getdel text',
  'expire list 100',
  'set text v',
  'set set v',
  'hdel hash member-1',
  'hset hash member-1 v',
  'spop set',
  'zrem zset member-1',
  'zpopmin zset',
  'zremrangebyrank zset 1 -2',
  'lpop list',
  'ltrim list 1 1',
]
const GROWING = [
  'set new v',
  'append text v',
  'hset hash new v',
  'sadd set new',
  'zadd zset 1 new',
  'rpush list new',
  'copy text new',
]

// A small collection is stored in one row, and a large one has a row for each part.
describe.each([3, 200])('with a full disk and collections of %i members', (memberCount) => {
  test.each(SHRINKING)('`%s` is accepted, because it adds no data', (request) => {
    expect(isAccepted([request], { memberCount })).toBe(true)
  })

  test.each(GROWING)('`%s` is refused', (request) => {
    expect(isAccepted([request], { memberCount })).toBe(false)
  })
})

test('a large trim is accepted, although it first writes a record and deletes the parts later', () => {
  expect(isAccepted(['ltrim list 1 1'], { memberCount: 3000 })).toBe(true)
})

test('a transaction is accepted only if it frees more bytes than it adds', () => {
  expect(isAccepted(['del text', 'set new v'])).toBe(true)
  expect(isAccepted(['del text', `set new ${'v'.repeat(100)}`])).toBe(false)
  expect(isAccepted(['lpop list', `set new ${'v'.repeat(10_000)}`])).toBe(false)
})
