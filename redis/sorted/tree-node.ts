/**
 * One node of the tree that orders a sorted set (counted-tree.ts). A node is searched and changed as bytes,
 * so it is never decoded or encoded as a whole. Its first byte is its height, which is 0 for a leaf. Its
 * entries follow in order:
 *
 *     in a leaf         score (8 bytes), length of the name (2), name
 *     in an inner node  the same, then the id of a child (6) and the number of members below that child (4)
 */
import { textOf } from '../numbers.ts'

/** A member of a sorted set. Members are ordered by score and, where scores are equal, by name. */
export interface Scored {
  readonly name: string
  readonly score: number
}

/**
 * An entry of an inner node. Its score and name are a *separator*: all members of earlier children are less
 * than it, and no member of this child is. The separator of a node's first entry has no meaning.
 */
export interface Branch extends Scored {
  readonly child: number
  readonly size: number
}

const SCORE_BYTES = 8
const NAME_AT = SCORE_BYTES + 2
const ID_BYTES = 6
const SIZE_BYTES = 4

export class TreeNode {
  readonly height: number
  #bytes: Uint8Array
  #view: DataView
  /** The offset of each entry, and then the length of the node. */
  #starts: number[]
  /** True while the bytes belong to the store. They are copied before the first change. */
  #isShared = true
  /** The number of bytes that follow the name in each entry. */
  readonly #tailBytes: number

  constructor(bytes: Uint8Array) {
    this.height = bytes[0] ?? 0
    this.#tailBytes = this.height === 0 ? 0 : ID_BYTES + SIZE_BYTES
    this.#bytes = bytes
    this.#view = viewOf(bytes)
    this.#starts = this.#findStarts()
  }

  static empty(height: number): TreeNode {
    return new TreeNode(Uint8Array.of(height))
  }

  /** The encoded node. After a change it lies in Node's buffer pool, so copy it before you keep it. */
  get bytes(): Uint8Array {
    return this.#bytes
  }

  /** The number of entries. */
  get count(): number {
    return this.#starts.length - 1
  }

  score(index: number): number {
    return this.#view.getFloat64(this.#start(index))
  }

  /** Returns the offset in `bytes` at which the name of an entry begins. */
  nameStart(index: number): number {
    return this.#start(index) + NAME_AT
  }

  nameEnd(index: number): number {
    return this.#start(index + 1) - this.#tailBytes
  }

