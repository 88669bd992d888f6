/**
 * A small hash or set is *packed*: its members are in its root, the row of its key. A larger one has a *part*
 * for each member, which is a row with a reserved key. Clients and watchers cannot tell the two forms apart.
 */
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

/** Returns what watchers are shown of the last entry: `set a` for a member, `set key h` for a whole key. */
const lastChanges = (head: RedisHead): string[] =>
  writesForChangefeed(head.entries.at(-1)?.writes ?? []).map(({ key, value }) => {
    const target = decodeCollectionPartKey(key)?.member ?? `key ${key}`
    return `${value === null ? 'delete' : 'set'} ${target}`
  })

// The requests of a case run as one write. Before it, the packed hash `h` has the fields `a` and `b`.
test.each([
  { requests: 'HSET h c 3 a 4', shown: ['set c', 'set a'], partCount: 0 },
  { requests: 'HSET h c 3 d LARGE a 4', shown: ['set c', 'set d', 'set a'], partCount: 4 },
  { requests: 'HSET h c 3; HDEL h c a', shown: ['delete a'], partCount: 0 },
  { requests: 'HSET h c 3 d LARGE; HDEL h c a', shown: ['set d', 'delete a'], partCount: 2 },
  { requests: 'HDEL h b a', shown: ['delete b', 'delete a', 'delete key h'], partCount: 0 },
  { requests: 'HSET h c LARGE; DEL h', shown: ['set c', 'delete key h'], partCount: 0 },
  { requests: 'HSET h c LARGE; SET h plain', shown: ['set c', 'set key h'], partCount: 0 },
  { requests: 'DEL h; HSET h a 1', shown: ['delete key h', 'set a'], partCount: 0 },
  { requests: 'SADD s x; RENAME s h', shown: ['delete key s', 'delete key h', 'set x'], partCount: 0 },
  {
    requests: 'SADD s x; SUNIONSTORE h s; DEL s',
    shown: ['delete key s', 'delete key h', 'set x'],
    partCount: 0,
  },
  { requests: 'HDEL h a; RENAME h g', shown: ['delete a', 'delete key h', 'set b'], partCount: 0 },
  { requests: 'HSET g x LARGE; DEL g; HSET g y 1', shown: ['set y'], partCount: 0 },
  { requests: 'EXPIRE h 100', shown: ['set key h'], partCount: 0 },
  // The first HSET fails as a whole, because the name of its second field is too long.
  { requests: 'HSET h c LARGE LARGE refused; HSET h d 1', shown: ['set d'], partCount: 0 },
])('$requests shows watchers $shown, and leaves $partCount parts', ({ requests, shown, partCount }) => {
  const head = withPackedHash()
  head.send(...requests.split('; ').map(words))
  expect(lastChanges(head)).toEqual(shown)
  head.finishBackgroundWork()
  expect(head.keysIn(RESERVED_KEYS_START)).toHaveLength(partCount)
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

test('names with the same FNV-1a checksum are different members', () => {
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
  expect(decode, 'once for each of the two members').toHaveBeenCalledTimes(2)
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
      // All names get the same length.
      const adds = names(memberCount).map((name) => words(template.replace('NAME', name.padEnd(9, '.'))))
      head.send(['DEL', 'k'], ...adds)
      return head.send(words('MEMORY USAGE k'))[0] as number
    }
    // Each step has ten times the members. The factors are below ten, because each key has a fixed overhead.
    expect(usageWith(100)).toBeGreaterThan(3 * usageWith(10))
    expect(usageWith(1000)).toBeGreaterThan(5 * usageWith(100))
  },
)
