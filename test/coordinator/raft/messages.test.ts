import * as fc from 'fast-check'
import { Packr } from 'msgpackr'
import { describe, expect, test } from 'vitest'
import { asLogIndex, asRaftMemberId, asTerm } from '../../../coordinator/raft/ids.ts'
import type { RaftMessage, RaftMessageType } from '../../../coordinator/raft/messages.ts'
import { raftMessageFromArray, raftMessageToArray } from '../../../coordinator/raft/messages.ts'

// The constants below are generators of random fields, each named after its field.
// The margin leaves room for the indexes of the entries that follow a generated one.
const count = fc.nat({ max: Number.MAX_SAFE_INTEGER - 100 })
const term = count.map(asTerm)
const index = count.map(asLogIndex)
const bytes = fc.uint8Array({ maxLength: 20 })
const round = count
const serial = count
const incarnation = count
const batch = count

/** Generates a valid message: its entries follow `prevIndex` without a gap, and their terms never fall. */
const appendEntries = fc
  .record({ prevTerm: fc.nat(5), round, prevIndex: index, commit: index })
  .chain((fixed) =>
    fc.array(fc.tuple(fc.nat(2), fc.option(bytes, { nil: null })), { maxLength: 5 }).map((items) => {
      let entryTerm = fixed.prevTerm
      const entries = items.map(([termIncrease, command], n) => {
        entryTerm += termIncrease
        return { term: asTerm(entryTerm), index: asLogIndex(fixed.prevIndex + n + 1), command }
      })
      const derived = {
        type: 'append-entries',
        term: asTerm(entryTerm),
        prevTerm: asTerm(fixed.prevTerm),
        entries,
      } as const
      return { ...fixed, ...derived }
    }),
  )
/** Generates null, or a membership whose members have distinct ids and are sorted. */
const membership = fc
  .option(
    fc.record({
      index,
      members: fc.uniqueArray(
        fc.record({ id: fc.string().map(asRaftMemberId), voter: fc.boolean(), address: fc.string() }),
        {
          selector: ({ id }) => id,
          maxLength: 4,
        },
      ),
    }),
    { nil: null },
  )
  .map((value) =>
    value === null ? null : { ...value, members: [...value.members].sort((a, b) => (a.id < b.id ? -1 : 1)) },
  )
/** The conflict that a follower reports if its log is too short. It names no term (`xTerm`). */
const tooShortConflict = fc.record({
  type: fc.constant('conflict' as const),
  prevIndex: index,
  xTerm: fc.constant(null),
  xIndex: fc.constant(null),
  xLen: index,
})
const outcome = fc.oneof(
  fc.record({ type: fc.constant('matched' as const), index }),
  tooShortConflict,
  fc
    .tuple(tooShortConflict, term, index)
    .map(([conflict, xTerm, xIndex]) => ({ ...conflict, xTerm, xIndex })),
)
/** A snapshot is valid only if it covers an entry, and if its term is not beyond that of its message. */
const meta = fc.record({ lastIndex: index.map((n) => asLogIndex(n + 1)), lastTerm: fc.constant(asTerm(0)) })

/** One generator per type: a new message does not compile until it has one. */
const GENERATORS: { readonly [Type in RaftMessageType]: fc.Arbitrary<Extract<RaftMessage, { type: Type }>> } =
  {
    'pre-vote-request': fc.record({
      type: fc.constant('pre-vote-request'),
      term,
      lastIndex: index,
      lastTerm: term,
    }),
    'pre-vote-reply': fc.record({
      type: fc.constant('pre-vote-reply'),
      term,
      forTerm: term,
      granted: fc.boolean(),
    }),
    'vote-request': fc.record({
      type: fc.constant('vote-request'),
      term,
      lastIndex: index,
      lastTerm: term,
      transfer: fc.boolean(),
    }),
    'vote-reply': fc.record({ type: fc.constant('vote-reply'), term, granted: fc.boolean() }),
    'append-entries': appendEntries,
    'append-reply': fc.record({ type: fc.constant('append-reply'), term, round, outcome }),
    'snapshot-chunk': fc.record({
      type: fc.constant('snapshot-chunk'),
      term,
      round,
      serial,
      meta,
      membership,
      offset: count,
      bytes,
      done: fc.boolean(),
    }),
    'snapshot-reply': fc.record({
      type: fc.constant('snapshot-reply'),
      term,
      round,
      serial,
      lastIndex: index,
      installed: fc.boolean(),
      nextOffset: count,
    }),
    'read-index-request': fc.record({ type: fc.constant('read-index-request'), term, incarnation, batch }),
    'read-index-reply': fc.record({
      type: fc.constant('read-index-reply'),
      term,
      incarnation,
      batch,
      index: fc.option(index, { nil: null }),
    }),
    'timeout-now': fc.record({ type: fc.constant('timeout-now'), term }),
  }
