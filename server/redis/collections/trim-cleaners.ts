import type { BackgroundStepBudget } from '../../../chain/extensions/background/budget.ts'
import type { ProgramStoreView } from '../../../chain/extensions/programs/programs.ts'
import { type CollectionType, decodeCollectionRoot } from '../../../protocol/collections.ts'
import type { Mutation } from '../../../protocol/commands.ts'
import type { Key } from '../../../protocol/ids.ts'
import { ProgramKeyspace } from '../programs/program-keyspace.ts'
import { deleteTrimmedListItems } from './list.ts'
import { SortedSet } from './sorted/sorted-set.ts'
import { runTrimCleanupStep, type TrimmedPartsDeleter } from './trims.ts'

/** The types whose trims leave jobs for the background. */
const CLEANERS: Readonly<Partial<Record<CollectionType, TrimmedPartsDeleter>>> = {
  list: deleteTrimmedListItems,
  zset: (keyspace, key, root, job, budget) => new SortedSet(keyspace, key, root).cleanUp(job, budget),
}

/** Returns the changes of one background step for a trimmed collection. The step has no time limit. */
export function computeTrimCleanupMutations(
  keys: readonly Key[],
  state: ProgramStoreView,
  budget: BackgroundStepBudget,
): Mutation[] {
  const keyspace = new ProgramKeyspace(state)
  for (const key of keys) {
    const found = keyspace.item(key)
    const root = found === null ? null : decodeCollectionRoot(found.value)
    const clean = root === null ? undefined : CLEANERS[root.type]
    if (root !== null && clean !== undefined) runTrimCleanupStep(keyspace, key, root, clean, budget)
  }
  return keyspace.mutations
}
