/**
 * Sorted sets at a head: large trims and their background work, what watchers are shown, and the limits.
 *
 * A set of up to 128 members is *packed* into its root, the row of its key. A larger set is *unpacked* into
 * further rows, its *parts*: one for the score of each member, and one for each node of its tree. A *trim*
 * removes a range of members at once, and the head deletes their parts in the background.
 */
import { expect, test } from 'vitest'
import { writesForChangefeed } from '../../../chain/extensions/changefeed/visible-writes.ts'
import {
  collectionPartKeyPrefix,
  decodeCollectionPartKey,
  decodeCollectionRoot,
  RESERVED_KEYS_START,
} from '../../../protocol/collections.ts'
import type { WriteResult } from '../../../protocol/commands.ts'
import { asKey } from '../../../protocol/ids.ts'
import { KEY_BYTES_MAX } from '../../../protocol/limits.ts'
import { programAnswerFromResult } from '../../../protocol/programs.ts'
import { iterateSortedSetMembers } from '../../../protocol/sorted-set-layout.ts'
import { compareByScore } from '../../../server/redis/collections/sorted/sorted-set.ts'
import { RedisProgram } from '../../../server/redis/programs/program.ts'
import { lookUpCommand } from '../../../server/redis/registry.ts'
import { decodeLatin1 } from '../../../server/redis/resp/latin1.ts'
import { RespRequestArguments } from '../../../server/redis/resp/request-reader.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { LoneHead } from '../../support/lone-head.ts'
import { programServices, runProgram } from '../../support/program-host.ts'

/** The number of seeds of the random test. */
const SEEDS = Number(process.env['ROUNDS'] ?? 1)
const FAR_FUTURE_MS = 9e12
const NULL_REPLY = '$-1'
const CLIENT_CONTEXT = {
  protocol: 2,
  principal: null,
  listener: { programServices, proxies: false },
} as const

type Request = readonly (string | number)[]

/** The only member of a chain, together with a watcher of the key `z`. */
class Head extends LoneHead {
  /** The scores of the members of the key `z`, as a watcher knows them. */
  readonly seenScores = new Map<string, number>()

  /** A small `backgroundItemsMax` makes the background work of a trim take many steps. */
  constructor({ backgroundItemsMax = 1024 } = {}) {
    super({ programRunner: runProgram, limits: { backgroundItemsMax } })
  }

  /** Runs requests as one transaction. @returns the strings, numbers and errors in their replies. */
  transact(...requests: readonly Request[]): string[] {
    const all = requests.map((request) => RespRequestArguments.of(request.map(String)))
    this.write(
      new RedisProgram(
        all.map((args) => ({ command: lookUpCommand(args), args })),
        CLIENT_CONTEXT,
      ),
    )
    this.commit()
    const answer = programAnswerFromResult(this.replies.pop() as WriteResult)
    if (answer.type !== 'replies') return expect.unreachable(JSON.stringify(answer))
    // Drop the empty text after the last line end, and the length headers. Integers (`:1`) and nulls stay.
    return answer.replies
      .flatMap((reply) => decodeLatin1(reply).split('\r\n').slice(0, -1))
      .filter((line) => !/^[*$]\d/.test(line))
  }

  /** Updates `seenScores`. @returns the new changes: `+name` is a write, `-name` a deletion. */
  takeChanges(): string[] {
    const shown = this.entries.splice(0).flatMap(({ writes }) => writesForChangefeed(writes))
    return shown.map(({ key, value }) => {
      const part = decodeCollectionPartKey(key)
      if (key === 'z' && value === null) this.seenScores.clear()
      if (part?.key === 'z' && value === null) this.seenScores.delete(part.member)
      else if (part?.key === 'z' && value !== null)
        this.seenScores.set(part.member, Number(decodeLatin1(value)))
      return `${value === null ? '-' : '+'}${part?.member ?? key}`
    })
  }

  /** The number of parts of all sets. It also counts the record of an unfinished trim. */
  get partCount(): number {
    return this.store.scan({ prefix: RESERVED_KEYS_START, after: null, limit: Infinity }).length
  }

  /** Delivers ticks until the head writes no more entries. */
  finishBackgroundWork(): void {
    let lastSeq: number
    do {
      lastSeq = this.replica.log.last
      this.tick(2)
    } while (lastSeq !== this.replica.log.last)
  }

