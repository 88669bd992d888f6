import type { StoredItem } from '../chain/store/clean-store.ts'
import {
  type CollectionType,
  MEMBERS,
  PACKED_BYTES_MAX,
  PACKED_MEMBERS_MAX,
  POSITION_BYTES,
  partsOf,
  type Root,
  rootOf,
} from '../protocol/collections.ts'
import { asKey, type Key } from '../protocol/ids.ts'
import { KEY_BYTES_MAX } from '../protocol/limits.ts'
import { type Member, PackedMembers } from '../protocol/packed-members.ts'
import { NO_STEPS } from './command.ts'
import { isCompact } from './encodings.ts'
import { mixed } from './numbers.ts'
import { ReplyError, WRONG_TYPE } from './reply-error.ts'
import type { ReplyWriter } from './reply-writer.ts'
import type { Space } from './space.ts'

/** One stored part of a collection, such as a field of a hash. */
interface KeptPart {
  /**
   * Identifies the part within its collection. The part's key in the store is the collection's prefix, a
   * letter for the kind of part, and this id.
   */
  readonly id: string
  readonly value: Uint8Array
}

/** What a reply lists of each member. A set has only names. */
export type Listed = 'names' | 'values' | 'both'

/**
 * The parts of a collection (such as the fields of a hash) are read in pages of these sizes. The first page
 * is small, because most callers stop after a few parts.
 */
const FIRST_PAGE = 16
const PAGE = 256

/**
 * A collection with more parts (such as hash fields) than this cannot be deleted in one log entry, because
 * the size of an entry is limited. The head then deletes the parts later.
 */
const DELETED_MAX = 1000
/** To pick random members, a collection up to this size is read completely. */
const SHUFFLED_MAX = 256
/** To pick a random member, we read this many members from a random position on, and choose one of them. */
const NEIGHBOURS = 16
/**
 * Random members are picked at no more than this many positions, because each position costs a range scan. If
 * more members are wanted, each position gives several.
 */
const RUNS_MAX = 1000
/** If at least one in this many members is wanted, all are read. Random positions would often repeat. */
const WHOLE_SHARE = 3

/** The empty value, for members that have only a name, such as the members of a set. */
export const NO_VALUE = new Uint8Array(0)

/**
 * A hash, set, sorted set or list, as Redis commands read and change it. Members are ordered by a numeric
 * hash of their names, called their position. A position can serve as the cursor of a scan, and a random
 * position leads to a random member.
 */
export class Collection {
  readonly key: Key
  readonly type: CollectionType
  /** Number of members. */
  size: number
  /**
   * An extra number whose meaning depends on the collection's type.
   * - For a list, whose items are numbered, it is the number of the first item.
   * - For other types, it is 1 if Redis would have stopped using its compact encoding for this key. Redis
   *   never switches back.
   */
  detail: number
  readonly #root: Root
  readonly #space: Space
  /** The members if the collection is packed, or null if each of them is a part. */
  #packed: PackedMembers | null
  #knownPrefix: Key | null = null
  readonly #member: string
  #deleted = 0

  constructor(space: Space, key: Key, root: Root) {
    this.#space = space
    this.key = key
    this.type = root.type
    this.#root = root
    this.#member = MEMBERS[this.type]
    this.size = root.counts[0] ?? 0
    this.detail = root.counts[1] ?? 0
    const type = root.type === 'hash' ? 'hash' : 'set'
    this.#packed = root.body === undefined ? null : new PackedMembers(type, root.body, this.size)
  }

  get(name: string): Uint8Array | null {
    const packed = this.#packed
    if (packed === null) return this.#space.item(this.#keyOfMember(name))?.value ?? null
    this.#space.spendOnItem(name.length)
    const found = packed.find(name, positionOf(name))
    return found < 0 ? null : packed.valueAt(found)
  }

  /** @returns whether the member is new. @throws {ReplyError} its name is too long. */
  set(name: string, value: Uint8Array): boolean {
    const key = this.#keyOfMember(name)
    // The limit also holds in a packed collection, which may be unpacked at any time.
    if (key.length > KEY_BYTES_MAX)
      throw new ReplyError('ERR the name of a member and its key are too long together')
    const isNew = this.#setPacked(key, name, value) ?? this.#setPart(key, value)
    if (isNew) this.size++
    if (!isCompact(this.type, { size: this.size, name, value })) this.detail = 1
    return isNew
  }

