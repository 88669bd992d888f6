import { isReservedKey } from '../../../protocol/collections.ts'
import { type Entry, entryVersion, openedSession } from '../../../protocol/entry.ts'
import type { Key } from '../../../protocol/ids.ts'
import { changesKeyForClient } from './acknowledged-writes.ts'
import { assertInvariant } from './violation.ts'

/**
 * Checks the invariants VersionsOnlyGrow and SessionIdsUnique in one chain. It remembers the numbers of all
 * entries that were ever committed, also of those that a reset has lost, because clients still hold them.
 */
export class IssuedNumbers {
  #highestVersion = 0
  #highestVersionOfValue = 0
  readonly #sessionIds = new Set<number>()
  /** The keys whose versions may have named other values. They need new ones before a client writes. */
  readonly #ambiguousKeys = new Set<Key>()

  /**
   * Call this for each entry when the first replica commits it.
   *
   * @param lossEpoch - the epoch in which the chain last went on with a log that may lack writes, or 0.
   */
  onCommitted(entry: Entry, lossEpoch: number, who: string): void {
    const version = entryVersion(entry)
    const isHighest = version > this.#highestVersion
    for (const { key, value } of entry.writes)
      if (isHighest || value === null) this.#ambiguousKeys.delete(key)
      else if (!isReservedKey(key)) this.#ambiguousKeys.add(key)
    // The survivor commits the entries that it had logged before the loss. Nobody learns of their sessions.
    if (entry.epoch < lossEpoch && !isHighest) return
    assertInvariant(
      'VersionsOnlyGrow',
      isHighest || entry.writes.length === 0,
      who,
      () => `commits a write with version ${version}, after version ${this.#highestVersion}`,
    )
    assertInvariant(
      'VersionsOnlyGrow',
      entry.origin === null || entry.epoch < lossEpoch || this.#ambiguousKeys.size === 0,
      who,
      () => `takes writes, and keeps the old versions of ${[...this.#ambiguousKeys].join(', ')}`,
    )
    if (isHighest) this.#highestVersion = version
    if (isHighest && changesKeyForClient(entry)) this.#highestVersionOfValue = version
    const id = openedSession(entry)
    if (id === null) return
    assertInvariant('SessionIdsUnique', !this.#sessionIds.has(id), who, () => `opens session ${id} again`)
    this.#sessionIds.add(id)
  }

  /**
   * Frees the versions of the entries after the last write of a client. A lone member logs such entries, for
   * example when keys expire. They may be lost unnoticed, but no value had their versions.
   */
  keepOnlyVersionsOfValues(): void {
    this.#highestVersion = this.#highestVersionOfValue
  }
}
