import type { CleanStore } from '../../chain/store/clean-store.ts'
import { partIn, partsIn, partsOf, RESERVED, rootOf, TOMBSTONES } from '../../protocol/collections.ts'
import { RuleViolation } from './violation.ts'

const RULE = {
  rule: 'each part of a collection belongs to a living root or lies in a tombstone',
  section: '3.2',
}

/**
 * Checks for leaked storage. Each part of a collection (a hash, a set and so on) is stored under its own key.
 * It must belong to a collection that still exists, or be scheduled for deletion.
 */
export function checkParts(store: CleanStore, who: string): void {
  if (!store.hasParts) return
  const all = { after: null, limit: Number.MAX_SAFE_INTEGER }
  const dead = new Set(store.scan({ ...all, prefix: TOMBSTONES }).map(({ key }) => partsIn(key)))
  for (const { key } of store.scan({ ...all, prefix: RESERVED })) {
    const part = partIn(key)
    if (part === null || dead.has(part.siblings)) continue
    const root = rootOf(store.get(part.key)?.value ?? new Uint8Array())
    if (root === null || partsOf(part.key, root.born) !== part.siblings)
      throw new RuleViolation(RULE, `${who}: a part of ${JSON.stringify(part.key)} is lost`)
  }
}
