import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { checkLinearizability } from '../../../../workbench/sim/checker/check.ts'
import type {
  HistoryOperation,
  KvInput,
  KvOutput,
  KvVersionedValue,
} from '../../../../workbench/sim/checker/operations.ts'
import { historyOf, op } from './histories.ts'
import { type Call, callsOf, record } from './workload.ts'

type OperationWithoutId = Omit<HistoryOperation<KvInput, KvOutput>, 'id'>

/** A history that a store with one bug produces. */
interface WrongStore {
  readonly bug: string
  /** The text that the checker's explanation must match. */
  readonly says: RegExp
  /** Replaces `says` if the answers have versions. */
  readonly saysWithVersions?: RegExp
  readonly story: (answers: AnswerBuilders) => readonly OperationWithoutId[]
}

/** Builders of answers, with or without versions. */
interface AnswerBuilders {
  /** Builds the answer of a `get`. */
  readonly found: (value: string, version: number) => KvOutput
  /** Builds one item in the answer of a `multi-get`. */
  readonly item: (value: string, version: number) => KvVersionedValue
  /** Builds the answer of a write. */
  readonly done: (version: number) => KvOutput
}

const put = (key: string, value: string): KvInput => ({ f: 'put', key, value })
const get = (key: string): KvInput => ({ f: 'get', key })
const increment = (key: string): KvInput => ({ f: 'increment', key, by: 1 })
const getBoth: KvInput = { f: 'multi-get', keys: ['k', 'l'] }
const setBoth = (value: string): KvInput => ({
  f: 'txn',
  compares: [],
  reads: [],
  writes: [
    { key: 'k', value },
    { key: 'l', value },
  ],
})

// An operation is `op(client, call time, return time, input, output)`. Without an output, it stays open.
const WRONG_STORES: readonly WrongStore[] = [
  {
    bug: 'a read is stale after a write has ended',
    says: /found old.*although put k=new.*had ended before and nothing wrote old.* again/,
    story: ({ found, done }) => [
      op('a', 0, 1, put('k', 'old'), done(1)),
      op('a', 2, 3, put('k', 'new'), done(2)),
      op('b', 4, 5, get('k'), found('old', 1)),
    ],
  },
  {
    bug: 'an update is lost: two compare-and-sets on the same value',
    says: /one of the two updates is lost/,
    story: ({ done }) => [
      op('a', 0, 1, put('k', 'base'), done(1)),
      op('a', 2, 6, { f: 'cas', key: 'k', expect: { value: 'base' }, value: 'one' }, { matched: true }),
      op('b', 3, 5, { f: 'cas', key: 'k', expect: { value: 'base' }, value: 'two' }, { matched: true }),
    ],
  },
  {
    bug: 'an update is lost: two increments give the same number',
    says: /both returned 1/,
    story: ({ done }) => [
      op('a', 0, 4, increment('k'), { ...done(1), number: 1 }),
      op('b', 1, 3, increment('k'), { ...done(2), number: 1 }),
    ],
  },
  {
    bug: 'a read of a value that was never written',
    says: /found ghost.*which nothing wrote/,
    story: ({ found, done }) => [
      op('a', 0, 1, put('k', 'real'), done(1)),
      op('b', 0, 2, get('k'), found('ghost', 2)),
    ],
  },
  {
    bug: 'a read of a value before its write began',
    says: /before anything wrote it/,
    story: ({ found, done }) => [
      op('b', 0, 2, get('k'), found('later', 1)),
      op('a', 3, 4, put('k', 'later'), done(1)),
    ],
  },
  {
    bug: 'a value goes backwards while a write is in progress',
    says: /although get k .* had found/,
    story: ({ found, done }) => [
      op('a', 0, 1, put('k', 'old'), done(1)),
      op('a', 2, 20, put('k', 'new'), done(2)),
      op('b', 3, 4, get('k'), found('new', 2)),
      op('b', 5, 6, get('k'), found('old', 1)),
    ],
  },
  {
    bug: 'an increment is done twice by a retry',
    says: /found 2.*which nothing wrote/,
    story: ({ found, done }) => [
      op('a', 0, 10, increment('k'), { ...done(1), number: 1 }),
      op('b', 11, 12, get('k'), found('2', 2)),
    ],
  },
  {
    bug: 'a dirty value is read and later undone',
    says: /although get k .* had found/,
    story: ({ found, done }) => [
      op('a', 0, 1, put('k', 'old'), done(1)),
      op('b', 2, 3, put('k', 'dirty')), // its server died
      op('c', 4, 5, get('k'), found('dirty', 2)),
      op('c', 6, 7, get('k'), found('old', 1)),
    ],
  },
  {
    bug: 'two replicas disagree about the order of two writes',
    says: /the other way round/,
    saysWithVersions: /found version 1, although get k .* had found version 2/,
    story: ({ found, done }) => [
      op('a', 0, 20, put('k', 'one'), done(1)),
      op('b', 0, 20, put('k', 'two'), done(2)),
      op('c', 1, 2, get('k'), found('one', 1)),
      op('c', 3, 4, get('k'), found('two', 2)),
      op('d', 5, 6, get('k'), found('two', 2)),
      op('d', 7, 8, get('k'), found('one', 1)),
    ],
  },
  {
    bug: 'a read sees only a part of a transaction',
    says: /no order of these operations explains them/,
    story: ({ item, done }) => [
      op('a', 0, 1, setBoth('old'), { applied: true, reads: [], ...done(1) }),
      op('a', 2, 9, setBoth('new'), { applied: true, reads: [], ...done(2) }),
      op('b', 3, 4, getBoth, { values: [item('new', 2), item('old', 1)] }),
    ],
  },
  {
    bug: 'an acknowledged write is lost',
    says: /found kept.*although put k=lost.*had ended before/,
    story: ({ found, done }) => [
      op('a', 0, 1, put('k', 'kept'), done(1)),
      op('a', 2, 3, put('k', 'lost'), done(2)),
      op('b', 4, 5, get('k'), found('kept', 1)),
      op('b', 6, 7, get('k'), found('kept', 1)),
    ],
  },
]

