import { expect, test } from 'vitest'
import { emptyEntry } from '../../../protocol/entry.ts'
import { asEpoch, asKey, asMillis, asSeq, NEVER_EXPIRES } from '../../../protocol/ids.ts'
import { encodeHistoryRecord, type ReplacedValue } from '../../../protocol/key-history.ts'
import { checkHistoryRecord } from '../../../workbench/sim/rules/history-records.ts'

test('RecordsAreTrue fails for a record that differs from the previous write', () => {
  const write = { key: asKey('k'), value: Uint8Array.of(1), expiresAtWallMs: NEVER_EXPIRES }
  const entryAt = (seq: number) => ({ ...emptyEntry(asEpoch(1), asSeq(seq)), writes: [write] })
  const check = (old: ReplacedValue) => () => {
    const history = encodeHistoryRecord({
      atWallMs: asMillis(1),
      author: 'ann',
      prefixes: null,
      replaced: [old],
    })
    checkHistoryRecord({ ...entryAt(2), history }, entryAt, 'n1')
  }
  expect(check({ type: 'value', ...write })).not.toThrow()
  expect(check({ type: 'absent' })).toThrow('RecordsAreTrue')
})
