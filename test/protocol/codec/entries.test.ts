import fc from 'fast-check'
import { expect, test } from 'vitest'
import { SLOT_HANDOVER_KEY } from '../../../chain/extensions/slots/slot-records.ts'
import { SessionTable } from '../../../chain/store/session-table.ts'
import { EntryBatch, EntryPacker } from '../../../protocol/codec/entry-batch.ts'
import { writeEntry } from '../../../protocol/codec/entry-codec.ts'
import { FieldReader } from '../../../protocol/codec/field-reader.ts'
import { beginPayload, type FieldWriter } from '../../../protocol/codec/field-writer.ts'
import { type Entry, emptyEntry, entryBytes, type KeyWrite, versionOfWrite } from '../../../protocol/entry.ts'
import {
  asEpoch,
  asKey,
  asMillis,
  asSeq,
  asSessionId,
  asSessionRequestNumber,
} from '../../../protocol/ids.ts'

const entry = (seq: number, value = new Uint8Array(1)): Entry => ({
  ...emptyEntry(asEpoch(1), asSeq(seq)),
  writes: [{ key: asKey(`k${seq}`), value, expiresAtWallMs: asMillis(0) }],
})

/** Returns the bytes that `write` produces, and the number of list items in them. */
function encode(write: (to: FieldWriter) => void) {
  const to = beginPayload()
  write(to)
  return { items: to.items, payload: to.end().slice() }
}

test.each([1, 40_000])(
  'received entries with values of %d bytes are forwarded unchanged, even after the socket buffer is reused',
  (bytes) => {
    const entries = [1, 2].map((seq) => entry(seq, new Uint8Array(bytes).fill(seq)))
    const sent = encode((to) => to.list(entries, writeEntry))
    const socketBuffer = new Uint8Array(200_000)
    const offset = 7
    socketBuffer.set(sent.payload, offset)
    const kept = new EntryPacker().copy(
      EntryBatch.read(new FieldReader(socketBuffer.subarray(offset, offset + sent.payload.length))),
    )
    socketBuffer.fill(0)
    expect(encode((to) => kept.write(to))).toEqual(sent)
    expect([...kept]).toEqual(entries)
  },
)

test('the packer encodes entries without loss, and joins small ones to the batch before them', () => {
  const packer = new EntryPacker()
  const sizes = [0, 1, 600, 15_000, 15_000, 15_000, 15_000, 15_000, 5, 70_000, 2_000_000, 7, 8]
  const entries = sizes.map((bytes, i) => entry(i + 1, new Uint8Array(bytes).fill(i)))
  const encoded = entries.map((one) => packer.encode(one))
  expect(encoded.flatMap((one) => [...one])).toEqual(entries)
  expect(encoded.map(({ size }) => size)).toEqual(entries.map(entryBytes))
  // Entry 8 does not fit into the first buffer of 64 KiB. Entries 10 and 11 exceed 16 KiB, so each gets a
  // buffer of its own, and entry 12 begins a new batch after them.
  const batchStarts = encoded.filter((one, i) => (encoded[i - 1]?.joinedWith(one) ?? null) === null)
  expect(batchStarts.map(({ firstSeq }) => firstSeq)).toEqual([1, 8, 10, 11, 12])
})

test('nonPlainEntries returns the entries that delete a key, set an expiry or write a reserved key', () => {
  const [write] = entry(1).writes as [KeyWrite]
  const entryWith = (seq: number, change: Partial<KeyWrite>) => ({
    ...entry(seq),
    writes: [{ ...write, ...change }, write],
  })
  const plain = entryWith(1, {})
  const nonPlain = [
    entryWith(2, { value: null }),
    entryWith(3, { expiresAtWallMs: asMillis(5) }),
    entryWith(4, { key: SLOT_HANDOVER_KEY }),
  ]
  expect(EntryBatch.of([plain, ...nonPlain]).nonPlainEntries()).toEqual(nonPlain)
})

const DEVIATION_MAX = 2

// A run is a series of similar entries that a session table can apply in one step. `deviations` says how
// each field of an entry deviates from such a series. It is nearly always 0, so that long runs form.
const mostlyZero = fc.oneof(
  { weight: 25, arbitrary: fc.constant(0) },
  fc.integer({ min: 1, max: DEVIATION_MAX }),
)
const deviations = fc.record({
  session: mostlyZero,
  request: mostlyZero,
  below: mostlyZero,
  version: mostlyZero,
  number: mostlyZero,
  shift: mostlyZero,
  copied: mostlyZero,
  expired: mostlyZero,
})

type Deviation = typeof deviations extends fc.Arbitrary<infer Value> ? Value : never

/** Builds the entry at an index of the series. */
function deviatingEntry(deviation: Deviation, index: number): Entry {
  // The client confirms its answers after every seventh request.
  const answeredBelow = 8 * Math.floor(index / 7)
  const origin = {
    session: asSessionId(1 + deviation.session),
    requestNumber: asSessionRequestNumber(Math.max(0, index - deviation.request)),
    answeredBelow: asSessionRequestNumber(answeredBelow + deviation.below),
    result: { type: 'written', version: asSeq(index + deviation.version), number: deviation.number || null },
  } as const
  const hasSession = deviation.session < DEVIATION_MAX
  return {
    ...entry(index + 1),
    origin: hasSession ? origin : null,
    sessions: deviation.expired === 0 ? null : { expired: [asSessionId(deviation.expired)] },
    shift: deviation.shift || undefined,
    copied: deviation.copied === 0 ? undefined : [asSeq(deviation.copied)],
  }
}

function tableFromSingleEntries(entries: readonly Entry[]): SessionTable {
  const table = new SessionTable()
  for (const one of entries) table.apply(one, 1)
  return table
}

function contentOf(table: SessionTable) {
  const sessionsMax = 9
  return { sessions: table.after(asSessionId(0), sessionsMax), use: table.use() }
}

test('runs give the same versions and sessions as single entries, also on top of a newer snapshot', () => {
  const anySeries = fc.array(deviations, { size: 'medium' })
  let longestRun = 0
  fc.assert(
    fc.property(anySeries, fc.nat(30), fc.nat(30), (series, replayAfterSeq, snapshotSeq) => {
      const entries = series.map(deviatingEntry)
      const inSnapshot = entries.slice(0, snapshotSeq)
      const replayed = entries.slice(replayAfterSeq)

      const table = tableFromSingleEntries(inSnapshot)
      const writes: unknown[] = []
      EntryBatch.of(entries)
        .between(replayAfterSeq, Infinity)
        .visit({
          onRun: (first, count) => {
            longestRun = Math.max(longestRun, count)
            table.apply(first, count)
          },
          onWrite: ({ key }, version, seq) => writes.push({ key, version, seq }),
        })

      expect(writes).toEqual(
        replayed.map((one) => ({ key: `k${one.seq}`, version: versionOfWrite(one, 0), seq: one.seq })),
      )
      expect(contentOf(table)).toEqual(contentOf(tableFromSingleEntries([...inSnapshot, ...replayed])))
    }),
    { numRuns: 400 },
  )
  // The comparison means something only if runs have formed.
  expect(longestRun).toBeGreaterThan(4)
})
