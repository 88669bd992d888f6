import { expect, test } from 'vitest'
import { SLOT_HANDOVER_KEY } from '../../../chain/slots/slot-records.ts'
import {
  decodeEntries,
  EntryEncoder,
  encodeEntries,
  readEntries,
  writeEntries,
} from '../../../protocol/codec/entry-codec.ts'
import { beginPayload } from '../../../protocol/codec/field-writer.ts'
import { FieldReader } from '../../../protocol/codec/fields.ts'
import {
  type Entry,
  emptyEntry,
  entryBytes,
  type KeyWrite,
  writesUnlessPlain,
} from '../../../protocol/entry.ts'
import { asEpoch, asKey, asMillis, asSeq } from '../../../protocol/ids.ts'

const entry = (seq: number, value: number): Entry => ({
  ...emptyEntry(asEpoch(1), asSeq(seq)),
  writes: [{ key: asKey('k'), value: Uint8Array.of(value), expiresAtWallMs: asMillis(0) }],
})

function written(entries: readonly Entry[]) {
  const to = beginPayload()
  writeEntries(to, entries)
  return { items: to.items, payload: to.end().slice() }
}

test('received entries are logged and passed on as the bytes that came', () => {
  const { payload } = written([entry(1, 1), entry(2, 2)])
  const received = [...readEntries(new FieldReader(payload))]
  expect(encodeEntries(received).buffer).toBe(received[0]?.writes[0]?.value?.buffer)
  expect(written(received)).toEqual({ payload, items: 4 })
  payload.fill(0)
  expect(received).toEqual([entry(1, 1), entry(2, 2)])
})

test('the head encodes an entry once, and any selection of entries has the bytes that 0.3.0 writes', () => {
  const encoder = new EntryEncoder()
  // These sizes fill several of the encoder's buffers, and some need one of their own.
  const plain = [0, 1, 600, 20_000, 30_000, 33_000, 5, 70_000, 2_000_000, 7, 8].map((bytes, i): Entry => {
    const write = { key: asKey(`k${i}`), value: new Uint8Array(bytes).fill(i), expiresAtWallMs: asMillis(0) }
    return { ...entry(i + 1, 0), writes: [write] }
  })
  const encoded = plain.map((one) => encoder.encode(one))
  expect(encoded).toEqual(plain)
  expect(encoded.map(entryBytes)).toEqual(plain.map(entryBytes))
  expect(encodeEntries(encoded.slice(0, 3)).buffer).toBe(encoded[0]?.writes[0]?.value?.buffer)
  for (const isChosen of [() => true, (i: number) => i % 2 === 0, (i: number) => i !== 1]) {
    const choose = (entries: readonly Entry[]) => entries.filter((_, i) => isChosen(i))
    expect(written(choose(encoded))).toEqual(written(choose(plain)))
  }
})

test('only an entry that stores ordinary keys for ever is plain', () => {
  const [write] = entry(1, 1).writes as [KeyWrite]
  const others = [{}, { value: null }, { expiresAtWallMs: asMillis(5) }, { key: SLOT_HANDOVER_KEY }]
  const entries = others.map((other) => ({ ...entry(1, 1), writes: [{ ...write, ...other }, write] }))
  const shown = decodeEntries(encodeEntries(entries)).map((one) => writesUnlessPlain(one).length)
  expect(shown).toEqual([0, 2, 2, 2])
})

test('any other list gets bytes of its own, even with the same seqs or in the same array', () => {
  const entries = [entry(1, 1), entry(2, 2), entry(3, 3)]
  for (const change of [() => {}, () => entries.splice(1, 1, entry(2, 9)), () => entries.pop()]) {
    change()
    expect(decodeEntries(encodeEntries(entries))).toEqual(entries)
  }
})
