import type { StoredItem } from '../../../chain/store/clean-store.ts'
import {
  type CollectionRoot,
  MEMBER_KEY_TYPE_TAGS,
  MEMBER_NAME_HASH_BYTES,
  PACKED_COLLECTION_BYTES_MAX,
  PACKED_COLLECTION_MEMBERS_MAX,
} from '../../../protocol/collections.ts'
import type { Key } from '../../../protocol/ids.ts'
import { type PackedCollectionMember, PackedCollectionMembers } from '../../../protocol/packed-members.ts'
import { FINISHED_COMMAND_ITERATOR } from '../command.ts'
import type { ProgramKeyspace } from '../programs/program-keyspace.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import { fitsCompactEncoding } from './encodings.ts'
import {
  CollectionPartKeys,
  checkCollectionPartKeyLength,
  findCollectionRoot,
  hashMemberName,
  memberKeySuffix,
  scanCollectionMemberPages,
} from './parts.ts'

export type HashOrSetType = 'hash' | 'set'

/** Says whether a random draw may return a member more than once. */
export type DrawMode = 'distinct' | 'with-repeats'

/** Says what a reply lists of each member. A set has only names. */
export type MemberReplyContent = 'names' | 'values' | 'both'

/** The indexes into the `counts` of a root. */
const COUNT_INDEX = { size: 0, isNotCompact: 1 } as const
/** If a command empties a collection of more members than this, the head deletes their parts later. */
const DELETED_AT_ONCE_MAX = 1000
/** A collection of up to this many members is always read completely to draw random members. */
const READ_ALL_SIZE_MAX = 256
/** A random member is chosen among this many members, which are read from a random position on. */
const NEIGHBOURS = 16
/**
 * Random members are drawn at no more than this many positions, because each position costs a range scan. If
 * more members are wanted, each position gives a *run* of several adjacent members.
 */
const RUNS_MAX = 1000
/** A draw of at least 1/3 of the members reads all of them, because random positions would often repeat. */
const READ_ALL_RATIO = 3
/** The body of a packed collection without members. */
const EMPTY_BODY = new Uint8Array(0)

/**
 * A hash or a set, as one command reads and changes it. Call `close` after any change.
 *
 * A small collection is packed: its members are stored in its root (`protocol/packed-members.ts`). Once they
 * no longer fit, each member is stored as a separate part, and the collection is never packed again. The
 * *root* is the value at the collection's key, and a *part* is a hidden key (`protocol/collections.ts`).
 *
 * In both forms, members are ordered by a numeric hash of their names, called their position. The cursor of a
 * scan is a position, so it stays valid when the form changes. A random position leads to a random member.
 */
export class HashOrSetCollection {
  readonly type: HashOrSetType
  /** Number of members. */
  size: number
  readonly #keyspace: ProgramKeyspace
  readonly #key: Key
  readonly #root: CollectionRoot
  readonly #partKeys: CollectionPartKeys
  /** The members if the collection is packed, or null if each of them is a part. */
  #packed: PackedCollectionMembers | null
  /** Whether Redis would still use its compact encoding. It never switches back. */
  #isCompact: boolean
  /** How many parts this command has deleted. */
  #deletedPartCount = 0

  constructor(keyspace: ProgramKeyspace, key: Key, root: CollectionRoot) {
    this.type = root.type === 'hash' ? 'hash' : 'set'
    this.size = root.counts[COUNT_INDEX.size] ?? 0
    this.#keyspace = keyspace
    this.#key = key
    this.#root = root
    this.#partKeys = new CollectionPartKeys(key, root.born)
    this.#packed =
      root.body === undefined ? null : new PackedCollectionMembers(this.type, root.body, this.size)
    this.#isCompact = root.counts[COUNT_INDEX.isNotCompact] === 0
  }

  get(name: string): Uint8Array | null {
    const packed = this.#packed
    if (packed === null) return this.#keyspace.item(this.#keyOfMember(name))?.value ?? null
    this.#keyspace.spendOnItem(name.length)
    const found = packed.find(name, hashMemberName(name))
    return found < 0 ? null : packed.valueAt(found)
  }

  has(name: string): boolean {
    return this.#packed === null ? this.#keyspace.has(this.#keyOfMember(name)) : this.get(name) !== null
  }

  /** Replies with the value of a field, or with null if it is absent. A packed value is already in RESP. */
  replyValue(name: string, reply: ReplyWriter): void {
    const packed = this.#packed
    if (packed === null) return reply.bulkOrNull(this.get(name))
    this.#keyspace.spendOnItem(name.length)
    const found = packed.find(name, hashMemberName(name))
    if (found < 0) reply.null()
    else reply.rawOf(packed.body, packed.nameEndOf(found), packed.startOf(found + 1))
  }

