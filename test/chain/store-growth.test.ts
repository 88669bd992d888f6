/** Tests which Redis commands a head accepts while a disk is full. */
import { expect, test } from 'vitest'
import { setOwnSpaceLimit } from '../../chain/extensions/space/space-limits.ts'
import { asKey, asServerId } from '../../protocol/ids.ts'
import { RedisHead } from '../support/redis-head.ts'

const names = (count: number) => Array.from({ length: count }, (_, i) => `member-${i}`)

/** Whether the request changes a store whose collections have this many members. */
function isAccepted(memberCount: number, ...requests: string[]): boolean {
  const head = new RedisHead()
  const members = names(memberCount)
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

test.for([3, 200])(
  'a full disk allows only commands that add no data, with collections of %i members',
  (count) => {
    expect(SHRINKING.filter((request) => !isAccepted(count, request))).toEqual([])
    expect(GROWING.filter((request) => isAccepted(count, request))).toEqual([])
  },
)

test('a large trim is accepted, although it first writes a record and deletes the parts later', () => {
  expect(isAccepted(3000, 'ltrim list 1 1')).toBe(true)
})

test('a transaction is accepted if it frees more bytes than it adds', () => {
  expect(isAccepted(3, 'del text', 'set new v')).toBe(true)
  expect(isAccepted(3, 'del text', `set new ${'v'.repeat(100)}`)).toBe(false)
  expect(isAccepted(3, 'lpop list', `set new ${'v'.repeat(10_000)}`)).toBe(false)
})
