/** While a disk is full, a head accepts only the Redis commands that do not make its store grow. */
import { describe, expect, test } from 'vitest'
import { setOwnSpaceLimit } from '../../chain/extensions/space/space-limits.ts'
import { asKey, asServerId } from '../../protocol/ids.ts'
import { RedisHead } from '../support/redis-head.ts'

const memberNames = (count: number) => Array.from({ length: count }, (_, i) => `member-${i}`)

const ACCEPTED = { hasChangedStore: true, errorCode: null }
const REFUSED = { hasChangedStore: false, errorCode: 'DISK_FULL' }

/**
 * Stores the string `text`, and the collections `hash`, `set`, `zset` and `list` with `memberCount` members
 * each. Then it marks the disk as full, and sends the requests as one transaction.
 */
function sendWithFullDisk(requests: readonly string[], { memberCount = 3 } = {}) {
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
  const reply = head.replies.at(-1) ?? expect.fail('there is no reply')
  return { hasChangedStore: dump() !== before, errorCode: 'code' in reply ? reply.code : null }
}

const NOT_GROWING = [
  'del hash',
  'getdel text',
  'expire list 100',
  'set text v',
  'set set v', // replaces the whole collection by a short string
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

// A small collection is stored in one row, and a large one is split into parts, each in a row of its own.
describe.each([3, 200])('with a full disk and collections of %i members', (memberCount) => {
  test.each(NOT_GROWING)('`%s` is accepted, because it adds no data', (request) => {
    expect(sendWithFullDisk([request], { memberCount })).toEqual(ACCEPTED)
  })

  test.each(GROWING)('`%s` is refused', (request) => {
    expect(sendWithFullDisk([request], { memberCount })).toEqual(REFUSED)
  })
})

test('a large trim is accepted, although it first writes a record and deletes the parts later', () => {
  expect(sendWithFullDisk(['ltrim list 1 1'], { memberCount: 3000 })).toEqual(ACCEPTED)
})

test('a transaction that frees and adds data is refused if it adds more bytes than it frees', () => {
  expect(sendWithFullDisk(['del text', 'set new v'])).toEqual(ACCEPTED)
  expect(sendWithFullDisk(['del text', `set new ${'v'.repeat(100)}`])).toEqual(REFUSED)
  expect(sendWithFullDisk(['lpop list', `set new ${'v'.repeat(10_000)}`])).toEqual(REFUSED)
})
