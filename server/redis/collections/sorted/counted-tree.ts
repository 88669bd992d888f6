/**
 * The order of a sorted set: a B+ tree whose inner nodes count the members below each child. So it finds the
 * rank of a member, and the member at a rank, by reading one node of each level. It also removes a range of
 * any size by changing only the nodes on the paths to the two ends of that range.
 *
 * All leaves have the same depth. Each leaf except the top node has a member, and each inner node has at
 * least two children. The id of a node is never used again.
 *
 * An object of this class serves one program. It reads each node once, and `flush` writes each
 * changed node once.
 */

import type { ScoredMember } from '../../../../protocol/sorted-set-layout.ts'
import { type InnerNodeEntry, TreeNode } from './tree-node.ts'

/** Keeps the nodes, except the top node, which the owner of the tree keeps. */
export interface TreeNodeStore {
  read(id: number): Uint8Array
  /** Stores a node, or deletes it if `bytes` is null. */
  write(id: number, bytes: Uint8Array | null): void
}

/**
 * The sizes above which nodes are split. A node below a quarter of its limit is merged with a neighbour. Long
 * names can make a node exceed its limit: a leaf is split only if it has at least two members, and an inner
 * node only if it has at least four children.
 */
export interface TreeNodeSizeLimits {
  readonly leafBytesMax: number
  readonly innerBytesMax: number
  /** The limits of a leaf that is the whole tree. */
  readonly onlyLeaf: { readonly bytesMax: number; readonly membersMax: number }
}

/** Describes what `removeRanks` has taken out of the tree. */
export interface RankRangeRemovalResult {
  /** The members that were taken from leaves that stay. */
  readonly members: ScoredMember[]
  /** The ids of the subtrees with all other members. They stay in the store until they are dismantled. */
  readonly subtrees: number[]
}

/** The placeholder for the separator of an inner node's first entry, which is never compared. */
const NO_SEPARATOR: ScoredMember = { name: '', score: 0 }

export class CountedTree {
  top: TreeNode
  /** The greatest id that a node has ever had. It is 0 until the first split. */
  lastId: number
  readonly #store: TreeNodeStore
  readonly #limits: TreeNodeSizeLimits
  /** The nodes that have been read or made. */
  readonly #nodes = new Map<number, TreeNode>()
  /** The ids of the changed nodes. Those that `#nodes` lacks have been deleted. */
  #changed: Set<number> | null = null

  constructor(store: TreeNodeStore, limits: TreeNodeSizeLimits, top: TreeNode, lastId: number) {
    this.#store = store
    this.#limits = limits
    this.top = top
    this.lastId = lastId
  }

  /** Counts the members that are less than the given one. A name of null is greater than every name. */
  countBelow(score: number, name: string | null): number {
    let count = 0
    for (let node = this.top; ;) {
      const index = node.search(score, name)
      count += node.sizeOfFirst(index)
      if (node.height === 0) return count
      node = this.#node(node.child(index))
    }
  }

  has({ score, name }: ScoredMember): boolean {
    let node = this.top
    while (node.height > 0) node = this.#node(node.child(node.search(score, name)))
    const index = node.search(score, name)
    return index < node.count && node.compare(index, score, name) === 0
  }

  /** Finds the member that has `rank` members before it. It must exist. */
  seek(rank: number): { readonly leaf: TreeNode; readonly index: number } {
    let node = this.top
    let remaining = rank
    while (node.height > 0) {
      let index = 0
      while (remaining >= node.size(index)) remaining -= node.size(index++)
      node = this.#node(node.child(index))
    }
    return { leaf: node, index: remaining }
  }

  /** Fills an empty tree. The members must be in order. */
  fill(members: readonly ScoredMember[]): void {
    this.top.splice(0, 0, members)
    this.#rebalanceTop()
  }

  /** Adds a member, which must be absent. */
  insert(member: ScoredMember): void {
    this.#insertOrRemove(this.top, member, 1)
    this.#rebalanceTop()
  }

  /** Removes a member, which must be present. */
  remove(member: ScoredMember): void {
    this.#insertOrRemove(this.top, member, -1)
    this.#rebalanceTop()
  }