  /** Checks that the store has a part for each tree node and each score of `z`, and no other part. */
  expectNoLeak(): void {
    const root = decodeCollectionRoot(this.store.get(asKey('z'))?.value ?? new Uint8Array())
    if (root === null || root.isPacked) return expect(this.partCount).toBe(0)
    let treeNodeCount = 0
    const members = iterateSortedSetMembers(root, (suffix) => {
      treeNodeCount++
      return this.store.get(asKey(collectionPartKeyPrefix(asKey('z'), root.born) + suffix))?.value ?? null
    })
    expect([...members].length + treeNodeCount).toBe(this.partCount)
  }
}

const pairs = (count: number, pair: (i: number) => Request): Request =>
  Array.from({ length: count }, (_, i) => pair(i)).flat()
/** Returns the arguments of ZADD for members from the number `first` on. The member m7 has the score 7. */
const scoredMembers = (count: number, first = 0): Request => pairs(count, (i) => [first + i, `m${first + i}`])

function scanAllNames(head: Head, betweenPages = () => {}): string[] {
  const found: string[] = []
  let cursor = '0'
  for (;;) {
    const [next = '0', ...namesAndScores] = head.transact(['ZSCAN', 'z', cursor, 'COUNT', 100])
    found.push(...namesAndScores.filter((_, i) => i % 2 === 0))
    if (next === '0') return found.sort()
    cursor = next
    betweenPages()
  }
}

/** The expected scores of the members of `z`, by name. */
type Model = Map<string, number>

const sortedMembers = (model: Model) =>
  Array.from(model, ([name, score]) => ({ name, score })).sort(compareByScore)
const randomName = (rng: Rng) => `m${rng.below(3000)}`

/**
 * Makes a random change to the model.
 * @param scoreCount - the number of different scores. With few of them, many members have the same score.
 * @returns the request that makes the same change to `z`.
 */
function changeModel(model: Model, rng: Rng, scoreCount: number): Request {
  // Of 20 changes, 1 deletes the key, 9 add members, 3 remove members, and 7 trim the set.
  const kind = rng.below(20)
  if (kind === 0) {
    model.clear()
    return ['DEL', 'z']
  }
  if (kind < 10) {
    const added = Array.from(
      { length: rng.pick([1, 70, 2000]) },
      () => [randomName(rng), rng.below(scoreCount)] as const,
    )
    for (const [name, score] of added) model.set(name, score)
    return ['ZADD', 'z', ...added.flatMap(([name, score]) => [score, name])]
  }
  if (kind < 13) {
    const names = Array.from({ length: rng.scale(1, 500) }, () => randomName(rng))
    for (const name of names) model.delete(name)
    return ['ZREM', 'z', ...names]
  }
  const [keptAtStart, keptAtEnd] = [rng.pick([0, 2, 300]), rng.pick([0, 3, 300])]
  const trimmed = sortedMembers(model).slice(keptAtStart, Math.max(0, model.size - keptAtEnd))
  for (const { name } of trimmed) model.delete(name)
  return ['ZREMRANGEBYRANK', 'z', keptAtStart, -1 - keptAtEnd]
}

function expectReadsToMatch(head: Head, model: Model, rng: Rng, label: string): void {
  const names = Array.from({ length: 30 }, () => randomName(rng))
  const all = sortedMembers(model).flatMap(({ name, score }) => [name, score])
  expect(head.transact(['ZRANGE', 'z', 0, -1, 'WITHSCORES']).join(), label).toBe(all.join())
  expect(head.transact(['ZMSCORE', 'z', ...names])).toEqual(
    names.map((name) => `${model.get(name) ?? NULL_REPLY}`),
  )
  expect(scanAllNames(head).join()).toBe([...model.keys()].sort().join())
}

test(`commands agree with a model while trims are unfinished, up to seed ${SEEDS}`, {
  timeout: 300_000 + 20_000 * SEEDS,
}, () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const rng = new Rng(seed)
    const head = new Head({ backgroundItemsMax: 8 })
    const model: Model = new Map()
    const scoreCount = rng.pick([1, 3, 1000])

    for (let step = 0; step < 20; step++) {
      head.transact(...Array.from({ length: rng.between(1, 3) }, () => changeModel(model, rng, scoreCount)))
      if (rng.chance(0.3)) head.tick()
      expectReadsToMatch(head, model, rng, `seed ${seed}`)
    }

    head.finishBackgroundWork()
    head.takeChanges()
    expect(head.seenScores, `seed ${seed}`).toEqual(model)
    head.expectNoLeak()
  }
})

