/**
 * One node of the tree that orders a sorted set (counted-tree.ts). A node is searched and changed as bytes,
 * so it is never decoded or encoded as a whole. protocol/sorted-set-layout.ts describes these bytes.
 */
import {
  encodeTreeNodeId,
  MEMBER_NAME_OFFSET,
  SCORE_BYTES,
  type ScoredMember,
  SUBTREE_SIZE_BYTES,
  TREE_NODE_ID_BYTES,
} from '../../../../protocol/sorted-set-layout.ts'
import { decodeLatin1, encodeLatin1 } from '../../resp/latin1.ts'

/**
 * An entry of an inner node. Its score and name are a *separator*: all members of earlier children are less
 * than it, and no member of this child is. The separator of a node's first entry has no meaning.
 */
export interface InnerNodeEntry extends ScoredMember {
  /** The id of the child node. */
  readonly child: number
  /** The number of members below the child. */
  readonly size: number
}

/** A node begins with its height, which is 0 for a leaf. */
const HEIGHT_BYTES = 1
/** A node that grows gets this much spare room, so that it is not copied for each new entry. */
const SPARE_BYTES = 64

/** Converts scores. A `DataView` for each node would cost more than the search in it. */
const scratch = new DataView(new ArrayBuffer(SCORE_BYTES))

export class TreeNode {
  readonly height: number
  /** The encoded node. After a change it may be followed by spare room. */
  #bytes: Uint8Array
  /** The offset of each entry, and then the length of the node. */
  readonly #starts = [HEIGHT_BYTES]
  /** True while the bytes belong to the store. They are copied before the first change. */
  #isShared = true
  /** The number of bytes that follow the name in each entry. */
  readonly #suffixBytes: number

  constructor(bytes: Uint8Array) {
    this.height = bytes[0] ?? 0
    this.#suffixBytes = this.height === 0 ? 0 : TREE_NODE_ID_BYTES + SUBTREE_SIZE_BYTES
    this.#bytes = bytes
    this.#findStarts(0, bytes.length)
  }

  static empty(height: number): TreeNode {
    return new TreeNode(Uint8Array.of(height))
  }

  /** The memory to which `nameStart` and `nameEnd` refer. */
  get memory(): Uint8Array {
    return this.#bytes
  }

  get byteLength(): number {
    return this.#start(this.count)
  }

  /** Returns the encoded node. Later changes of the node do not affect the result. */
  toBytes(): Uint8Array {
    this.#isShared = true
    return this.#bytes.subarray(0, this.byteLength)
  }

  /** The number of entries. */
  get count(): number {
    return this.#starts.length - 1
  }

  score(index: number): number {
    const bytes = this.#bytes
    const at = this.#start(index)
    scratch.setInt32(0, int32At(bytes, at))
    scratch.setInt32(4, int32At(bytes, at + 4))
    return scratch.getFloat64(0)
  }

  /** Returns the offset in `memory` at which the name of an entry begins. */
  nameStart(index: number): number {
    return this.#start(index) + MEMBER_NAME_OFFSET
  }

  nameEnd(index: number): number {
    return this.#start(index + 1) - this.#suffixBytes
  }

