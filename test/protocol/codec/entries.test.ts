import fc from 'fast-check'
import { expect, test } from 'vitest'
import { SLOT_HANDOVER_KEY } from '../../../chain/extensions/slots/slot-records.ts'
import { SessionTable } from '../../../chain/store/memory-store.ts'
import { EntryBatch, EntryPacker } from '../../../protocol/codec/entry-batch.ts'
import { writeEntry } from '../../../protocol/codec/entry-codec.ts'
import { beginPayload, type FieldWriter } from '../../../protocol/codec/field-writer.ts'
import { FieldReader } from '../../../protocol/codec/fields.ts'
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

function written(write: (to: FieldWriter) => void) {
  const to = beginPayload()
  write(to)
  return { items: to.items, payload: to.end().slice() }
}

test.each([1, 40_000])(
  'received entries of %d bytes are forwarded unchanged, even after the socket buffer is reused',
  (bytes) => {
    const plain = [1, 2].map((seq) => entry(seq, new Uint8Array(bytes).fill(seq)))
    const sent = written((to) => to.list(plain, writeEntry))
    const socket = new Uint8Array(200_000)
    socket.set(sent.payload, 7)
    const kept = new EntryPacker().copy(
      EntryBatch.read(new FieldReader(socket.subarray(7, 7 + sent.payload.length))),
    )
    socket.fill(0)
    expect(written((to) => kept.write(to))).toEqual(sent)
    expect([...kept]).toEqual(plain)
  },
)

test('the head encodes an entry once, and small ones join the batch before them', () => {
  const packer = new EntryPacker()
  const sizes = [0, 1, 600, 15_000, 15_000, 15_000, 15_000, 15_000, 5, 70_000, 2_000_000, 7, 8]
  const plain = sizes.map((bytes, i) => entry(i + 1, new Uint8Array(bytes).fill(i)))
  const encoded = plain.map((one) => packer.encode(one))
  expect(encoded.flatMap((one) => [...one])).toEqual(plain)
  expect(encoded.map(({ size }) => size)).toEqual(plain.map(entryBytes))
  // Entry 8 does not fit into the first buffer of 64 KiB. Entries 10 and 11 exceed 16 KiB, so each gets a
  // buffer of its own, and entry 12 begins a new batch after them.
  const batchStarts = encoded.filter((one, i) => (encoded[i - 1]?.joinedWith(one) ?? null) === null)
  expect(batchStarts.map(({ firstSeq }) => firstSeq)).toEqual([1, 8, 10, 11, 12])
})

test('unlessPlain returns the entries that delete a key, set an expiry or write a reserved key', () => {
  const [write] = entry(1).writes as [KeyWrite]
  const others = [{}, { value: null }, { expiresAtWallMs: asMillis(5) }, { key: SLOT_HANDOVER_KEY }]
  const entries = others.map((other, i) => ({ ...entry(i + 1), writes: [{ ...write, ...other }, write] }))
  expect(EntryBatch.of(entries).unlessPlain()).toEqual(entries.slice(1))
})

// A run is a series of similar entries that a session table can apply in one step. `differences` says how
// each field of an entry deviates from such a series. It is nearly always 0, so that long runs form.
const mostlyZero = fc.oneof({ weight: 25, arbitrary: fc.constant(0) }, fc.integer({ min: 1, max: 2 }))
const differences = fc.record({
  session: mostlyZero,
  request: mostlyZero,
  below: mostlyZero,
  version: mostlyZero,
  number: mostlyZero,
  shift: mostlyZero,
  copied: mostlyZero,
  expired: mostlyZero,
})

test('runs give the same versions and sessions as single entries, also on top of a newer snapshot', () => {
  let longest = 0
  fc.assert(
    fc.property(fc.array(differences, { size: 'medium' }), fc.nat(30), fc.nat(30), (all, after, copiedAt) => {
      const entries = all.map((one, i): Entry => {
        const origin = {
          session: asSessionId(1 + one.session),
          requestNumber: asSessionRequestNumber(Math.max(0, i - one.request)),
          answeredBelow: asSessionRequestNumber(8 * Math.floor(i / 7) + one.below),
          result: { type: 'written', version: asSeq(i + one.version), number: one.number || null },
        } as const
        return {
          ...entry(i + 1),
          origin: one.session === 2 ? null : origin,
          sessions: one.expired === 0 ? null : { expired: [asSessionId(one.expired)] },
          shift: one.shift || undefined,
          copied: one.copied === 0 ? undefined : [asSeq(one.copied)],
        }
      })
      const [single, byRuns] = [new SessionTable(), new SessionTable()]
      // Both tables begin with a snapshot at the seq `copiedAt`, and then apply the log after the seq
      // `after`.
      for (const one of entries.slice(0, copiedAt)) for (const table of [single, byRuns]) table.apply(one, 1)
      for (const one of entries.slice(after)) single.apply(one, 1)
      const writes: unknown[] = []
      EntryBatch.of(entries)
        .between(after, Infinity)
        .visit({
          onRun: (first, count) => {
            longest = Math.max(longest, count)
            byRuns.apply(first, count)
          },
          onWrite: ({ key }, version, seq) => writes.push([key, version, seq]),
        })
      expect(writes).toEqual(
        entries.slice(after).map((one) => [`k${one.seq}`, versionOfWrite(one, 0), one.seq]),
      )
      const contentOf = (table: SessionTable) => [table.after(asSessionId(0), 9), table.use()]
      expect(contentOf(byRuns)).toEqual(contentOf(single))
    }),
    { numRuns: 400 },
  )
  expect(longest).toBeGreaterThan(4)
})