  /**
   * Adds a member, or replaces its value.
   * @returns whether the member is new.
   * @throws {ReplyError} its name is too long.
   */
  set(name: string, value: Uint8Array): boolean {
    const key = checkCollectionPartKeyLength(this.#keyOfMember(name))
    const isNew = this.#setPacked(key, name, value) ?? this.#setPart(key, value)
    if (isNew) this.size++
    this.#isCompact &&= fitsCompactEncoding(this.type, { size: this.size, name, value })
    return isNew
  }

  /**
   * Sets a member in the root, or unpacks the collection if the member does not fit there.
   * @returns whether the member is new, or null if the caller must store it as a part.
   */
  #setPacked(key: Key, name: string, value: Uint8Array): boolean | null {
    const packed = this.#packed
    if (packed === null) return null
    const member = { name, value, position: hashMemberName(name) }
    const found = packed.find(name, member.position)
    const bytes = packed.bytesWith(found, member)
    if (bytes > PACKED_COLLECTION_BYTES_MAX || (found < 0 && packed.size === PACKED_COLLECTION_MEMBERS_MAX)) {
      for (const each of this.members())
        this.#keyspace.putPartSilently(this.#keyOfMember(each.name), new Uint8Array(each.value))
      this.#packed = null
      return null
    }
    this.#keyspace.spendOnItem(bytes)
    this.#packed = packed.with(found, member)
    this.#keyspace.showChange(key, value, found >= 0)
    return found < 0
  }

