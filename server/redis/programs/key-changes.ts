import {
  changefeedHintKey,
  decodeCollectionPartKey,
  hideFromChangefeedHintKey,
  isReservedKey,
} from '../../../protocol/collections.ts'
import type { Mutation, VersionedValue } from '../../../protocol/commands.ts'
import { asMillis, type Key } from '../../../protocol/ids.ts'
import { SortedList } from '../../../protocol/sorted-list.ts'

/** A key that one command has changed, and whether it existed before the command and exists after it. */
export interface ChangedKey {
  readonly key: Key
  readonly existed: boolean
  exists: boolean
}

/** The change that a program has made to one key. */
interface Change {
  /** The item to store, null to delete it, or undefined if the store does not change. */
  readonly item: VersionedValue | null | undefined
  /** The value that watchers are shown, null for a deletion, or undefined if they are shown nothing. */
  readonly shown: Uint8Array | null | undefined
  /** Whether watchers knew the member before the program. If undefined, they did if the key is stored. */
  readonly wasKnown: boolean | undefined
}

/**
 * The changes that a program has made so far, and that become the writes of one entry. The members of a
 * collection, such as hash fields, are stored in *parts*, which are items under reserved keys. For a member,
 * what is stored can differ from what watchers (the readers of the change feed) are shown. The entry then has
 * a hint, which is a write that only the feed reads (`protocol/collections.ts`).
 */
export class PendingKeyChanges {
  /** The changes, in the order in which watchers are shown them. */
  readonly #byKey = new Map<Key, Change>()
  /** The undo log of the current command: the previous value in `#byKey` for each change. */
  #undoLog: { readonly key: Key; readonly change: Change | undefined }[] = []
  /** The keys of `#byKey` in byte order. It is built when the first range is read. */
  #sorted: SortedList<Key> | null = null

  get size(): number {
    return this.#byKey.size
  }

  get keys(): Iterable<Key> {
    return this.#byKey.keys()
  }

  /** Returns the new item of a key, null if it was deleted, or undefined if it is unchanged. */
  item(key: Key): VersionedValue | null | undefined {
    // A lookup hashes the key's string, even in an empty map.
    return this.#byKey.size === 0 ? undefined : this.#byKey.get(key)?.item
  }

  /** Stores or deletes an item, and shows that to watchers. */
  write(key: Key, item: VersionedValue | null): void {
    const before = this.#byKey.get(key)
    // A silently written part holds a member that was stored elsewhere before, so watchers know that member.
    const wasWrittenSilently = before?.shown === undefined && before?.item != null
    const wasKnown = wasWrittenSilently ? true : before?.wasKnown
    this.#change(key, before, { item, shown: item?.value ?? null, wasKnown })
  }

  /** Stores or deletes an item, and shows nothing. */
  writeSilently(key: Key, item: VersionedValue | null): void {
    const before = this.#byKey.get(key)
    this.#change(key, before, { item, shown: before?.shown, wasKnown: before?.wasKnown })
  }

  /** Shows a change of a member to watchers, and stores nothing. */
  showChange(key: Key, shown: Uint8Array | null, wasKnown: boolean): void {
    const before = this.#byKey.get(key)
    const isFirst = before?.shown === undefined
    this.#change(key, before, { item: before?.item, shown, wasKnown: isFirst ? wasKnown : before.wasKnown })
  }

  /** Records that watchers knew a changed member before the program, so that they are shown its removal. */
  markKnown(key: Key): void {
    const before = this.#byKey.get(key)
    if (before?.wasKnown === false) this.#change(key, before, { ...before, wasKnown: true })
  }

  /** Discards the change of a key. */
  forget(key: Key): void {
    this.#change(key, this.#byKey.get(key), undefined)
  }

  /** Keeps the changes of a command that has succeeded. */
  keep(): void {
    if (this.#undoLog.length > 0) this.#undoLog = []
  }

  /** Rolls back the changes of a command that has failed. */
  undo(): void {
    for (const { key, change } of this.#undoLog.reverse()) this.#set(key, change)
    this.#undoLog = []
  }

  #change(key: Key, before: Change | undefined, change: Change | undefined): void {
    this.#undoLog.push({ key, change: before })
    // A key that was not shown yet moves to the end of the map, so that keys are in the order of showing.
    if (before !== undefined && before.shown === undefined) this.#byKey.delete(key)
    this.#set(key, change)
  }

  #set(key: Key, change: Change | undefined): void {
    if (change === undefined) {
      this.#byKey.delete(key)
      this.#sorted?.delete(key)
    } else {
      this.#byKey.set(key, change)
      this.#sorted?.add(key)
    }
  }

  /** Yields the changed keys that begin with `prefix` and are greater than `after`, in byte order. */
  *keysFrom(prefix: Key, after: Key | null): Generator<Key, void> {
    if (this.#sorted === null) {
      this.#sorted = new SortedList((a, b) => a < b)
      for (const key of this.#byKey.keys()) this.#sorted.add(key)
    }
    for (const key of this.#sorted.from(after ?? prefix)) {
      if (!key.startsWith(prefix)) return
      if (key !== after) yield key
    }
  }

  /**
   * Returns the writes and hints that are needed. A part that was created and deleted again is left out. The
   * deletion of a client's key always stays, because it aborts a WATCH.
   */
  mutations(isStored: (key: Key) => boolean): Mutation[] {
    const mutations: Mutation[] = []
    for (const [key, change] of this.#byKey) {
      const { item } = change
      const isWritten = item !== undefined && (item !== null || !isReservedKey(key) || isStored(key))
      if (isWritten) mutations.push(mutationOf(key, item?.value ?? null, item?.expiresAtWallMs))
      const hint = hintFor(key, change, isWritten, isStored)
      if (hint !== null) mutations.push(hint)
    }
    return mutations
  }
}

/** Returns the hint that a member of a collection needs if what is shown differs from what is written. */
function hintFor(
  key: Key,
  { item, shown, wasKnown }: Change,
  isWritten: boolean,
  isStored: (key: Key) => boolean,
): Mutation | null {
  // Watchers are shown a removal only if they knew the member before the program. If this change deletes the
  // part, `isWritten` already says whether the store has it.
  const isUnknownRemoval = shown === null && !(wasKnown ?? (item === null ? isWritten : isStored(key)))
  if (shown === undefined || isUnknownRemoval)
    return isWritten && isMemberKey(key) ? mutationOf(hideFromChangefeedHintKey(key), null) : null
  if (isWritten && isSame(shown, item?.value ?? null)) return null
  return isMemberKey(key) ? mutationOf(changefeedHintKey(key), shown) : null
}

const isMemberKey = (key: Key): boolean => decodeCollectionPartKey(key)?.type != null

/** Returns a put, or a deletion if `value` is null. The expiry time 0 means never. */
const mutationOf = (key: Key, value: Uint8Array | null, atWallMs = asMillis(0)): Mutation =>
  value === null ? { type: 'delete', key } : { type: 'put', key, value, expiry: { type: 'set', atWallMs } }

const isSame = (a: Uint8Array | null, b: Uint8Array | null): boolean =>
  a === b || (a !== null && b !== null && Buffer.compare(a, b) === 0)