  /** Returns a member of a leaf, or a separator of an inner node. */
  scored(index: number): Scored {
    const name = textOf(this.#bytes.subarray(this.nameStart(index), this.nameEnd(index)))
    return { name, score: this.score(index) }
  }

  /** Returns the entries from index `from` up to `to`. This is faster than `scored` for each. */
  slice(from = 0, to = this.count): Scored[] {
    const text = textOf(this.#bytes)
    const found: Scored[] = []
    for (let i = from; i < to; i++)
      found.push({ name: text.slice(this.nameStart(i), this.nameEnd(i)), score: this.score(i) })
    return found
  }

  /** Returns the id of a child of an inner node. */
  child(index: number): number {
    return idAt(this.#view, this.nameEnd(index))
  }

  /** Returns the number of members below a child of an inner node. */
  size(index: number): number {
    return this.#view.getUint32(this.#start(index + 1) - SIZE_BYTES)
  }

  /** Returns the number of members in or below the first `count` entries, by default all. */
  sizeOfFirst(count = this.count): number {
    if (this.height === 0) return count
    let size = 0
    for (let i = 0; i < count; i++) size += this.size(i)
    return size
  }

  /**
   * Finds where a member belongs. In a leaf, that is the first entry that is not less than the member. In an
   * inner node, it is the last entry whose separator is not greater.
   *
   * @param name - null is greater than every name.
   */
  search(score: number, name: string | null): number {
    const isLeaf = this.height === 0
    let low = isLeaf ? 0 : 1
    for (let high = this.count; low < high; ) {
      const middle = (low + high) >>> 1
      const order = this.compare(middle, score, name)
      if (order < 0 || (order === 0 && !isLeaf)) low = middle + 1
      else high = middle
    }
    return isLeaf ? low : low - 1
  }

  /** Returns a negative number if an entry is less than the given member, and 0 if they are equal. */
  compare(index: number, score: number, name: string | null): number {
    const own = this.score(index)
    if (own !== score) return own < score ? -1 : 1
    return name === null ? -1 : this.#compareName(index, name)
  }

  /** Returns the index of the entry with this name, or -1. It looks at every entry. */
  indexOf(name: string): number {
    for (let i = 0; i < this.count; i++)
      if (this.nameEnd(i) - this.nameStart(i) === name.length && this.#compareName(i, name) === 0) return i
    return -1
  }

  #compareName(index: number, name: string): number {
    const bytes = this.#bytes
    const start = this.nameStart(index)
    const length = this.nameEnd(index) - start
    for (let i = 0, common = Math.min(length, name.length); i < common; i++) {
      const order = (bytes[start + i] as number) - name.charCodeAt(i)
      if (order !== 0) return order
    }
    return length - name.length
  }

  /** Sets the number of members below a child of an inner node. */
  resize(index: number, size: number): void {
    if (this.#isShared) this.#adopt(Buffer.from(this.#bytes))
    this.#view.setUint32(this.#start(index + 1) - SIZE_BYTES, size)
  }

  /** Replaces the entries from index `from` up to `to`. An inner node takes branches. */
  splice(from: number, to: number, entries: readonly (Scored | Branch)[] = []): void {
    const old = this.#bytes
    const start = this.#start(from)
    const end = this.#start(to)
    let added = 0
    for (const { name } of entries) added += NAME_AT + name.length + this.#tailBytes
    const bytes = Buffer.allocUnsafe(Math.max(old.length, old.length + added - (end - start)))
    bytes.set(old)
    bytes.copyWithin(start + added, end, old.length)
    let at = start
    for (const entry of entries) at = writeEntry(bytes, at, entry)
    this.#adopt(added >= end - start ? bytes : bytes.subarray(0, at + old.length - end))
  }

  /** Appends all entries of a node of the same height. */
  append(other: TreeNode): void {
    this.#adopt(Buffer.concat([this.#bytes, other.#bytes.subarray(1)]))
  }

  /** Moves the entries from `index` on to a new node, and returns that node. */
  splitOff(index: number): TreeNode {
    const at = this.#start(index)
    const rest = new TreeNode(Buffer.concat([Uint8Array.of(this.height), this.#bytes.subarray(at)]))
    this.#adopt(Buffer.from(this.#bytes.subarray(0, at)))
    return rest
  }

  #start(index: number): number {
    return this.#starts[index] as number
  }

  #adopt(bytes: Uint8Array): void {
    this.#bytes = bytes
    this.#view = viewOf(bytes)
    this.#starts = this.#findStarts()
    this.#isShared = false
  }

  #findStarts(): number[] {
    const view = this.#view
    const { length } = this.#bytes
    const fixedBytes = NAME_AT + this.#tailBytes
    const starts = [1]
    for (let at = 1; at < length; ) {
      at += fixedBytes + view.getUint16(at + SCORE_BYTES)
      starts.push(at)
    }
    return starts
  }
}

const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length)

/** @returns the offset behind the entry. */
function writeEntry(bytes: Buffer, start: number, entry: Scored | Branch): number {
  const { name, score } = entry
  let at = bytes.writeUInt16BE(name.length, bytes.writeDoubleBE(score, start))
  for (let i = 0; i < name.length; i++) bytes[at++] = name.charCodeAt(i)
  return 'child' in entry ? bytes.writeUInt32BE(entry.size, bytes.writeUIntBE(entry.child, at, ID_BYTES)) : at
}

/** Encodes a list of ids of nodes. */
export function bytesOfIds(ids: readonly number[]): Uint8Array {
  const bytes = Buffer.alloc(ids.length * ID_BYTES)
  for (const [i, id] of ids.entries()) bytes.writeUIntBE(id, i * ID_BYTES, ID_BYTES)
  return bytes
}

export function idsIn(bytes: Uint8Array): number[] {
  const view = viewOf(bytes)
  return Array.from({ length: bytes.length / ID_BYTES }, (_, i) => idAt(view, i * ID_BYTES))
}

const idAt = (view: DataView, at: number): number => view.getUint16(at) * 2 ** 32 + view.getUint32(at + 2)
