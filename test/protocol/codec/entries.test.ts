import { expect, test } from 'vitest'
import {
  decodeEntries,
  encodeEntries,
  readEntries,
  writeEntries,
} from '../../../protocol/codec/entry-codec.ts'
import { beginPayload } from '../../../protocol/codec/field-writer.ts'
import { FieldReader } from '../../../protocol/codec/fields.ts'
import { type Entry, emptyEntry } from '../../../protocol/entry.ts'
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
  expect(encodeEntries(received).buffer).toBe(payload.buffer)
  expect(written(received)).toEqual({ payload, items: 4 })
})

test('any other list gets bytes of its own, even with the same seqs or in the same array', () => {
  const entries = [entry(1, 1), entry(2, 2), entry(3, 3)]
  for (const change of [() => {}, () => entries.splice(1, 1, entry(2, 9)), () => entries.pop()]) {
    change()
    expect(decodeEntries(encodeEntries(entries))).toEqual(entries)
  }
})