  /** @returns whether the member is new, or null if it has to be a part. The collection is then unpacked. */
  #setPacked(key: Key, name: string, value: Uint8Array): boolean | null {
    const packed = this.#packed
    if (packed === null) return null
    const member = { name, value, position: positionOf(name) }
    const found = packed.find(name, member.position)
    const bytes = packed.bytesWith(found, member)
    if (bytes > PACKED_BYTES_MAX || (found < 0 && packed.size === PACKED_MEMBERS_MAX)) {
      for (const each of this.members())
        this.#space.moveItem(this.#keyOfMember(each.name), new Uint8Array(each.value))
      this.#packed = null
      return null
    }
    this.#space.spendOnItem(bytes)
    this.#packed = packed.with(found, member)
    this.#space.note(key, value, found >= 0)
    return found < 0
  }

  #setPart(key: Key, value: Uint8Array): boolean {
    const isNew = this.#space.item(key) === null
    this.#space.putItem(key, value)
    return isNew
  }

  /** @returns whether there was such a member. */
  delete(name: string): boolean {
    const [packed, key] = [this.#packed, this.#keyOfMember(name)]
    if (packed === null) {
      if (this.#space.item(key) === null) return false
      this.#deleted++
      this.#space.deleteItem(key)
    } else {
      const found = packed.find(name, positionOf(name))
      this.#space.spendOnItem(found < 0 ? name.length : packed.body.length)
      if (found < 0) return false
      this.#packed = packed.without(found)
      this.#space.note(key, null, true)
    }
    this.size--
    return true
  }

  /** Shows watchers each member of a packed collection that has just been copied to this key. */
  noteAll(): void {
    for (const { name, value } of this.members()) this.#space.note(this.#keyOfMember(name), value, false)
  }

  /**
   * Yields the members from the given position on.
   *
   * @param wanted - how many members the caller expects to take. Default: all.
   */
  *members(position = 0, wanted = this.size): Generator<Member, void> {
    const packed = this.#packed
    if (packed !== null) {
      for (let i = packed.firstFrom(position); i < packed.size; i++) {
        const member = packed.at(i)
        this.#space.spendOnItem(member.name.length)
        yield member
      }
      return
    }
    const nameAt = this.#prefix.length + 1 + POSITION_BYTES
    for (const page of this.#pages(position, wanted))
      for (const { key, value } of page) {
        const name = key.slice(nameAt)
        yield { name, value, position: positionOf(name) }
      }
  }

  /**
   * Writes all members into a reply, without its header. @returns the steps that are left to do, between
   * which a long read can pause.
   */
  list(listed: Listed, reply: ReplyWriter): IterableIterator<void> {
    const packed = this.#packed
    if (packed === null) return this.#listParts(listed, reply)
    const { body, size } = packed
    this.#space.spendOnEachByte(body.length)
    if (listed === 'both' || this.type === 'set') reply.rawOf(body, packed.startOf(0), body.length)
    else
      for (let i = 0; i < size; i++)
        if (listed === 'names') reply.rawOf(body, packed.startOf(i), packed.nameEndOf(i))
        else reply.rawOf(body, packed.nameEndOf(i), packed.startOf(i + 1))
    return NO_STEPS
  }

  *#listParts(listed: Listed, reply: ReplyWriter): Generator<void, void> {
    const nameAt = this.#prefix.length + 1 + POSITION_BYTES
    for (const page of this.#pages(0, this.size)) {
      for (const { key, value } of page) {
        if (listed !== 'values') reply.text(key.slice(nameAt))
        if (listed !== 'names') reply.bulk(value)
      }
      yield
    }
  }

  #pages(position: number, wanted: number): Iterable<readonly StoredItem[]> {
    return memberPages(this.#space, this.#keyOf(this.#member, ''), { position, wanted, most: this.size })
  }

  /**
   * Picks random members, which are distinct unless `repeats` is set.
   *
   * @param random - returns a number in [0, 1).
   */
  draw(count: number, random: () => number, repeats = false): readonly Member[] {
    const packed = this.#packed
    if (packed !== null) {
      const indexes = Array.from({ length: packed.size }, (_, index) => index)
      return drawFrom(indexes, count, random, repeats).map((index) => packed.at(index))
    }
    const runs = Math.min(count, RUNS_MAX)
    if (this.size <= Math.max(SHUFFLED_MAX, runs * NEIGHBOURS, count * WHOLE_SHARE))
      return drawFrom([...this.members()], count, random, repeats)
    const drawn: Member[] = []
    const names = new Set<string>()
    while (drawn.length < count)
      for (const member of this.#drawRun(Math.min(Math.ceil(count / runs), count - drawn.length), random)) {
        if (repeats || !names.has(member.name)) drawn.push(member)
        names.add(member.name)
      }
    return count === runs ? drawn : drawFrom(drawn, count, random, false)
  }

  /**
   * Picks `length` adjacent members at a random position in the hash order. It first skips a random number of
   * members. Otherwise it would favour those whose hash follows a large gap.
   */
  #drawRun(length: number, random: () => number): Member[] {
    const skipped = Math.floor(random() * NEIGHBOURS)
    const read: Member[] = []
    for (let position = Math.floor(random() * 2 ** 32); ; position = 0)
      for (const member of this.members(position, skipped + length - read.length))
        if (read.push(member) === skipped + length) return read.slice(skipped)
  }

  part(kind: string, id: string): Uint8Array | null {
    return this.#space.item(this.#keyOf(kind, id))?.value ?? null
  }

  /** @throws {ReplyError} the id is too long. */
  putPart(kind: string, id: string, value: Uint8Array): void {
    const key = this.#keyOf(kind, id)
    if (key.length > KEY_BYTES_MAX)
      throw new ReplyError('ERR the name of a member and its key are too long together')
    this.#space.putItem(key, value)
  }

  deletePart(kind: string, id: string): void {
    this.#deleted++
    this.#space.deleteItem(this.#keyOf(kind, id))
  }

  /**
   * Yields the collection's stored items (parts) of one kind, such as its members or its score index. They
   * are ordered by id, starting at the first id that is not less than `from`.
   */
  *parts(kind: string, from: string): Generator<KeptPart, void> {
    const prefix = this.#keyOf(kind, '')
    const first = this.part(kind, from)
    if (first !== null) yield { id: from, value: first }
    let last: Key | null = this.#keyOf(kind, from)
    for (let limit = FIRST_PAGE; last !== null; limit = PAGE) {
      const page = this.#space.itemsFrom(prefix, last, limit)
      for (const { key, value } of page) yield { id: key.slice(prefix.length), value }
      last = page.at(-1)?.key ?? null
    }
  }

  /**
   * Removes the given members, which must exist and be distinct, and calls `close`. If this empties a large
   * collection, only its header (the root) is deleted now, and the members are deleted later.
   */
  removeAll(names: readonly string[], remove = (name: string) => this.delete(name)): void {
    if (names.length === 0) return
    if (names.length === this.size && this.size > DELETED_MAX) return this.#space.delete(this.key)
    for (const name of names) remove(name)
    this.close()
  }

  /**
   * Writes the collection's root: the item at its own key, which holds its size. Call this after any change
   * of a member. A collection without members is deleted instead.
   */
  close(): void {
    if (this.size === 0) {
      this.#space.delete(this.key)
      if (this.#deleted > DELETED_MAX) this.#space.forgetParts(this.#prefix)
      return
    }
    const { type, born } = this.#root
    const body = this.#packed?.body
    const counts = [this.size, this.detail]
    this.#space.putRoot(this.key, { type, born, counts, body, isPacked: body !== undefined })
  }

  /** The prefix of the keys of all parts. A read of a packed collection does not need it. */
  get #prefix(): Key {
    this.#knownPrefix ??= partsOf(this.key, this.#root.born)
    return this.#knownPrefix
  }

  #keyOfMember(name: string): Key {
    return this.#keyOf(this.#member, idOf(name))
  }

  #keyOf(kind: string, id: string): Key {
    return asKey(this.#prefix + kind + id)
  }
}

