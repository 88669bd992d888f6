/**
 * Lets a program find out whether a key has been absent ever since an earlier read (`recent-deletions.ts`).
 */

import { lastSlotMoveNumber } from '../../../protocol/chain-config.ts'
import type { Key } from '../../../protocol/ids.ts'
import type { AbsentSince } from '../../../protocol/programs.ts'
import type { Replica } from '../../state.ts'
import { newestVersionOfKey } from '../../write-path.ts'
import { versionOfLastEntry } from '../versions/versions.ts'
import type { AbsentKeyLookup } from './programs.ts'
import type { RecentDeletions } from './recent-deletions.ts'

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    readonly deletions: RecentDeletions
  }
}

const lastSlotMove = ({ config }: Replica): number => (config === null ? 0 : lastSlotMoveNumber(config))

export const absentKeyLookup = (replica: Replica): AbsentKeyLookup => ({
  lastMove: lastSlotMove(replica),
  mayHaveExisted: (key, since) => mayHaveExisted(replica, key, since),
})

// Mutant: deleted-keys-forgotten
function mayHaveExisted(replica: Replica, key: Key, since: AbsentSince): boolean {
  // After a slot move, the key may have been deleted in another chain.
  if (since.lastMove !== lastSlotMove(replica)) return true
  // A key that is still stored looks absent to the program because it has expired. So it has existed.
  if (newestVersionOfKey(replica, key, 'without-value') !== null) return true
  return replica.deletions.mayInclude(key, { since: since.version, last: versionOfLastEntry(replica) })
}
