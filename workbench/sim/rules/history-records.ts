import type { Entry } from '../../../protocol/entry.ts'
import { asSeq, type Seq } from '../../../protocol/ids.ts'
import { decodeHistoryRecord } from '../../../protocol/key-history.ts'
import { assertInvariant } from './violation.ts'

/** The search for a key's previous write ends after this many entries, so that long runs stay fast. */
const SEARCHED_ENTRIES_MAX = 100

/** Checks the invariant RecordsAreTrue for an entry that has just committed. */
export function checkHistoryRecord(
  entry: Entry,
  committedAt: (seq: Seq) => Entry | null | undefined,
  self: string,
): void {
  if (entry.history === undefined) return
  for (const [index, old] of decodeHistoryRecord(entry.history).replaced.entries()) {
    if (old?.type !== 'value' && old?.type !== 'absent') continue
    const key = entry.writes[index]?.key
    for (let seq = entry.seq - 1; seq > 0 && seq >= entry.seq - SEARCHED_ENTRIES_MAX; seq--) {
      const earlier = committedAt(asSeq(seq))
      const write = earlier?.writes.findLast((one) => one.key === key)
      if (write === undefined) continue
      // A store ignores the copy of another chain's key if it has a newer one.
      const isTrue =
        earlier?.copied !== undefined ||
        write.value?.join() === (old.type === 'value' ? old.value.join() : undefined)
      assertInvariant(
        'RecordsAreTrue',
        isTrue,
        self,
        () => `entry ${entry.seq} does not record what entry ${seq} wrote to ${key}`,
      )
      break
    }
  }
}
