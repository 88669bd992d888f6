import fc from 'fast-check'
import { Packr } from 'msgpackr'
import { describe, expect, test } from 'vitest'
import { asLogIndex, asRaftMemberId, asTerm } from '../../../coordinator/raft/ids.ts'
import type { RaftMessage, RaftMessageType } from '../../../coordinator/raft/messages.ts'
import { raftMessageFromArray, raftMessageToArray } from '../../../coordinator/raft/messages.ts'

// The margin leaves room for the indexes of the entries that follow a generated one.
const count = fc.nat({ max: Number.MAX_SAFE_INTEGER - 100 })
const term = count.map(asTerm)
const index = count.map(asLogIndex)
const bytes = fc.uint8Array({ maxLength: 20 })
const round = count
const serial = count
const incarnation = count
const batch = count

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
const conflict = fc.record({
  type: fc.constant('conflict' as const),
  prevIndex: index,
  xTerm: fc.constant(null),
  xIndex: fc.constant(null),
  xLen: index,
})
const outcome = fc.oneof(
  fc.record({ type: fc.constant('matched' as const), index }),
  conflict,
  fc.tuple(conflict, term, index).map(([tooShort, xTerm, xIndex]) => ({ ...tooShort, xTerm, xIndex })),
)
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
const packr = new Packr({ useRecords: false, int64AsType: 'number', copyBuffers: true })

describe('the wire form of messages', () => {
  test('every message survives encoding and decoding', () => {
    fc.assert(
      fc.property(anyMessage, (message) => {
        expect(raftMessageFromArray(raftMessageToArray(message))).toEqual(message)
      }),
    )
  })

  test('every message survives a round trip through msgpack', () => {
    fc.assert(
      fc.property(anyMessage, (message) => {
        const decoded = raftMessageFromArray(packr.unpack(packr.pack(raftMessageToArray(message))))
        expect(decoded === null ? null : raftMessageToArray(decoded).flat(3)).toEqual(
          raftMessageToArray(message).flat(3).map(asBuffer),
        )
      }),
    )
  })

  test('a field that a newer release has added at the end is skipped', () => {
    fc.assert(
      fc.property(anyMessage, fc.anything(), (message, added) => {
        expect(raftMessageFromArray([...raftMessageToArray(message), added])).toEqual(message)
      }),
    )
  })

  test('garbage decodes to null, and never throws', () => {
    // An array that begins with a number could be a message by chance. The next test covers those.
    const withoutTypeCode = fc
      .anything()
      .filter((value) => !Array.isArray(value) || typeof value[0] !== 'number')
    fc.assert(
      fc.property(withoutTypeCode, (garbage) => {
        expect(raftMessageFromArray(garbage)).toBe(null)
      }),
    )
  })

  test('a type code with random fields decodes to null or to a well-formed message', () => {
    // The highest type code is 11, so this also draws unknown codes.
    const almostMessage = fc.tuple(fc.nat(12), fc.array(fc.anything(), { maxLength: 8 }))
    fc.assert(
      fc.property(almostMessage, ([code, fields]) => {
        const message = raftMessageFromArray([code, ...fields])
        if (message !== null) expect(raftMessageFromArray(raftMessageToArray(message))).toEqual(message)
      }),
    )
  })

  test('a message without its last field is refused, and a corrupt field gives null or a well-formed message', () => {
    const damage = fc.tuple(anyMessage, fc.nat(8), fc.anything())
    fc.assert(
      fc.property(damage, ([message, at, garbage]) => {
        const array = raftMessageToArray(message)
        expect(raftMessageFromArray(array.slice(0, -1))).toBe(null)
        array[at % array.length] = garbage
        const decoded = raftMessageFromArray(array)
        if (decoded !== null) expect(raftMessageFromArray(raftMessageToArray(decoded))).toEqual(decoded)
      }),
    )
  })

  test('negative, fractional and inexact numbers are refused', () => {
    // A message begins with the code of its type. 11 is timeout-now, whose only field is the term.
    expect(raftMessageFromArray([11, 1])).toEqual({ type: 'timeout-now', term: 1 })
    for (const n of [-1, 0.5, 2 ** 53, Number.NaN, '1', 1n]) expect(raftMessageFromArray([11, n])).toBe(null)
  })

  test('entries must follow each other without a gap, in terms that do not fall', () => {
    // Decodes an append-entries (code 5) with one entry, which follows the entry 3 of term 2.
    const header = { code: 5, term: 4, round: 1, prevIndex: 3, prevTerm: 2, commit: 0 }
    const decodeWith = (entry: { term: number; index: number; command?: null }) =>
      raftMessageFromArray([...Object.values(header), Object.values(entry)])
    expect(decodeWith({ term: 2, index: 4, command: null })).toMatchObject({ type: 'append-entries' })
    expect(decodeWith({ term: 2, index: 5, command: null }), 'a gap').toBe(null)
    expect(decodeWith({ term: 1, index: 4, command: null }), 'a falling term').toBe(null)
    expect(decodeWith({ term: 5, index: 4, command: null }), 'a term beyond the leader’s').toBe(null)
    expect(decodeWith({ term: 2, index: 4 }), 'a missing command').toBe(null)
  })
})

/** The decoder returns bytes as a Buffer, so convert them before comparing. */
const asBuffer = (value: unknown) => (value instanceof Uint8Array ? Buffer.from(value) : value)
