/**
 * Expiry is a delete that the head issues by its own clock, so that replicas never disagree about it
 * (ARCHITECTURE §3.2). The head finds the keys in the background (`background.ts`), in a write that meets
 * one (`write-path.ts`), or when a read asks for its verdict (`expiry-reads.ts`).
 */
import { isExpired } from '../../protocol/commands.ts'
import type { Write } from '../../protocol/entry.ts'
import type { Key } from '../../protocol/ids.ts'
import type { Budget } from '../background/budget.ts'
import { ownKeys } from '../slots/slot-owner.ts'
import type { Replica } from '../state.ts'
import { newestOf } from '../write-path.ts'

/**
 * Returns a deletion for each of these distinct keys that has expired. It takes no further key once the
 * budget is spent. It leaves the keys of slots that this chain does not own or has given up: another chain
 * decides about them, and may still show them.
 */
export function expiredAmong(replica: Replica, keys: Iterable<Key>, budget: Budget): Write[] {
  const { wallMs } = replica
  const isOwn = ownKeys(replica)
  const writes: Write[] = []
  for (const key of keys) {
    if (isOwn?.(key) === false) budget.skip(key.length)
    else {
      const newest = newestOf(replica, key) // a dirty version may have replaced, deleted or prolonged it
      budget.spend(key.length + (newest?.value.length ?? 0))
      if (isExpired(newest, wallMs)) writes.push({ key, value: null, expiresAtWallMs: wallMs })
    }
    if (budget.isSpent) break
  }
  return writes
}