test('a large trim is a small entry, and keeps the members that are added again', () => {
  const head = new Head()
  for (let first = 0; first < 20_000; first += 5000)
    head.transact(['ZADD', 'z', ...scoredMembers(5000, first)])
  head.takeChanges()

  // The trim keeps five members at each end.
  expect(head.transact(['ZREMRANGEBYSCORE', 'z', 5, '(19995'])).toEqual([':19990'])
  expect(head.entries[0]?.writes.length).toBeLessThan(100)

  // The trimmed members count as absent, although their parts still exist.
  expect(head.transact(['ZADD', 'z', 'XX', 1, 'm9000'])).toEqual([':0'])
  expect(head.transact(['ZREM', 'z', 'm9000'])).toEqual([':0'])
  expect(head.transact(['ZRANK', 'z', 'm9000'])).toEqual([NULL_REPLY])

  // Add two trimmed members again. The increment starts from zero, and not from the old score.
  expect(head.transact(['ZADD', 'z', 10_000, 'm10000'])).toEqual([':1'])
  expect(head.transact(['ZINCRBY', 'z', 1, 'm15000'])).toEqual(['1'])

  // A copy has only the 10 untrimmed members and those two.
  head.transact(['PEXPIREAT', 'z', FAR_FUTURE_MS], ['COPY', 'z', 'copy'])
  expect(head.transact(['ZCARD', 'copy'])).toEqual([':12'])
  expect(head.transact(['PEXPIRETIME', 'copy'])).toEqual([`:${FAR_FUTURE_MS}`])
  expect(head.transact(['DEL', 'copy'])).toEqual([':1'])
  expect(head.partCount, 'the background work is not done yet').toBeGreaterThan(10_000)

  head.finishBackgroundWork()
  head.takeChanges()
  expect(head.seenScores.size).toBe(12)
  expect(head.seenScores.get('m10000')).toBe(10_000)
  expect(head.seenScores.get('m15000')).toBe(1)
  head.expectNoLeak()
})

test('watchers are shown each changed member in order, and nothing for the unpacking of a set', () => {
  const head = new Head()
  // These 128 members (b, a, and m10 to m135) are still packed.
  head.transact(['ZADD', 'z', 2, 'b', 1, 'a'], ['ZADD', 'z', ...scoredMembers(126, 10)])
  expect(head.takeChanges().slice(0, 3)).toEqual(['+b', '+a', '+m10'])
  expect(head.partCount).toBe(0)

  // The 129th member, `c`, unpacks the set. The order by score is now a, c, b, and m10 to m135.
  head.transact(['ZADD', 'z', 3, 'a', 4, 'c', 5, 'b'])
  expect(head.takeChanges()).toEqual(['+a', '+c', '+b'])
  expect(head.partCount).toBeGreaterThan(129)

  head.transact(['ZPOPMAX', 'z', 2], ['ZPOPMIN', 'z', 2])
  expect(head.takeChanges()).toEqual(['-m135', '-m134', '-a', '-c'])
})

test('a scan returns each member once, while the set grows and is unpacked, or shrinks again', () => {
  const head = new Head()
  const permanentNames = Array.from({ length: 120 }, (_, i) => `m${i}`).sort()
  const permanentNamesFoundDuring = (change: Request) =>
    scanAllNames(head, () => void head.transact(change)).filter((name) => permanentNames.includes(name))
  head.transact(['ZADD', 'z', ...scoredMembers(120)])
  expect(head.partCount).toBe(0)

  expect(permanentNamesFoundDuring(['ZADD', 'z', ...scoredMembers(2000, 120)])).toEqual(permanentNames)
  expect(head.partCount).toBeGreaterThan(2000)

  expect(permanentNamesFoundDuring(['ZREMRANGEBYRANK', 'z', 120, -1])).toEqual(permanentNames)
  expect(head.transact(['ZCARD', 'z'])).toEqual([':120'])
})

