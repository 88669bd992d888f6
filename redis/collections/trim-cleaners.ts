import type { Budget } from '../../chain/background/budget.ts'
import type { ProgramState } from '../../chain/programs/programs.ts'
import { type CollectionType, rootOf } from '../../protocol/collections.ts'
import type { Mutation } from '../../protocol/commands.ts'
import type { Key } from '../../protocol/ids.ts'
import { Space } from '../programs/program-keyspace.ts'
import { cleanList } from './list.ts'
import { SortedSet } from './sorted/sorted-set.ts'
import { type TrimCleaner, workOnTrim } from './trims.ts'

/** The types whose trims leave jobs for the background. */
const CLEANERS: Readonly<Partial<Record<CollectionType, TrimCleaner>>> = {
  list: cleanList,
  zset: (space, key, root, job, budget) => new SortedSet(space, key, root).cleanUp(job, budget),
}

/** Returns the changes of one background step for a trimmed collection. The step has no time limit. */
export function cleanTrimmed(keys: readonly Key[], state: ProgramState, budget: Budget): Mutation[] {
  const space = new Space(state)
  for (const key of keys) {
    const found = space.item(key)
    const root = found === null ? null : rootOf(found.value)
    const clean = root === null ? undefined : CLEANERS[root.type]
    if (root !== null && clean !== undefined) workOnTrim(space, key, root, clean, budget)
  }
  return space.mutations
}
