import * as fc from 'fast-check'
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

/** Builds an entry that writes the key `k<seq>`, without an expiry. */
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

// The packer copies small batches into a shared buffer, and those above 16 KiB into a buffer of their own.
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
  const valueSizesByBatch = [
    [0, 1, 600, 15_000, 15_000, 15_000, 15_000], // these nearly fill a shared buffer of 64 KiB
    [15_000, 5], // these begin the next shared buffer
    [70_000], // an entry above 16 KiB gets a buffer of its own
    [2_000_000],
    [7, 8], // these cannot be joined to the large entry before them
  ]
  const entries = valueSizesByBatch.flat().map((bytes, i) => entry(i + 1, new Uint8Array(bytes).fill(i)))
  const encoded = entries.map((one) => packer.encode(one))
  expect(encoded.flatMap((one) => [...one])).toEqual(entries)
  expect(encoded.map(({ size }) => size)).toEqual(entries.map(entryBytes))
  const beginsBatch = encoded.map((one, i) => (encoded[i - 1]?.joinedWith(one) ?? null) === null)
  expect(beginsBatch).toEqual(valueSizesByBatch.flatMap((sizes) => sizes.map((_, i) => i === 0)))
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

// A run is a series of entries that a session table can apply in one step. They are of one session, and their
// seqs, request numbers and versions grow by one. `deviations` says how each field of an entry deviates from
// such a series. It is nearly always 0, so that long runs form.
const mostlyZero = fc.oneof(
  { weight: 25, arbitrary: fc.constant(0) },
  fc.integer({ min: 1, max: DEVIATION_MAX }),
)
const deviations = fc.record({
  session: mostlyZero,
  requestNumber: mostlyZero,
  answeredBelow: mostlyZero,
  resultVersion: mostlyZero,
  resultNumber: mostlyZero,
  shift: mostlyZero,
  copiedVersion: mostlyZero,
  expiredSession: mostlyZero,
})

type Deviation = typeof deviations extends fc.Arbitrary<infer Value> ? Value : never

/** Builds the entry at an index of the series. */
function deviatingEntry(deviation: Deviation, index: number): Entry {
  // This stays the same for 7 entries, so that runs can form, and then grows by 8. So it sometimes overtakes
  // the request number, which must also end a run.
  const answeredBelow = 8 * Math.floor(index / 7)
  const origin = {
    session: asSessionId(1 + deviation.session),
    requestNumber: asSessionRequestNumber(Math.max(0, index - deviation.requestNumber)),
    answeredBelow: asSessionRequestNumber(answeredBelow + deviation.answeredBelow),
    result: {
      type: 'written',
      version: asSeq(index + deviation.resultVersion),
      number: deviation.resultNumber || null,
    },
  } as const
  // The entry is usually of session 1, sometimes of session 2, and at the greatest deviation of none.
  const hasSession = deviation.session < DEVIATION_MAX
  return {
    ...entry(index + 1),
    origin: hasSession ? origin : null,
    sessions: deviation.expiredSession === 0 ? null : { expired: [asSessionId(deviation.expiredSession)] },
    shift: deviation.shift || undefined,
    copied: deviation.copiedVersion === 0 ? undefined : [asSeq(deviation.copiedVersion)],
  }
}

function tableFromSingleEntries(entries: readonly Entry[]): SessionTable {
  const table = new SessionTable()
  const runLength = 1
  for (const one of entries) table.apply(one, runLength)
  return table
}

function contentOf(table: SessionTable) {
  const sessionsMax = 9 // more than the entries use
  return { sessions: table.after(asSessionId(0), sessionsMax), use: table.use() }
}

test('runs give the same versions and sessions as single entries, also on top of a newer snapshot', async () => {
  const anySeries = fc.array(deviations, { size: 'medium' })
  let longestRun = 0
  await fc.assert(
    fc.property(anySeries, fc.nat(30), fc.nat(30), (series, replayAfterSeq, snapshotSeq) => {
      const entries = series.map(deviatingEntry)
      // The snapshot may already include some of the entries that are replayed on top of it.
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