  #insertOrRemove(node: TreeNode, member: ScoredMember, sizeChange: 1 | -1): void {
    const index = node.search(member.score, member.name)
    if (node.height === 0)
      return sizeChange > 0 ? node.splice(index, index, [member]) : node.splice(index, index + 1)
    this.#insertOrRemove(this.#edit(node.child(index)), member, sizeChange)
    node.resize(index, node.size(index) + sizeChange)
    this.#rebalanceChild(node, index)
  }

  /** Removes the members from rank `from` up to `to`. They must exist. */
  removeRanks(from: number, to: number): RankRangeRemovalResult {
    const removed: RankRangeRemovalResult = { members: [], subtrees: [] }
    if (from < to) this.#cut(this.top, from, to, removed)
    if (this.top.count === 0) this.top = TreeNode.empty(0)
    this.#rebalanceTop()
    return removed
  }

  /** Removes a range of ranks, which count from the node's first member, and may reach beyond the node. */
  #cut(node: TreeNode, from: number, to: number, removed: RankRangeRemovalResult): void {
    if (node.height === 0) {
      const first = Math.max(0, from)
      const end = Math.min(node.count, to)
      removed.members.push(...node.slice(first, end))
      return node.splice(first, end)
    }
    // The children from `first` up to `end` lie wholly in the range. One on each side may lie partly in it.
    let first = 0
    let end = 0
    for (let index = 0, start = 0; index < node.count && start < to; index++) {
      const size = node.size(index)
      if (start < from) first = end = index + 1
      if (start >= from && start + size <= to) {
        removed.subtrees.push(node.child(index))
        end = index + 1
      } else if (start + size > from) {
        const child = this.#edit(node.child(index))
        this.#cut(child, from - start, to - start, removed)
        node.resize(index, child.sizeOfFirst())
      }
      start += size
    }
    node.splice(first, end)
    if (first < node.count) this.#rebalanceChild(node, first)
    if (first > 0) this.#rebalanceChild(node, Math.min(first, node.count) - 1)
  }

  /** Deletes one node, and returns it. The caller must keep its children elsewhere, or dismantle them too. */
  dismantle(id: number): TreeNode {
    const node = this.#edit(id)
    this.#nodes.delete(id)
    return node
  }

  /** Writes all changed nodes to the store. */
  flush(): void {
    for (const id of this.#changed ?? []) {
      const node = this.#nodes.get(id)
      this.#store.write(id, node === undefined ? null : node.toBytes())
    }
    this.#changed = null
  }

  /** Lets the tree shrink while the top node has only one child, and grow while the top node is too large. */
  #rebalanceTop(): void {
    while (this.top.height > 0 && this.top.count === 1) this.top = this.dismantle(this.top.child(0))
    const { bytesMax, membersMax } = this.#limits.onlyLeaf
    if (this.top.height === 0 && this.top.count <= membersMax && this.top.byteLength <= bytesMax) return
    while (this.#isTooLarge(this.top)) {
      const old = this.top
      this.top = TreeNode.empty(old.height + 1)
      this.top.splice(0, 0, this.#split(old, this.#add(old), NO_SEPARATOR))
    }
  }

  /**
   * Merges a child that is too small with its neighbours, and splits a child that is too large. An only child
   * may stay too small. Its parent is then too small as well, and `#merge` rebalances both.
   */
  #rebalanceChild(parent: TreeNode, at: number): void {
    let index = at
    let child = this.#node(parent.child(index))
    while (parent.count > 1 && this.#isTooSmall(child)) {
      index = Math.max(0, index - 1)
      child = this.#merge(parent, index)
    }
    if (!this.#isTooLarge(child)) return
    const id = parent.child(index)
    parent.splice(index, index + 1, this.#split(this.#edit(id), id, parent.scored(index)))
  }

  /** Moves all entries of the next child into the child at `index`, and returns that child. */
  #merge(parent: TreeNode, index: number): TreeNode {
    const left = this.#edit(parent.child(index))
    const right = this.dismantle(parent.child(index + 1))
    const firstMovedIndex = left.count
    // The first separator of `right` had no meaning. In the merged node it needs the one from the parent.
    if (right.height > 0)
      right.splice(0, 1, [innerEntry(parent.scored(index + 1), right.child(0), right.size(0))])
    left.append(right)
    parent.resize(index, parent.size(index) + parent.size(index + 1))
    parent.splice(index + 1, index + 2)
    // An only child may have stayed too small. It now has a neighbour to merge with.
    if (left.height > 0 && right.count === 1) this.#rebalanceChild(left, firstMovedIndex)
    if (left.height > 0 && firstMovedIndex === 1) this.#rebalanceChild(left, 0)
    return left
  }

  /**
   * Halves a node until no piece is too large.
   * @returns the entries for its parent.
   */
  #split(node: TreeNode, id: number, separator: ScoredMember): InnerNodeEntry[] {
    if (!this.#isTooLarge(node)) return [innerEntry(separator, id, node.sizeOfFirst())]
    const right = node.splitOff(node.count >>> 1)
    let between = right.scored(0)
    if (node.height === 0) between = shortestBetween(node.scored(node.count - 1), between)
    else right.splice(0, 1, [innerEntry(NO_SEPARATOR, right.child(0), right.size(0))])
    return [...this.#split(node, id, separator), ...this.#split(right, this.#add(right), between)]
  }

  #isTooLarge(node: TreeNode): boolean {
    return node.byteLength > this.#bytesMax(node) && node.count >= 2 * countMin(node)
  }

  #isTooSmall(node: TreeNode): boolean {
    return node.byteLength < this.#bytesMax(node) / 4 || node.count < countMin(node)
  }

  #bytesMax({ height }: TreeNode): number {
    return height === 0 ? this.#limits.leafBytesMax : this.#limits.innerBytesMax
  }

  #node(id: number): TreeNode {
    let node = this.#nodes.get(id)
    if (node === undefined) {
      node = new TreeNode(this.#store.read(id))
      this.#nodes.set(id, node)
    }
    return node
  }

  /** Returns a node that the caller is about to change. */
  #edit(id: number): TreeNode {
    this.#changed ??= new Set()
    this.#changed.add(id)
    return this.#node(id)
  }

  /** @returns the id of the new node. */
  #add(node: TreeNode): number {
    this.#nodes.set(++this.lastId, node)
    this.#edit(this.lastId)
    return this.lastId
  }
}

const countMin = ({ height }: TreeNode): number => (height === 0 ? 1 : 2)

const innerEntry = ({ name, score }: ScoredMember, child: number, size: number): InnerNodeEntry => ({
  name,
  score,
  child,
  size,
})

/**
 * Returns the shortest separator that is greater than `left` and not greater than `right`. So long names
 * seldom reach the inner nodes.
 */
function shortestBetween(left: ScoredMember, { name, score }: ScoredMember): ScoredMember {
  if (left.score !== score) return { name: '', score }
  let common = 0
  while (common < left.name.length && left.name[common] === name[common]) common++
  return { name: name.slice(0, common + 1), score }
}