  #setPart(key: Key, value: Uint8Array): boolean {
    const isNew = !this.#keyspace.has(key)
    this.#keyspace.putPart(key, value)
    return isNew
  }

  /** @returns whether there was such a member. */
  delete(name: string): boolean {
    const packed = this.#packed
    const key = this.#keyOfMember(name)
    if (packed === null) {
      if (!this.#keyspace.has(key)) return false
      this.#deletedPartCount++
      this.#keyspace.deletePart(key)
    } else {
      const found = packed.find(name, hashMemberName(name))
      this.#keyspace.spendOnItem(found < 0 ? name.length : packed.body.length)
      if (found < 0) return false
      this.#packed = packed.without(found)
      this.#keyspace.showChange(key, null, true)
    }
    this.size--
    return true
  }

  /**
   * Replaces the value of another key by a copy of this collection. The copy is packed if the original is.
   * @throws {ReplyError} a name is too long.
   */
  copyTo(key: Key): void {
    const keyspace = this.#keyspace
    keyspace.delete(key)
    const copy = new HashOrSetCollection(keyspace, key, { ...this.#root, born: keyspace.version })
    for (const { name, value } of this.members()) {
      const part = checkCollectionPartKeyLength(copy.#keyOfMember(name))
      if (this.#packed === null) keyspace.putPart(part, value)
      else keyspace.showChange(part, value, false)
    }
    copy.close()
  }

  /**
   * Yields the members from the given position on.
   *
   * @param wanted - how many members the caller expects to take. Default: all.
   */
  *members(position = 0, wanted = this.size): Generator<PackedCollectionMember, void> {
    const packed = this.#packed
    if (packed !== null) {
      for (let i = packed.firstFrom(position); i < packed.size; i++) {
        const member = packed.at(i)
        this.#keyspace.spendOnItem(member.name.length)
        yield member
      }
      return
    }
    const nameAt = this.#nameOffsetInPartKey
    for (const page of this.#pages(position, wanted))
      for (const { key, value } of page) {
        const name = key.slice(nameAt)
        yield { name, value, position: hashMemberName(name) }
      }
  }

  /**
   * Writes all members into a reply, without its header.
   * @returns the steps that are left to do, between which a long read can pause.
   */
  list(content: MemberReplyContent, reply: ReplyWriter): IterableIterator<void> {
    const packed = this.#packed
    if (packed === null) return this.#listParts(content, reply)
    const { body, size } = packed
    this.#keyspace.spendOnEachByte(body.length)
    if (content === 'both' || this.type === 'set') reply.rawOf(body, packed.startOf(0), body.length)
    else
      for (let i = 0; i < size; i++)
        if (content === 'names') reply.rawOf(body, packed.startOf(i), packed.nameEndOf(i))
        else reply.rawOf(body, packed.nameEndOf(i), packed.startOf(i + 1))
    return FINISHED_COMMAND_ITERATOR
  }

  *#listParts(content: MemberReplyContent, reply: ReplyWriter): Generator<void, void> {
    const nameAt = this.#nameOffsetInPartKey
    for (const page of this.#pages(0, this.size)) {
      for (const { key, value } of page) {
        if (content !== 'values') reply.text(key.slice(nameAt))
        if (content !== 'names') reply.bulk(value)
      }
      yield
    }
  }

  #pages(position: number, wanted: number): Iterable<readonly StoredItem[]> {
    return scanCollectionMemberPages(this.#keyspace, this.#partKeys.of(MEMBER_KEY_TYPE_TAGS[this.type]), {
      position,
      wanted,
      countMax: this.size,
    })
  }

  /**
   * Draws random members.
   *
   * @param random - returns a number in [0, 1).
   */
  draw(count: number, random: () => number, mode: DrawMode = 'distinct'): readonly PackedCollectionMember[] {
    const packed = this.#packed
    if (packed !== null) {
      // Repeats share their decoded member. Thousands of copies of a long name would fill the heap.
      if (mode === 'with-repeats') return drawFrom([...this.members()], count, random, mode)
      const indexes = Array.from({ length: packed.size }, (_, index) => index)
      return drawFrom(indexes, count, random, mode).map((index) => packed.at(index))
    }
    const runs = Math.min(count, RUNS_MAX)
    if (this.size <= Math.max(READ_ALL_SIZE_MAX, runs * NEIGHBOURS, count * READ_ALL_RATIO))
      return drawFrom([...this.members()], count, random, mode)
    const drawn: PackedCollectionMember[] = []
    const names = new Set<string>()
    while (drawn.length < count)
      for (const member of this.#drawRun(Math.min(Math.ceil(count / runs), count - drawn.length), random)) {
        if (mode === 'with-repeats' || !names.has(member.name)) drawn.push(member)
        names.add(member.name)
      }
    // If a run gave several members, shuffle them, so that neighbours do not follow each other.
    return count === runs ? drawn : drawFrom(drawn, count, random, 'distinct')
  }

  /**
   * Draws `length` adjacent members at a random position in the hash order. It first skips a random number of
   * members. Otherwise it would favour those whose hash follows a large gap.
   */
  #drawRun(length: number, random: () => number): PackedCollectionMember[] {
    const skipped = Math.floor(random() * NEIGHBOURS)
    const read: PackedCollectionMember[] = []
    let position = Math.floor(random() * 2 ** 32) // a position is a 32-bit hash
    for (;;) {
      for (const member of this.members(position, skipped + length - read.length)) {
        read.push(member)
        if (read.length === skipped + length) return read.slice(skipped)
      }
      position = 0 // wrap around to the first member
    }
  }

  /**
   * Removes the given members, which must exist and be distinct, and calls `close`. If this empties a large
   * collection, only its root is deleted now, and the members are deleted later.
   */
  removeAll(names: readonly string[]): void {
    if (names.length === 0) return
    if (names.length === this.size && this.size > DELETED_AT_ONCE_MAX) return this.#keyspace.delete(this.#key)
    for (const name of names) this.delete(name)
    this.close()
  }

  /** Writes the root, or deletes the collection if it has no members. */
  close(): void {
    if (this.size === 0) {
      this.#keyspace.delete(this.#key)
      if (this.#deletedPartCount > DELETED_AT_ONCE_MAX) this.#keyspace.forgetParts(this.#partKeys.prefix)
      return
    }
    const { type, born } = this.#root
    const body = this.#packed?.body
    const counts = [this.size, Number(!this.#isCompact)]
    this.#keyspace.putRoot(this.#key, { type, born, counts, body, isPacked: body !== undefined })
  }

  get #nameOffsetInPartKey(): number {
    return this.#partKeys.prefix.length + MEMBER_KEY_TYPE_TAGS[this.type].length + MEMBER_NAME_HASH_BYTES
  }

  #keyOfMember(name: string): Key {
    return this.#partKeys.of(MEMBER_KEY_TYPE_TAGS[this.type] + memberKeySuffix(name))
  }
}

/**
 * Opens the collection at a key, or returns null if the key is absent.
 * @throws {ReplyError} the key holds another type.
 */
export function openHashOrSet(
  keyspace: ProgramKeyspace,
  key: Key,
  type: HashOrSetType,
): HashOrSetCollection | null {
  const root = findCollectionRoot(keyspace, key, type)
  return root === null ? null : new HashOrSetCollection(keyspace, key, root)
}

/**
 * Opens the collection at a key, or creates one.
 * @throws {ReplyError} the key holds another type.
 */
export const openOrCreateHashOrSet = (
  keyspace: ProgramKeyspace,
  key: Key,
  type: HashOrSetType,
): HashOrSetCollection =>
  new HashOrSetCollection(
    keyspace,
    key,
    findCollectionRoot(keyspace, key, type) ?? {
      type,
      born: keyspace.version,
      counts: [0, 0],
      body: EMPTY_BODY,
    },
  )

/** Draws random items. It may change `all`. */
function drawFrom<Item>(all: Item[], count: number, random: () => number, mode: DrawMode): Item[] {
  const drawn: Item[] = []
  while (drawn.length < count && all.length > 0) {
    const at = Math.floor(random() * all.length)
    drawn.push(all[at] as Item)
    if (mode === 'with-repeats') continue
    all[at] = all.at(-1) as Item
    all.pop()
  }
  return drawn
}