  /** Returns a member of a leaf, or a separator of an inner node. */
  scored(index: number): ScoredMember {
    const name = decodeLatin1(this.#bytes.subarray(this.nameStart(index), this.nameEnd(index)))
    return { name, score: this.score(index) }
  }

  /** Returns the entries from index `from` up to `to`. This is faster than a call of `scored` for each. */
  slice(from = 0, to = this.count): ScoredMember[] {
    const text = decodeLatin1(this.#bytes)
    const found: ScoredMember[] = []
    for (let i = from; i < to; i++)
      found.push({ name: text.slice(this.nameStart(i), this.nameEnd(i)), score: this.score(i) })
    return found
  }

  /** Returns the id of a child of an inner node. */
  child(index: number): number {
    return idAt(this.#bytes, this.nameEnd(index))
  }

  /** Returns the number of members below a child of an inner node. */
  size(index: number): number {
    return int32At(this.#bytes, this.#start(index + 1) - SUBTREE_SIZE_BYTES) >>> 0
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
    for (let high = this.count; low < high;) {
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
    this.#reserve(this.byteLength)
    writeNumber(this.#bytes, this.#start(index + 1) - SUBTREE_SIZE_BYTES, size, SUBTREE_SIZE_BYTES)
  }

  /** Replaces the entries from index `from` up to `to`. An inner node takes entries with a child and a size. */
  splice(from: number, to: number, entries: readonly (ScoredMember | InnerNodeEntry)[] = []): void {
    const { byteLength } = this
    const end = this.#start(to)
    let at = this.#start(from)
    let newEnd = at
    for (const { name } of entries) newEnd += MEMBER_NAME_OFFSET + name.length + this.#suffixBytes
    const length = byteLength + newEnd - end
    this.#reserve(Math.max(byteLength, length))
    this.#bytes.copyWithin(newEnd, end, byteLength)
    for (const entry of entries) at = writeEntry(this.#bytes, at, entry)
    this.#findStarts(from, length)
  }

  /** Appends all entries of a node of the same height. */
  append(other: TreeNode): void {
    const added = other.#bytes.subarray(HEIGHT_BYTES, other.byteLength)
    const { byteLength } = this
    this.#reserve(byteLength + added.length)
    this.#bytes.set(added, byteLength)
    this.#findStarts(this.count, byteLength + added.length)
  }

  /** Moves the entries from `index` on to a new node, and returns that node. */
  splitOff(index: number): TreeNode {
    const at = this.#start(index)
    // The byte before the first moved entry becomes the height.
    const rest = new Uint8Array(this.#bytes.subarray(at - HEIGHT_BYTES, this.byteLength))
    rest[0] = this.height
    this.#bytes = new Uint8Array(this.#bytes.subarray(0, at))
    this.#findStarts(index, at)
    return new TreeNode(rest)
  }

  #start(index: number): number {
    return this.#starts[index] as number
  }

  /** Makes sure that the node has at least `length` bytes of memory of its own. */
  #reserve(length: number): void {
    const old = this.#bytes
    if (!this.#isShared && length <= old.length) return
    this.#bytes = new Uint8Array(length <= old.length ? old.length : length + SPARE_BYTES)
    this.#bytes.set(old)
    this.#isShared = false
  }

  /** Finds the offsets of the entries after index `from`, in a node of `length` bytes. */
  #findStarts(from: number, length: number): void {
    const bytes = this.#bytes
    const starts = this.#starts
    const fixedBytes = MEMBER_NAME_OFFSET + this.#suffixBytes
    let index = from
    let at = this.#start(from)
    while (at < length) {
      at += fixedBytes + uint16At(bytes, at + SCORE_BYTES)
      index++
      starts[index] = at
    }
    if (starts.length > index + 1) starts.length = index + 1
  }
}

/** @returns the offset after the entry. */
function writeEntry(bytes: Uint8Array, start: number, entry: ScoredMember | InnerNodeEntry): number {
  const { name, score } = entry
  scratch.setFloat64(0, score)
  for (let i = 0; i < SCORE_BYTES; i++) bytes[start + i] = scratch.getUint8(i)
  let at = writeNumber(bytes, start + SCORE_BYTES, name.length, MEMBER_NAME_OFFSET - SCORE_BYTES)
  for (let i = 0; i < name.length; i++) bytes[at++] = name.charCodeAt(i)
  if (!('child' in entry)) return at
  at = writeNumber(bytes, at, entry.child, TREE_NODE_ID_BYTES)
  return writeNumber(bytes, at, entry.size, SUBTREE_SIZE_BYTES)
}

/**
 * Writes an integer of `length` bytes, the highest byte first.
 * @returns the offset after the integer.
 */
function writeNumber(bytes: Uint8Array, at: number, number: number, length: number): number {
  for (let i = length - 1, rest = number; i >= 0; i--, rest = Math.floor(rest / 0x100))
    bytes[at + i] = rest & 0xff
  return at + length
}

const uint16At = (bytes: Uint8Array, at: number): number =>
  ((bytes[at] as number) << 8) | (bytes[at + 1] as number)
const int32At = (bytes: Uint8Array, at: number): number =>
  (uint16At(bytes, at) << 16) | uint16At(bytes, at + 2)
/** Reads the id of a node, which has six bytes. */
const idAt = (bytes: Uint8Array, at: number): number =>
  uint16At(bytes, at) * 2 ** 32 + (int32At(bytes, at + 2) >>> 0)

/** Encodes a list of ids. */
export const encodeTreeNodeIds = (ids: readonly number[]): Uint8Array =>
  encodeLatin1(ids.map(encodeTreeNodeId).join(''))

export const decodeTreeNodeIds = (bytes: Uint8Array): number[] =>
  Array.from({ length: bytes.length / TREE_NODE_ID_BYTES }, (_, i) => idAt(bytes, i * TREE_NODE_ID_BYTES))
