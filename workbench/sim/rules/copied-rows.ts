import type { StoredItem, StoreMeta } from '../../../chain/store/clean-store.ts'
import { MemoryStore } from '../../../chain/store/memory-store.ts'
import type { Entry } from '../../../protocol/entry.ts'
import { asKey } from '../../../protocol/ids.ts'
import { assertInvariant } from './violation.ts'

/**
 * Checks the invariant CopiedRowsAreRight in a store that receives a snapshot.
 *
 * @param committedAt - returns the chain's committed entry at a seq. A position that was lost is not checked.
 */
export function checkCopiedRows(
  { items, meta }: { readonly items: readonly StoredItem[]; readonly meta: StoreMeta },
  committedAt: (seq: number) => Entry | null | undefined,
  who: string,
): void {
  const { applied, snapshotProgress } = meta
  if (!snapshotProgress || committedAt(applied.seq)?.epoch !== applied.epoch) return
  const chain = new MemoryStore()
  for (let seq = 1; seq <= applied.seq; seq++) chain.apply(committedAt(seq) as Entry)
  const describe = (rows: readonly StoredItem[]) =>
    rows
      .filter(({ key }) => key <= snapshotProgress.rightUpTo)
      .map(
        ({ key, version, expiresAtWallMs, value }) => `${key}@${version}/${expiresAtWallMs}=${value.join()}`,
      )
  const held = describe(items)
  const right = describe(chain.scan({ prefix: asKey(''), after: null, limit: Infinity }))
  const at = [...held, ''].findIndex((row, index) => row !== (right[index] ?? ''))
  assertInvariant(
    'CopiedRowsAreRight',
    at === -1,
    who,
    () =>
      `at seq ${applied.seq}, its snapshot has ${held[at] ?? 'nothing'} in place of ${right[at] ?? 'nothing'}`,
  )
}
