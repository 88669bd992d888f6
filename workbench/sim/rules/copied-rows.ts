import type { StoredItem, StoreMeta } from '../../../chain/store/clean-store.ts'
import { MemoryStore } from '../../../chain/store/memory-store.ts'
import type { Entry } from '../../../protocol/entry.ts'
import { asKey } from '../../../protocol/ids.ts'
import { assertInvariant } from './violation.ts'

/**
 * Checks the invariant CopiedRowsAreRight in a store that receives a snapshot: its rows up to `rightUpTo`
 * must equal those that the committed log produces. It checks nothing if the store's last applied entry is
 * no longer in the committed log, as after a reset.
 *
 * @param committedAt - returns the chain's committed entry at a seq.
 */
export function checkCopiedRows(
  { items, meta }: { readonly items: readonly StoredItem[]; readonly meta: StoreMeta },
  committedAt: (seq: number) => Entry | null | undefined,
  who: string,
): void {
  const { applied, snapshotProgress } = meta
  if (!snapshotProgress || committedAt(applied.seq)?.epoch !== applied.epoch) return
  const reference = new MemoryStore()
  for (let seq = 1; seq <= applied.seq; seq++) reference.apply(committedAt(seq) as Entry)
  const describe = (rows: readonly StoredItem[]) =>
    rows
      .filter(({ key }) => key <= snapshotProgress.rightUpTo)
      .map(
        ({ key, version, expiresAtWallMs, value }) => `${key}@${version}/${expiresAtWallMs}=${value.join()}`,
      )
  const actual = describe(items)
  const expected = describe(reference.scan({ prefix: asKey(''), after: null, limit: Infinity }))
  // The empty string at the end detects rows that are missing after the last one.
  const firstMismatch = [...actual, ''].findIndex((row, index) => row !== (expected[index] ?? ''))
  assertInvariant(
    'CopiedRowsAreRight',
    firstMismatch === -1,
    who,
    () =>
      `at seq ${applied.seq}, its snapshot has ${actual[firstMismatch] ?? 'nothing'} in place of ${expected[firstMismatch] ?? 'nothing'}`,
  )
}
