import { MemoryStore } from '../../../chain/store/memory-store.ts'
import { isReservedKey } from '../../../protocol/collections.ts'
import { type Entry, emptyEntry, type KeyWrite } from '../../../protocol/entry.ts'
import { asSeq, type Key } from '../../../protocol/ids.ts'
import { decodeKeyEvents } from '../../../protocol/key-events.ts'
import type { RedisModelKeyspace } from './model.ts'

/** A committed write of a key that clients can see, as opposed to one of the store's internal keys. */
export interface CommittedKeyChange extends KeyWrite {
  readonly atUs: number
  readonly chain: string
  /** The last keyspace event that the entry records for this key, other than `expired`. */
  readonly event: string | undefined
}

/**
 * The true state of the cluster's keys over time, built from the committed entries that the observer has
 * seen.
 */
export class CommittedKeyHistory {
  readonly #changes = new Map<Key, CommittedKeyChange[]>()
  readonly #store = new MemoryStore()
  #entryCount = 0

  /** The keys as they are now. */
  readonly now: RedisModelKeyspace = {
    newest: (key) => this.#store.get(key),
    newestFrom: (options) => this.#store.scan(options),
  }

  /**
   * Applies the next committed entry of a chain, and returns the changes of keys. An entry that only copies
   * keys from another chain changes nothing.
   */
  add(chain: string, { epoch, writes, copied, events }: Entry, atUs: number): CommittedKeyChange[] {
    if (copied !== undefined || writes.length === 0) return []
    this.#store.apply({ ...emptyEntry(epoch, asSeq(++this.#entryCount)), writes })
    const commandEvents = (events === undefined ? [] : decodeKeyEvents(events)).filter(
      ({ name }) => name !== 'expired',
    )
    const changes = writes
      .filter(({ key }) => !isReservedKey(key))
      .map((write) => ({
        atUs,
        chain,
        event: commandEvents.findLast(({ key }) => key === write.key)?.name,
        ...write,
      }))
    for (const change of changes) {
      const earlier = this.#changes.get(change.key)
      if (earlier === undefined) this.#changes.set(change.key, [change])
      else earlier.push(change)
    }
    return changes
  }

  /** All keys that were ever written. */
  get keys(): Key[] {
    return [...this.#changes.keys()]
  }

  changedSince(key: Key, sinceUs: number): boolean {
    return (this.#changes.get(key)?.at(-1)?.atUs ?? -1) >= sinceUs
  }

  /** Whether a key has existed continuously since `sinceUs`, and could not have expired. */
  stayedSince(key: Key, sinceUs: number): boolean {
    return this.#statesSince(key, sinceUs).every(
      (state) => state?.value != null && state.expiresAtWallMs === 0,
    )
  }

  /** Whether a key has existed at any moment since `sinceUs`. */
  existedSince(key: Key, sinceUs: number): boolean {
    return this.#statesSince(key, sinceUs).some((state) => state?.value != null)
  }

  /** Returns the last change before `sinceUs` (undefined if there was none), and all later changes. */
  #statesSince(key: Key, sinceUs: number): (CommittedKeyChange | undefined)[] {
    const changes = this.#changes.get(key) ?? []
    const last = changes.findLastIndex(({ atUs }) => atUs < sinceUs)
    return [changes[last], ...changes.slice(last + 1)]
  }
}