const VERSIONED: AnswerBuilders = {
  found: (value, version) => ({ found: { value, version } }),
  item: (value, version) => ({ value, version }),
  done: (version) => ({ version }),
}
const PLAIN: AnswerBuilders = {
  found: (value) => ({ found: { value } }),
  item: (value) => ({ value }),
  done: () => ({}),
}

/**
 * Mixes the story with `noise`, a correct history of other clients and keys. The story's times are multiplied
 * by `stretch`, and shifted by `at`.
 */
function embedInNoise(
  story: readonly OperationWithoutId[],
  noise: readonly HistoryOperation[],
  at: number,
  stretch: number,
) {
  const moved = story.map((each) => ({
    ...each,
    call: at + each.call * stretch,
    return: at + each.return * stretch,
  }))
  return historyOf([...noise.map((each) => ({ ...each, process: `n${each.process}` })), ...moved])
}

/** Records the calls on a correct store. Without versions, it leaves out the calls that compare one. */
function recordCorrectHistory(calls: readonly Call[], { isVersioned }: { isVersioned: boolean }) {
  const comparesVersion = ({ input }: Call) => JSON.stringify(input).includes('"version"')
  return record(isVersioned ? calls : calls.filter((call) => !comparesVersion(call)), { isVersioned })
}

const noiseCalls = callsOf({ severalKeys: true, maxLength: 12 })
const timing = fc.record({ at: fc.nat(20), stretch: fc.constantFrom(0.5, 1, 3) })

describe.each([
  { history: 'with versions', answers: VERSIONED, isVersioned: true },
  { history: 'without versions', answers: PLAIN, isVersioned: false },
])('the checker catches wrong stores, $history', ({ answers, isVersioned }) => {
  test.each(WRONG_STORES)('$bug', async ({ story, says, saysWithVersions = says }) => {
    const alone = checkLinearizability(historyOf(story(answers)), { model: 'transactions' })
    expect(alone.conclusion).toBe('not-linearizable')
    const reason = alone.parts.find(({ conclusion }) => conclusion === 'not-linearizable')?.reason
    expect(reason).toMatch(isVersioned ? saysWithVersions : says)
    // Among other operations, the violation is still found, and is shrunk to at most the story's length.
    await fc.assert(
      fc.property(noiseCalls, timing, fc.boolean(), (calls, { at, stretch }, partition) => {
        const noise = recordCorrectHistory(calls, { isVersioned })
        const operations = embedInNoise(story(answers), noise, at, stretch)
        const verdict = checkLinearizability(operations, { model: 'transactions', partition })
        expect(verdict.conclusion).toBe('not-linearizable')
        const wrong = verdict.parts.find(({ conclusion }) => conclusion === 'not-linearizable')
        expect(wrong?.smallest?.length).toBeLessThanOrEqual(story(answers).length)
      }),
      { numRuns: 40 },
    )
  })
})

