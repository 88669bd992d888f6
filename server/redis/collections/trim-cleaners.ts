import type { BackgroundStepBudget } from '../../../chain/extensions/background/budget.ts'
import type { ProgramStoreView } from '../../../chain/extensions/programs/programs.ts'
import { type CollectionType, decodeCollectionRoot } from '../../../protocol/collections.ts'
import type { Mutation } from '../../../protocol/commands.ts'
import type { Key } from '../../../protocol/ids.ts'
import { ProgramKeyspace } from '../programs/program-keyspace.ts'
import { cleanUpTrimmedList } from './list.ts'
import { SortedSet } from './sorted/sorted-set.ts'
import { runTrimCleanupStep, type TrimCleaner } from './trims.ts'

/** The types whose trims leave jobs for the background. */
const CLEANERS: Readonly<Partial<Record<CollectionType, TrimCleaner>>> = {
  list: cleanUpTrimmedList,
  zset: (keyspace, key, root, job, budget) => new SortedSet(keyspace, key, root).cleanUp(job, budget),
}

/**
 * Returns the changes of one background step for the trimmed collections at `keys`. Only `budget` bounds the
 * step: the time limit of programs does not apply.
 */
export function computeTrimCleanupMutations(
  keys: readonly Key[],
  view: ProgramStoreView,
  budget: BackgroundStepBudget,
): Mutation[] {
  const keyspace = new ProgramKeyspace(view)
  for (const key of keys) {
    const found = keyspace.item(key)
    const root = found === null ? null : decodeCollectionRoot(found.value)
    const cleaner = root === null ? undefined : CLEANERS[root.type]
    if (root !== null && cleaner !== undefined) runTrimCleanupStep(keyspace, key, root, cleaner, budget)
  }
  return keyspace.flushToMutations()
}
