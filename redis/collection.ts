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

/** A part as commands see it. */
interface KeptPart {
  /** The rest of its key, behind the kind of the part. */
  readonly id: string
  readonly value: Uint8Array
}

export interface CollectionMember {
  readonly name: string
  readonly value: Uint8Array
  /** The place of the member in the order of all members: 1 to 2^32 - 1. */
  readonly position: number
}

/** Parts that are read at a time, first and later. Most walks end soon. */
const FIRST_PAGE = 16
const PAGE = 256

/** The parts of a collection that ends are left to the head if there are more: an entry has its bounds. */
const DELETED_MAX = 1000
/** Collections up to this size are read as a whole when members are drawn. */
const SHUFFLED_MAX = 256
/** Members behind a random place, one of which is drawn. */
const NEIGHBOURS = 16

/** The value of a member that has only a name. */
export const NO_VALUE = new Uint8Array(0)

/**
 * A collection as a program sees and changes it. Its members lie in the order of a hash of their names. So
 * the place of a member is a number, which can be the cursor of a scan, and a random place leads to a random
 * member.
 */
export class Collection {
  readonly key: Key
  readonly type: CollectionType
  /** Number of members. */
  size: number
  /**
   * A number that the type keeps: where a list begins. For all other types, it is 1 once Redis would no
   * longer store such a collection in its compact form, to which it never returns.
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

  /** Yields the members from a place on. */
  *members(position = 0): Generator<CollectionMember, void> {
    for (const { id, value } of this.parts(this.#member, positionText(position))) {
      const name = id.slice(POSITION_BYTES)
      yield { name, value, position: positionOf(name) }
    }
  }

  /**
   * Draws random members, all different unless `repeats`.
   *
   * @param random - returns a number from 0 up to, but without, 1.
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

  /** Draws one of the members that follow a random place: the first of them may have much room before it. */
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

  /** Yields the parts of a kind in the order of their ids, the first of them at `from` or behind it. */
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

  /** Removes different members that it has, and closes it. If a large one ends, only its root is deleted. */
  removeAll(names: readonly string[], remove = (name: string) => this.delete(name)): void {
    if (names.length === 0) return
    if (names.length === this.size && this.size > DELETED_MAX) return this.#space.delete(this.key)
    for (const name of names) remove(name)
    this.close()
  }

  /** Writes the root anew, as every change of a part needs. The collection ends with its last member. */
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

/** Opens the collection of a key; null if there is none. @throws {ReplyError} the key holds another type. */
export function collectionAt(space: Space, key: Key, ...types: readonly CollectionType[]): Collection | null {
  const found = space.item(key)
  if (found === null) return null
  const root = rootOf(found.value)
  if (root === null || !types.includes(root.type)) throw new ReplyError(WRONG_TYPE)
  return new Collection(space, key, root)
}

/** Opens the collection of a key, or begins a new one. @throws {ReplyError} the key holds another type. */
export const openCollection = (space: Space, key: Key, type: CollectionType): Collection =>
  collectionAt(space, key, type) ?? new Collection(space, key, { type, born: space.seq, counts: [0, 0] })

const positionText = (position: number): string => numberText(position).slice(-POSITION_BYTES)
const idOf = (name: string): string => positionText(positionOf(name)) + name

/** A hash of 32 bits, without 0: FNV-1a, mixed once more, because it leaves similar names side by side. */
function positionOf(name: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 0x01000193)
  return mixed(hash) || 1
}
