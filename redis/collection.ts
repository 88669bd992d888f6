import {
  type CollectionType,
  MEMBERS,
  numberText,
  POSITION_BYTES,
  partsOf,
  type Root,
  rootOf,
} from '../protocol/collections.ts'
import { asKey, type Key } from '../protocol/ids.ts'
import { KEY_BYTES_MAX } from '../protocol/limits.ts'
import { isCompact } from './encodings.ts'
import { mixed } from './numbers.ts'
import { ReplyError, WRONG_TYPE } from './reply-error.ts'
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

export interface CollectionMember {
  readonly name: string
  readonly value: Uint8Array
  /** The position of the member in the collection's order: a hash of its name, from 1 to 2^32 - 1. */
  readonly position: number
}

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
  readonly #prefix: Key
  readonly #member: string
  #deleted = 0

  constructor(space: Space, key: Key, root: Root) {
    this.#space = space
    this.key = key
    this.type = root.type
    this.#root = root
    this.#prefix = partsOf(key, root.born)
    this.#member = MEMBERS[this.type]
    const [size = 0, detail = 0] = root.counts
    this.size = size
    this.detail = detail
  }

  get(name: string): Uint8Array | null {
    return this.part(this.#member, idOf(name))
  }

  /** @returns whether the member is new. @throws {ReplyError} its name is too long. */
  set(name: string, value: Uint8Array): boolean {
    const id = idOf(name)
    const isNew = this.part(this.#member, id) === null
    if (isNew) this.size++
    this.putPart(this.#member, id, value)
    if (!isCompact(this.type, { size: this.size, name, value })) this.detail = 1
    return isNew
  }

  /** @returns whether there was such a member. */
  delete(name: string): boolean {
    const id = idOf(name)
    if (this.part(this.#member, id) === null) return false
    this.size--
    this.deletePart(this.#member, id)
    return true
  }

  /** Yields the members from the given position on. */
  *members(position = 0): Generator<CollectionMember, void> {
    for (const { id, value } of this.parts(this.#member, positionText(position))) {
      const name = id.slice(POSITION_BYTES)
      yield { name, value, position: positionOf(name) }
    }
  }

  /**
   * Picks random members, which are distinct unless `repeats` is set.
   *
   * @param random - returns a number in [0, 1).
   */
  draw(count: number, random: () => number, repeats = false): readonly CollectionMember[] {
    if (this.size > SHUFFLED_MAX && count * NEIGHBOURS < this.size)
      return this.#drawFew(count, random, repeats)
    const all = [...this.members()]
    const below = (most: number) => Math.floor(random() * most)
    if (repeats) return Array.from({ length: count }, () => all[below(all.length)] as CollectionMember)
    const drawn: CollectionMember[] = []
    for (let i = 0; i < count && all.length > 0; i++) {
      const at = below(all.length)
      drawn.push(all[at] as CollectionMember)
      all[at] = all.at(-1) as CollectionMember
      all.pop()
    }
    return drawn
  }

  #drawFew(count: number, random: () => number, repeats: boolean): readonly CollectionMember[] {
    const drawn: CollectionMember[] = []
    const names = new Set<string>()
    while (drawn.length < count) {
      const member = this.#drawOne(random)
      if (!repeats && names.has(member.name)) continue
      names.add(member.name)
      drawn.push(member)
    }
    return drawn
  }

  /**
   * Picks a random member: reads several members after a random position in the hash order, and chooses one
   * of them. Always taking the first would favour members whose hash follows a large gap.
   */
  #drawOne(random: () => number): CollectionMember {
    let skipped = Math.floor(random() * NEIGHBOURS)
    for (let position = Math.floor(random() * 2 ** 32); ; position = 0)
      for (const member of this.members(position)) if (skipped-- <= 0) return member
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
    } else this.#space.putRoot(this.key, { ...this.#root, counts: [this.size, this.detail] })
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
  collectionAt(space, key, type) ?? new Collection(space, key, { type, born: space.seq, counts: [0, 0] })

const positionText = (position: number): string => numberText(position).slice(-POSITION_BYTES)
const idOf = (name: string): string => positionText(positionOf(name)) + name

/**
 * Returns a non-zero 32-bit hash. It is FNV-1a with an extra mixing step, because FNV-1a alone gives close
 * values for similar names.
 */
function positionOf(name: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 0x01000193)
  return mixed(hash) || 1
}