test('names of the greatest length may have equal scores and differ only at their ends', () => {
  const head = new Head()
  // The key of a member's part has a prefix, 5 bytes for a type tag and the name's hash, and then the name.
  const prefix = collectionPartKeyPrefix(asKey('z'), head.replica.log.last)
  const nameOf = (i: number) => String(i).padStart(KEY_BYTES_MAX - prefix.length - 5, '0')
  // The stride of 7 adds the names 0 to 499 out of order.
  expect(head.transact(['ZADD', 'z', ...pairs(500, (i) => [0, nameOf((i * 7) % 500)])])).toEqual([':500'])
  // A name with one more byte is refused, and so the command does not add `a` either.
  expect(head.transact(['ZADD', 'z', 0, 'a', 0, `${nameOf(0)}x`])).toEqual([
    expect.stringContaining('too long'),
  ])
  expect(head.transact(['ZCARD', 'z'])).toEqual([':500'])

  // The names sort by their numbers: 490 of them are above 9, and 401 are at most 400.
  expect(head.transact(['ZRANK', 'z', nameOf(321)])).toEqual([':321'])
  expect(head.transact(['ZLEXCOUNT', 'z', `(${nameOf(9)}`, '+'])).toEqual([':490'])
  expect(head.transact(['ZPOPMAX', 'z'])).toEqual([nameOf(499), '0'])
  expect(head.transact(['ZREMRANGEBYLEX', 'z', '-', `[${nameOf(400)}`])).toEqual([':401'])
  head.expectNoLeak()
})

test('a transaction of 5,500 scattered additions succeeds, and writes each row once', () => {
  const head = new Head()
  head.transact(['ZADD', 'z', ...scoredMembers(2000)])
  const adds = Array.from({ length: 5500 }, (_, i) => ['ZADD', 'z', (i * 7) % 2000, `n${i}`])

  expect(head.transact(...adds)).toEqual(adds.map(() => ':1'))

  const writtenKeys = head.entries.at(-1)?.writes.map(({ key }) => key) ?? []
  expect(writtenKeys.length).toBeGreaterThan(adds.length)
  expect(new Set(writtenKeys).size).toBe(writtenKeys.length)
  expect(head.transact(['ZCOUNT', 'z', 0, 2000])).toEqual([`:${2000 + adds.length}`])
  head.expectNoLeak()
})

test('a command that fails in a transaction changes nothing, and loses no earlier change', () => {
  const head = new Head()
  head.transact(['ZADD', 'z', ...scoredMembers(2000)])
  head.transact(['ZADD', 'y', 1, 'a'])
  const [payload = ''] = head.transact(['DUMP', 'y'])
  const overflowingTtl = String(2n ** 63n - 1n)
  const steps = [
    { request: ['ZADD', 'z', 1000, 'a'], reply: ':1' },
    { request: ['ZADD', 'z', 500, 'b', 0, 'x'.repeat(5000)], reply: expect.stringMatching(/^-.*too long/) },
    { request: ['PEXPIREAT', 'z', FAR_FUTURE_MS], reply: ':1' },
    {
      request: ['RESTORE', 'z', overflowingTtl, payload, 'REPLACE'],
      reply: expect.stringMatching(/^-.*expire time/),
    },
    { request: ['ZREM', 'z', 'm1500'], reply: ':1' },
  ]

  expect(head.transact(...steps.map(({ request }) => request))).toEqual(steps.map(({ reply }) => reply))

  expect(head.transact(['ZMSCORE', 'z', 'a', 'b', 'm1500'])).toEqual(['1000', NULL_REPLY, NULL_REPLY])
  // One member was added, and one was removed.
  expect(head.transact(['ZCOUNT', 'z', 0, 2000])).toEqual([':2000'])
  head.expectNoLeak()
})

test('a renamed set keeps the encoding that Redis would have', () => {
  const head = new Head()
  // Redis changes to a skiplist above 128 members, and does not change back when the set shrinks.
  head.transact(['ZADD', 'y', ...scoredMembers(129)], ['ZPOPMIN', 'y', 100], ['RENAME', 'y', 'z'])
  expect(head.transact(['OBJECT', 'ENCODING', 'z'])).toEqual(['skiplist'])
})