const anyMessage: fc.Arbitrary<RaftMessage> = fc.oneof(...Object.values(GENERATORS))
/** A message's array begins with the code of its type. That of timeout-now is the highest. */
const TYPE_CODES = { appendEntries: 5, timeoutNow: 11 }
const packr = new Packr({ useRecords: false, int64AsType: 'number', copyBuffers: true })

describe('the wire form of messages', () => {
  test('every message survives encoding and decoding', async () => {
    await fc.assert(
      fc.property(anyMessage, (message) => {
        expect(raftMessageFromArray(raftMessageToArray(message))).toEqual(message)
      }),
    )
  })

  test('every message survives a round trip through msgpack', async () => {
    await fc.assert(
      fc.property(anyMessage, (message) => {
        const decoded = raftMessageFromArray(packr.unpack(packr.pack(raftMessageToArray(message))))
        // Compare flat lists of values, so that `asBuffer` reaches the bytes in nested arrays.
        expect(decoded === null ? null : raftMessageToArray(decoded).flat(3)).toEqual(
          raftMessageToArray(message).flat(3).map(asBuffer),
        )
      }),
    )
  })

  test('a field that a newer release has added at the end is skipped', async () => {
    await fc.assert(
      fc.property(anyMessage, fc.anything(), (message, added) => {
        expect(raftMessageFromArray([...raftMessageToArray(message), added])).toEqual(message)
      }),
    )
  })

  test('garbage decodes to null, and never throws', async () => {
    // An array that begins with a number could be a message by chance. The next test covers those.
    const withoutTypeCode = fc
      .anything()
      .filter((value) => !Array.isArray(value) || typeof value[0] !== 'number')
    await fc.assert(
      fc.property(withoutTypeCode, (garbage) => {
        expect(raftMessageFromArray(garbage)).toBe(null)
      }),
    )
  })

  test('a type code with random fields decodes to null or to a well-formed message', async () => {
    const knownOrUnknownCode = fc.nat(TYPE_CODES.timeoutNow + 1)
    const almostMessage = fc.tuple(knownOrUnknownCode, fc.array(fc.anything(), { maxLength: 8 }))
    await fc.assert(
      fc.property(almostMessage, ([code, fields]) => {
        const message = raftMessageFromArray([code, ...fields])
        if (message !== null) expect(raftMessageFromArray(raftMessageToArray(message))).toEqual(message)
      }),
    )
  })

  test('a missing last field gives null, and a corrupt field gives null or a well-formed message', async () => {
    const corruption = fc.tuple(anyMessage, fc.nat(8), fc.anything())
    await fc.assert(
      fc.property(corruption, ([message, at, garbage]) => {
        const array = raftMessageToArray(message)
        expect(raftMessageFromArray(array.slice(0, -1))).toBe(null)
        array[at % array.length] = garbage
        const decoded = raftMessageFromArray(array)
        if (decoded !== null) expect(raftMessageFromArray(raftMessageToArray(decoded))).toEqual(decoded)
      }),
    )
  })

  test('a number must be a safe integer that is not negative', () => {
    // The only field of timeout-now is the term.
    expect(raftMessageFromArray([TYPE_CODES.timeoutNow, 1])).toEqual({ type: 'timeout-now', term: 1 })
    for (const n of [-1, 0.5, 2 ** 53, Number.NaN, '1', 1n])
      expect(raftMessageFromArray([TYPE_CODES.timeoutNow, n])).toBe(null)
  })

  test('entries must follow each other without a gap, in terms that do not fall', () => {
    // Decodes an append-entries with one entry, which follows the entry 3 of term 2. The keys only label the
    // values, and are in the order of the wire.
    const header = { code: TYPE_CODES.appendEntries, term: 4, round: 1, prevIndex: 3, prevTerm: 2, commit: 0 }
    const decodeWith = (entry: { term: number; index: number; command?: null }) =>
      raftMessageFromArray([...Object.values(header), Object.values(entry)])
    expect(decodeWith({ term: 2, index: 4, command: null })).toMatchObject({ type: 'append-entries' })
    expect(decodeWith({ term: 2, index: 5, command: null }), 'a gap').toBe(null)
    expect(decodeWith({ term: 1, index: 4, command: null }), 'a falling term').toBe(null)
    expect(decodeWith({ term: 5, index: 4, command: null }), 'a term beyond the leader’s').toBe(null)
    expect(decodeWith({ term: 2, index: 4 }), 'a missing command').toBe(null)
  })
})

/** The msgpack decoder returns bytes as a Buffer, so convert them before comparing. */
const asBuffer = (value: unknown) => (value instanceof Uint8Array ? Buffer.from(value) : value)
