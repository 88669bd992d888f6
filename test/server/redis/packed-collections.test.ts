/** Small hashes and sets are packed into their root. Clients and watchers cannot tell the two forms apart. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { writesForChangefeed } from '../../../chain/extensions/changefeed/visible-writes.ts'
import {
  decodeCollectionPartKey,
  PACKED_COLLECTION_BYTES_MAX,
  PACKED_COLLECTION_MEMBERS_MAX,
  RESERVED_KEYS_START,
} from '../../../protocol/collections.ts'
import { fnv1a } from '../../../protocol/fnv1a.ts'
import { asKey } from '../../../protocol/ids.ts'
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from '../../../protocol/limits.ts'
import { PackedCollectionMembers } from '../../../protocol/packed-members.ts'
import { RedisHead } from '../../support/redis-head.ts'

const LARGE = 'x'.repeat(PACKED_COLLECTION_BYTES_MAX)
const names = (count: number) => Array.from({ length: count }, (_, i) => `m${i}`)
/** Splits a request. The word `LARGE` becomes a value that is too large for a packed collection. */
const words = (request: string) => request.split(' ').map((word) => (word === 'LARGE' ? LARGE : word))

/** Returns a head whose hash `h` has the fields `a` and `b`. */
function withPackedHash(): RedisHead {
  const head = new RedisHead()
  head.send(words('HSET h a 1 b 2'))
  head.commit()
  return head
}

/**
 * Returns what watchers are shown of the last entry. `+` is a new value, and `-` a deletion. Members are in
 * lower case and whole keys in upper case: `-a -H` deletes the field `a`, and then the key `h`.
 */
const lastChanges = (head: RedisHead): string =>
  writesForChangefeed(head.entries.at(-1)?.writes ?? [])
    .map(
      ({ key, value }) =>
        (value === null ? '-' : '+') + (decodeCollectionPartKey(key)?.member ?? key.toUpperCase()),
    )
    .join(' ')

// A part is a row that holds one member of an unpacked collection. A packed collection has no parts.
test.each([
  ['HSET h c 3 a 4', '+c +a', 0],
  ['HSET h c 3 d LARGE a 4', '+c +d +a', 4],
  ['HSET h c 3; HDEL h c a', '-a', 0],
  ['HSET h c 3 d LARGE; HDEL h c a', '+d -a', 2],
  ['HDEL h b a', '-b -a -H', 0],
  ['HSET h c LARGE; DEL h', '+c -H', 0],
  ['HSET h c LARGE; SET h plain', '+c +H', 0],
  ['DEL h; HSET h a 1', '-H +a', 0],
  ['SADD s x; RENAME s h', '-S -H +x', 0],
  ['SADD s x; SUNIONSTORE h s; DEL s', '-S -H +x', 0],
  ['HDEL h a; RENAME h g', '-a -H +b', 0],
  ['HSET g x LARGE; DEL g; HSET g y 1', '+y', 0],
  ['EXPIRE h 100', '+H', 0],
  ['HSET h c LARGE LARGE refused; HSET h d 1', '+d', 0],
])('%s shows watchers %s, and leaves %i parts', (requests, changes, parts) => {
  const head = withPackedHash()
  head.send(...requests.split('; ').map(words))
  expect(lastChanges(head)).toBe(changes)
  head.finishBackgroundWork()
  expect(head.keysIn(RESERVED_KEYS_START)).toHaveLength(parts)
})

test('the deletion of a packed collection is one write', () => {
  const head = withPackedHash()
  head.send(['DEL', 'h'])
  expect(head.entries.at(-1)?.writes).toHaveLength(1)
})

test('a set has the same pages and cursors before and after it is unpacked', () => {
  const head = new RedisHead()
  const members = ['', ...names(PACKED_COLLECTION_MEMBERS_MAX - 1)]
  const page = (cursor: string) => head.send(['SSCAN', 's', cursor, 'COUNT', '1'])[0] as [string, string[]]
  const pages = () => {
    const all: { next: string; found: string[] }[] = []
    let cursor = '0'
    do {
      const [next, found] = page(cursor)
      all.push({ next, found })
      cursor = next
    } while (cursor !== '0')
    return all
  }

  head.send(['SADD', 's', ...members])
  head.commit()
  expect(head.keysIn(RESERVED_KEYS_START)).toEqual([])
  const packed = pages()
  expect(packed.flatMap(({ found }) => found).sort()).toEqual(members.sort())

  // One member too many unpacks the set. It stays unpacked without that member.
  head.send(['SADD', 's', 'one more'], ['SREM', 's', 'one more'])
  head.commit()
  expect(head.keysIn(RESERVED_KEYS_START)).toHaveLength(PACKED_COLLECTION_MEMBERS_MAX)
  expect(pages()).toEqual(packed)
})

test('names with the same hash are different members', () => {
  const head = new RedisHead()
  expect(fnv1a(asKey('liquid'))).toBe(fnv1a(asKey('costarring')))
  expect(head.send(words('HSET h liquid 1 costarring 2'))).toEqual([2])
  expect(head.send(words('HMGET h liquid costarring'))).toEqual([['1', '2']])
  expect(head.send(words('HDEL h costarring'))).toEqual([1])
  expect(head.send(words('HGETALL h'))).toEqual([['liquid', '1']])
})

test('a member that is drawn many times is decoded once', () => {
  const head = new RedisHead()
  head.send(['SADD', 's', 'a', 'b'])
  const decode = vi.spyOn(PackedCollectionMembers.prototype, 'at')
  onTestFinished(() => decode.mockRestore())
  expect(head.send(['SRANDMEMBER', 's', '-1000'])[0]).toHaveLength(1000)
  expect(decode).toHaveBeenCalledTimes(2)
})

function longestAcceptedName(head: RedisHead): number {
  for (let length = KEY_BYTES_MAX; length > 0; length--) {
    const name = 'n'.repeat(length)
    const [addedCount] = head.send(['HSET', 'h', name, ''], ['HDEL', 'h', name])
    if (addedCount === 1) return length
  }
  return expect.unreachable('no name is accepted')
}

test('a packed and an unpacked hash accept the same longest name', () => {
  const head = withPackedHash()
  const whilePacked = longestAcceptedName(head)
  head.send(words('HSET h c LARGE'))
  expect(longestAcceptedName(head)).toBe(whilePacked)
})

test('a packed hash accepts the largest value, and refuses a larger one', () => {
  const storedLengthAfterSet = (bytes: number) => {
    const head = withPackedHash()
    head.send(['HSET', 'h', 'c', 'x'.repeat(bytes)])
    return head.send(['HSTRLEN', 'h', 'c'])
  }
  expect(storedLengthAfterSet(VALUE_BYTES_MAX)).toEqual([VALUE_BYTES_MAX])
  expect(storedLengthAfterSet(VALUE_BYTES_MAX + 1)).toEqual([0])
})

test.each(['HSET k NAME 1', 'SADD k NAME', 'RPUSH k NAME', 'ZADD k 1 NAME'])(
  'MEMORY USAGE grows with the members of %s',
  (template) => {
    const head = new RedisHead()
    const usageWith = (memberCount: number) => {
      const adds = names(memberCount).map((name) => words(template.replace('NAME', name.padEnd(9, '.'))))
      head.send(['DEL', 'k'], ...adds)
      return head.send(words('MEMORY USAGE k'))[0] as number
    }
    // Ten times the members take less than ten times the memory, because each key has a fixed overhead.
    expect(usageWith(100)).toBeGreaterThan(3 * usageWith(10))
    expect(usageWith(1000)).toBeGreaterThan(5 * usageWith(100))
  },
)