/**
 * Opens the collection at a key, or returns null if the key is absent. @throws {ReplyError} the key holds
 * another type.
 */
export function collectionAt(space: Space, key: Key, ...types: readonly CollectionType[]): Collection | null {
  const found = space.item(key)
  if (found === null) return null
  const root = rootOf(found.value)
  if (root === null || !types.includes(root.type)) throw new ReplyError(WRONG_TYPE)
  return new Collection(space, key, root)
}

/** Opens the collection at a key, or creates one. @throws {ReplyError} the key holds another type. */
export const openCollection = (space: Space, key: Key, type: CollectionType): Collection =>
  collectionAt(space, key, type) ??
  new Collection(space, key, {
    type,
    born: space.seq,
    counts: [0, 0],
    body: type === 'hash' || type === 'set' ? NO_VALUE : undefined,
  })

/**
 * Yields the parts of members from a position on, page by page. The first page has `wanted` parts, and later
 * ones grow.
 *
 * @param prefix - what the keys of these parts have before the position.
 * @param options.most - there are no more parts than this.
 */
export function* memberPages(
  space: Space,
  prefix: Key,
  { position, wanted, most }: { readonly position: number; readonly wanted: number; readonly most: number },
): Generator<readonly StoredItem[], void> {
  let after = position === 0 ? null : asKey(prefix + positionText(position))
  // A scan begins after a key, and the member with the empty name may have exactly that key.
  if (after !== null && position === positionOf('')) {
    const first = space.item(after)
    if (first !== null) yield [{ key: after, ...first }]
  }
  for (let [left, limit] = [most, wanted]; left > 0; limit *= 4) {
    const page = space.itemsFrom(prefix, after, Math.min(limit, left, PAGE))
    after = page.at(-1)?.key ?? null
    if (after === null) return
    left -= page.length
    yield page
  }
}

/** Picks random items, which are distinct unless `repeats` is set. It may change `all`. */
function drawFrom<Item>(all: Item[], count: number, random: () => number, repeats: boolean): Item[] {
  const drawn: Item[] = []
  while (drawn.length < count && all.length > 0) {
    const at = Math.floor(random() * all.length)
    drawn.push(all[at] as Item)
    if (repeats) continue
    all[at] = all.at(-1) as Item
    all.pop()
  }
  return drawn
}

/** Returns the end of the key of a member's part: its position and its name. */
export const idOf = (name: string): string => positionText(positionOf(name)) + name

const positionText = (position: number): string =>
  String.fromCharCode(position >>> 24, (position >>> 16) & 0xff, (position >>> 8) & 0xff, position & 0xff)

/**
 * Returns a non-zero 32-bit hash. It is FNV-1a with an extra mixing step, because FNV-1a alone gives close
 * values for similar names.
 */
export function positionOf(name: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 0x01000193)
  return mixed(hash) || 1
}
