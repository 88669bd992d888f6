/** A deletion neither reads the values nor counts them as work, so only the number of its keys is limited. */
import { expect, test } from 'vitest'
import { setOwnSpaceLimit } from '../../../chain/extensions/space/space-limits.ts'
import { asKey } from '../../../protocol/ids.ts'
import { RedisHead } from '../../support/redis-head.ts'

const VALUE = new Uint8Array(1024 * 1024)
const keysOf = (count: number) => Array.from({ length: count }, (_, i) => `k${i}`)
const KEYS = keysOf(1000)

/** The head also has a large hash and an expiring key, so that each write looks at what it replaces. */
function headWithLargeValues(keys = KEYS): RedisHead {
  const head = new RedisHead()
  head.send(['HSET', 'hash', 'field', 'v'.repeat(5000)], ['SET', 'expiring', 'v', 'EX', '100'])
  head.commit()
  for (const key of keys) head.seed(key, 0, VALUE)
  return head
}

const SCRIPT = "for _, key in ipairs(KEYS) do redis.call('DEL', key) end"

test.each([
  { how: 'DEL', requests: [['DEL', 'hash', ...KEYS]] },
  { how: 'UNLINK', requests: [['UNLINK', 'hash', ...KEYS]] },
  { how: 'a transaction', requests: ['hash', ...KEYS].map((key) => ['DEL', key]) },
  { how: 'a script', requests: [['EVAL', SCRIPT, String(1 + KEYS.length), 'hash', ...KEYS]] },
])('$how deletes 1,000 MiB in one entry, and reads no value', ({ requests }) => {
  const head = headWithLargeValues()
  const entryCount = head.entries.length
  head.send(...requests)
  expect(head.entries).toHaveLength(entryCount + 1)
  head.finishBackgroundWork()
  expect(head.mostRead.bytes).toBeLessThan(VALUE.length)
  expect(head.keysIn(asKey(''))).toEqual(['expiring'])
})

test('a native transaction reads none of the values that it deletes', () => {
  const head = headWithLargeValues()
  head.write({
    type: 'transaction',
    compares: KEYS.map((key) => ({ key: asKey(key), condition: { type: 'present' } })),
    reads: [],
    writes: KEYS.map((key) => ({ type: 'delete', key: asKey(key) })),
  })
  head.commit()
  expect(head.mostRead.bytes).toBeLessThan(VALUE.length)
  expect(head.keysIn(asKey('k'))).toEqual([])
})

test('on a full disk, a write reads only enough of the deleted values to see that it makes room', () => {
  const head = headWithLargeValues()
  setOwnSpaceLimit(head.replica, { server: head.replica.self, level: 'full', windowBytes: 2 ** 20 })
  head.send(['DEL', ...KEYS], ['SET', 'purged', '1'])
  head.commit()
  expect(head.mostRead.bytes).toBeLessThan(2 * VALUE.length)
  expect(head.has('purged')).toBe(true)
})

test('one DEL deletes 17,000 keys, and deletes none of 18,000', () => {
  const keys = keysOf(18_000)
  const head = headWithLargeValues(keys)
  expect(() => head.send(['DEL', ...keys])).toThrow('refused')
  expect(head.send(['DEL', ...keys.slice(0, 17_000)])).toEqual([17_000])
})