describe('operations that stay open for long', () => {
  test('are accepted from a correct store, whether or not they took effect', async () => {
    await fc.assert(
      fc.property(callsOf({ severalKeys: true, maxLength: 60 }), fc.boolean(), (calls, isVersioned) => {
        const operations = recordCorrectHistory(calls, { isVersioned })
        expect(checkLinearizability(operations, { model: 'transactions' }).conclusion).toBe('linearizable')
      }),
      { numRuns: 300 },
    )
  })

  // The write of `two` is never answered, and a read long afterwards still finds `one`.
  const OPEN_WRITE_UNSEEN = [
    op('a', 0, 1, put('k', 'one'), VERSIONED.done(1)),
    op('b', 2, 3, put('k', 'two')),
    op('c', 50, 51, get('k'), VERSIONED.found('one', 1)),
  ]
  const conclusionWith = (...laterReads: OperationWithoutId[]) =>
    checkLinearizability(historyOf([...OPEN_WRITE_UNSEEN, ...laterReads]), { model: 'key-value' }).conclusion
  const readOfTwo = (client: string, { at, version }: { at: number; version: number }) =>
    op(client, at, at + 1, get('k'), VERSIONED.found('two', version))

  test('a write takes effect long after its client gave up', () => {
    expect(conclusionWith(readOfTwo('c', { at: 90, version: 7 }))).toBe('linearizable')
  })

  test('the first read that shows the version of an open write fixes that version', () => {
    const reads = [readOfTwo('c', { at: 90, version: 7 }), readOfTwo('d', { at: 95, version: 8 })]
    expect(conclusionWith(...reads)).toBe('not-linearizable')
  })

  test('the version of an open write is newer than that of any write before it', () => {
    expect(conclusionWith(readOfTwo('c', { at: 90, version: 1 }))).toBe('not-linearizable')
  })
})

// Here a configuration is a state of the search: the operations ordered so far, and the store after them.
describe('limits', () => {
  /**
   * A history that is very slow to check: twenty concurrent writes, a read of each value, and then a read of
   * a value that was never written. The checker must try every order before it can reject the history.
   */
  const slowHistory = historyOf([
    ...Array.from({ length: 20 }, (_, i) => op(`p${i}`, 0, 100, put('k', `v${i}`), {})),
    ...Array.from({ length: 20 }, (_, i) => op(`q${i}`, 0, 100, get('k'), { found: { value: `v${i}` } })),
    op('r', 101, 102, get('k'), { found: { value: 'nothing of these' } }),
  ])

  test('a violation at one key is found, although the search at another reaches its limit', () => {
    const wrongRead = op('s', 0, 1, get('z'), { found: { value: 'never written' } })
    const { conclusion, parts } = checkLinearizability(historyOf([...slowHistory, wrongRead]), {
      model: 'key-value',
      limits: { configurationsMax: 100_000 },
    })
    expect(conclusion).toBe('not-linearizable')
    const [ofKeyK, ofKeyZ] = ['unknown', 'not-linearizable']
    expect(parts.map((part) => part.conclusion)).toEqual([ofKeyK, ofKeyZ])
  })

  test('fifty concurrent appends that nobody reads are decided within 1000 configurations', () => {
    const appends = Array.from({ length: 50 }, (_, i) =>
      op(`p${i}`, 0, 100, { f: 'append', key: 'k', value: `v${i}` } as const, {}),
    )
    const overwriteAndRead = [
      op('a', 101, 102, put('k', 'x'), {}),
      op('a', 103, 104, get('k'), { found: { value: 'x' } }),
      op('a', 105, 106, get('k'), { found: { value: 'x' } }),
    ]
    const limits = { configurationsMax: 1000 }
    const history = historyOf([...appends, ...overwriteAndRead])
    expect(checkLinearizability(history, { model: 'key-value', limits }).conclusion).toBe('linearizable')
  })

  test.each([
    ['configurations', { configurationsMax: 1000 }, /limit of 1000 configurations/],
    ['memory', { cacheBytesMax: 100_000 }, /for the caches/],
    ['time', { expired: () => true }, /time limit was reached/],
  ] as const)('the limit on %s makes the conclusion unknown, with the reason', (_, limits, reason) => {
    const { conclusion, parts } = checkLinearizability(slowHistory, { model: 'key-value', limits })
    expect(conclusion).toBe('unknown')
    expect(parts[0]?.reason).toMatch(reason)
    expect(parts[0]?.longestPrefix.length).toBeGreaterThan(0)
  })
})
