/**
 * Redis's sorted sets. The members are ordered by a tree (counted-tree.ts). Its top node is the body of the
 * set's root, and its other nodes are parts. Until the top node is first split, the set is packed. From then
 * on, each member also has a *score part*, which finds its score by its name.
 *
 * The tree alone decides which names are members. A large trim takes whole subtrees out of it, and leaves the
 * score parts of their members to be deleted in the background. Until then these parts are *stale*, so each
 * score part that is read has to be checked against the tree.
 */

import type { BackgroundStepBudget } from '../../../../chain/extensions/background/budget.ts'
import {
  type CollectionRoot,
  MEMBER_KEY_TYPE_TAGS,
  MEMBER_NAME_HASH_BYTES,
  PACKED_COLLECTION_BYTES_MAX,
  PACKED_COLLECTION_MEMBERS_MAX,
} from '../../../../protocol/collections.ts'
import type { Key } from '../../../../protocol/ids.ts'
import { KEY_BYTES_MAX } from '../../../../protocol/limits.ts'
import type { PackedCollectionMember } from '../../../../protocol/packed-members.ts'
import {
  type ScoredMember,
  throwMissingTreeNode,
  treeNodeKeySuffix,
} from '../../../../protocol/sorted-set-layout.ts'
import type { ProgramKeyspace } from '../../programs/program-keyspace.ts'
import { decodeLatin1, encodeLatin1 } from '../../resp/latin1.ts'
import { ReplyError } from '../../resp/reply-error.ts'
import { fitsCompactEncoding } from '../encodings.ts'
import type { DrawMode } from '../hash-or-set.ts'
import {
  CollectionPartKeys,
  EMPTY_MEMBER_VALUE,
  ERR_MEMBER_NAME_TOO_LONG,
  findCollectionRoot,
  hashMemberName,
  memberKeySuffix,
  scanCollectionMemberPages,
} from '../parts.ts'
import { hasPendingTrimCleanup, scheduleTrimCleanup } from '../trims.ts'
import { CountedTree, type TreeNodeSizeLimits, type TreeNodeStore } from './counted-tree.ts'
import { decodeTreeNodeIds, encodeTreeNodeIds, TreeNode } from './tree-node.ts'

/** A range of zero-based ranks. `to` is exclusive. */
export interface RankRange {
  readonly from: number
  readonly to: number
}

export interface ScannedMember extends PackedCollectionMember {
  /** True if a trim has removed the member, so that a scan must not return it. */
  readonly isStale?: boolean
}

/**
 * Each change writes one node of each level to the log, so nodes are small. Leaves are smaller still, because
 * a command with thousands of members may change two leaves for each of them, and must fit into one
 * log entry.
 */
const LIMITS: TreeNodeSizeLimits = {
  leafBytesMax: 768,
  innerBytesMax: 1024,
  onlyLeaf: { bytesMax: PACKED_COLLECTION_BYTES_MAX, membersMax: PACKED_COLLECTION_MEMBERS_MAX },
}

/** A trim of more members than this leaves most of their score parts to the background. */
const DELETED_AT_ONCE_MAX = 1000
/** The units of work for one change or lookup in the tree. Access to its nodes is counted separately. */
const COST_OF_DESCENT = 0.5
/** The units of work for a member that is read in order. */
const COST_OF_VISIT = 0.4

/** The most bytes that follow the type tag in the key of a node or of a trim's job. */
export const INTERNAL_PART_ID_BYTES_MAX = 7

/** Parses the value of a score part. The score is stored as text, so that watchers of the key can read it. */
export const parseStoredScore = (value: Uint8Array): number => Number(decodeLatin1(value))
const encodeScore = (score: number): Uint8Array => encodeLatin1(String(score))
const withoutNegativeZero = (score: number): number => score + 0

export function compareByScore(a: ScoredMember, b: ScoredMember): number {
  if (a.score !== b.score) return a.score < b.score ? -1 : 1
  return a.name < b.name ? -1 : 1
}

/** A sorted set, as one command reads and changes it. Call `close` after `set` or `delete`. */
export class SortedSet {
  /** Number of members. */
  size: number
  readonly #keyspace: ProgramKeyspace
  readonly #key: Key
  readonly #root: CollectionRoot
  readonly #tree: CountedTree
  readonly #partKeys: CollectionPartKeys
  /** Whether Redis would still use its compact encoding. It never switches back. */
  #isCompact: boolean
  /** Whether score parts may be stale, or undefined until `#mayHaveStale` has looked up the trim record. */
  #hasStale: boolean | undefined
  /** How many members this command has removed one by one. */
  #deletedCount = 0

  constructor(keyspace: ProgramKeyspace, key: Key, root: CollectionRoot) {
    const [size = 0, isNotCompact = 0, lastId = 0, wasTrimmed = 0] = root.counts
    this.#keyspace = keyspace
    this.#key = key
    this.#root = root
    this.#partKeys = new CollectionPartKeys(key, root.born)
    this.size = size
    this.#isCompact = isNotCompact === 0
    this.#hasStale = wasTrimmed === 0 ? false : undefined
    const bufferedTree = keyspace.bufferAt(key)
    this.#tree =
      bufferedTree instanceof CountedTree
        ? bufferedTree
        : new CountedTree(
            this.#createNodeStore(),
            LIMITS,
            new TreeNode(root.body ?? throwMissingTreeNode()),
            lastId,
          )
  }

  #createNodeStore(): TreeNodeStore {
    return {
      read: (id) =>
        this.#keyspace.item(this.#partKeys.of(treeNodeKeySuffix(id)))?.value ?? throwMissingTreeNode(),
      write: (id, bytes) => {
        const part = this.#partKeys.of(treeNodeKeySuffix(id))
        return bytes === null ? this.#keyspace.deletePart(part) : this.#keyspace.putPart(part, bytes)
      },
    }
  }

  /** @throws {ReplyError} the name is too long for a member of this set. */
  checkName(name: string): void {
    // The keys of all other parts must fit, too.
    const idBytes = Math.max(MEMBER_NAME_HASH_BYTES + name.length, INTERNAL_PART_ID_BYTES_MAX)
    if (this.#partKeys.prefix.length + MEMBER_KEY_TYPE_TAGS.zset.length + idBytes > KEY_BYTES_MAX)
      throw new ReplyError(ERR_MEMBER_NAME_TOO_LONG)
  }

  /** Returns the score of a member, or null if there is no such member. */
  score(name: string): number | null {
    const { top } = this.#tree
    if (top.height === 0) {
      this.#keyspace.spend(COST_OF_DESCENT)
      const index = top.indexOf(name)
      return index < 0 ? null : top.score(index)
    }
    const score = this.#scoreInPart(name)
    return score === null || this.#isStale({ name, score }) ? null : score
  }

  /** Counts the members that are less than the given one. A name of null is greater than every name. */
  countBelow(score: number, name: string | null): number {
    this.#spendOnDescent(name ?? '')
    return this.#tree.countBelow(score, name)
  }

  /** Returns the member that has `rank` members before it. It must exist. */
  at(rank: number): ScoredMember {
    this.#keyspace.spend(COST_OF_DESCENT)
    const { leaf, index } = this.#tree.seek(rank)
    return leaf.scored(index)
  }

  /** Calls `visit` for each leaf with its entries in the range, from the last leaf if `isReverse`. */
  visit(
    { from, to }: RankRange,
    isReverse: boolean,
    visit: (leaf: TreeNode, first: number, end: number) => void,
  ): void {
    this.#keyspace.spend((to - from) * COST_OF_VISIT)
    for (let left = to - from; left > 0;) {
      const { leaf, index } = this.#tree.seek(isReverse ? from + left - 1 : to - left)
      const count = Math.min(left, isReverse ? index + 1 : leaf.count - index)
      const first = isReverse ? index + 1 - count : index
      visit(leaf, first, first + count)
      left -= count
    }
  }

  /** Returns the members of a range of ranks, the least first. */
  slice(ranks: RankRange): ScoredMember[] {
    const found: ScoredMember[] = []
    this.visit(ranks, false, (leaf, first, end) => found.push(...leaf.slice(first, end)))
    return found
  }

  /** Yields all members, the least first. It reads a leaf only when the caller has come to it. */
  *inOrder(): Generator<ScoredMember, void> {
    for (let rank = 0; rank < this.size;) {
      const { leaf } = this.#tree.seek(rank)
      this.#keyspace.spend(leaf.count * COST_OF_VISIT)
      yield* leaf.slice()
      rank += leaf.count
    }
  }

  /** Returns all members in the order of a scan: by *position*, which is the hash of a member's name. */
  #byPosition(): readonly ScoredMember[] {
    return this.slice({ from: 0, to: this.size })
      .map(({ name, score }) => ({ name, score, position: hashMemberName(name) }))
      .sort((a, b) => a.position - b.position || (a.name < b.name ? -1 : 1))
  }

  /**
   * Yields the members from the given position on, for a scan. Positions depend only on names, so a cursor
   * stays valid whatever happens to the tree. Stale score parts are yielded, too, and are marked. So a page
   * of the scan can end without first skipping all of them.
   *
   * @param wanted - how many members the caller expects to take.
   */
  *members(position: number, wanted: number): Generator<ScannedMember, void> {
    if (this.#tree.top.height === 0)
      return yield* this.#byPosition()
        .map(toMemberWithPosition)
        .filter((each) => each.position >= position)
    const prefix = this.#partKeys.of(MEMBER_KEY_TYPE_TAGS.zset)
    for (const page of scanCollectionMemberPages(this.#keyspace, prefix, {
      position,
      wanted,
      countMax: Infinity,
    }))
      for (const { key, value } of page) {
        const name = key.slice(prefix.length + MEMBER_NAME_HASH_BYTES)
        const isStale = this.#isStale({ name, score: parseStoredScore(value) })
        yield { name, value, position: hashMemberName(name), isStale }
      }
  }

  /**
   * Draws random members.
   *
   * @param random - returns a number in [0, 1).
   */
  draw(count: number, random: () => number, mode: DrawMode = 'distinct'): readonly PackedCollectionMember[] {
    const drawn: PackedCollectionMember[] = []
    // This is a Fisher-Yates shuffle of the ranks. It stores only those that have moved.
    const moved = new Map<number, number>()
    for (let left = this.size; drawn.length < count && left > 0;) {
      const at = Math.floor(random() * left)
      drawn.push(toMemberWithPosition(this.at(moved.get(at) ?? at)))
      if (mode === 'with-repeats') continue
      left--
      moved.set(at, moved.get(left) ?? left)
    }
    return drawn
  }

  /**
   * Adds a member, or gives it another score. Changes of the tree cannot be undone, so a command must pass
   * all its new names to `checkName` before its first change.
   *
   * @param old - what `score` returns for the member.
   */
  set(name: string, score: number, old: number | null): void {
    const wasPacked = this.#isPacked()
    this.#recordScore(name, score, old === null ? 'added' : 'changed')
    this.#spendOnDescent(name)
    if (old !== null) this.#tree.remove({ name, score: old })
    this.#tree.insert({ name, score: withoutNegativeZero(score) })
    // After the first split, every member needs a score part. Watchers have seen these members already.
    if (wasPacked && !this.#isPacked())
      for (const each of this.inOrder())
        this.#keyspace.putPartSilently(this.#scorePartKey(each.name), encodeScore(each.score))
  }

  /**
   * Fills a new set, and writes it. The names must be distinct. Watchers see the members in this order.
   *
   * @throws {ReplyError} a name is too long.
   */
  fill(members: readonly ScoredMember[]): void {
    for (const { name } of members) this.checkName(name)
    this.#keyspace.spend(members.length * COST_OF_DESCENT)
    this.#tree.fill(
      members.map(({ name, score }) => ({ name, score: withoutNegativeZero(score) })).sort(compareByScore),
    )
    // The tree comes first, because it decides whether the set is packed.
    for (const { name, score } of members) this.#recordScore(name, score, 'added')
    this.#tree.flush()
    this.#keyspace.putRoot(this.#key, this.#newRoot())
  }

  /**
   * Replaces the value of another key by a copy.
   * @throws {ReplyError} a name is too long for that key.
   */
  copyTo(key: Key): void {
    this.#keyspace.delete(key)
    const copy = newSortedSet(this.#keyspace, key)
    copy.#isCompact = this.#isCompact
    copy.fill(this.#byPosition())
  }

  /** @returns whether there was such a member. */
  delete(name: string): boolean {
    const score = this.score(name)
    if (score === null) return false
    this.#spendOnDescent(name)
    this.#tree.remove({ name, score })
    this.#recordRemoval(name)
    return true
  }

  /** Removes a range of ranks, and calls `close`. With `isReverse`, watchers see the greatest first. */
  removeRanks(ranks: RankRange, isReverse = false): void {
    const count = ranks.to - ranks.from
    if (count === 0) return
    if (count === this.size && count > DELETED_AT_ONCE_MAX) return this.#keyspace.delete(this.#key)
    if (count > DELETED_AT_ONCE_MAX) this.#trim(ranks)
    else {
      const members = this.slice(ranks)
      for (const { name } of isReverse ? members.reverse() : members) this.#recordRemoval(name)
      const { subtrees } = this.#tree.removeRanks(ranks.from, ranks.to)
      while (subtrees.length > 0) this.#dismantleLast(subtrees)
    }
    this.close()
  }

  /** Takes a large range out of the tree, and leaves the subtrees within it to `cleanUp`. */
  #trim({ from, to }: RankRange): void {
    const sizeAfterTrim = this.size - (to - from)
    // At least one member is deleted at once. Otherwise watchers would be shown a change of the key itself.
    this.delete(this.at(from).name)
    const { members, subtrees } = this.#tree.removeRanks(from, to - 1) // the rest has moved down a rank
    for (const { name } of members) this.#recordRemoval(name)
    scheduleTrimCleanup(this.#keyspace, this.#key, this.#root.born, encodeTreeNodeIds(subtrees))
    this.size = sizeAfterTrim // `#recordRemoval` has not counted the members of the subtrees
    this.#hasStale = true
  }

  /**
   * Runs one background step of a trim. It deletes nodes of the removed subtrees, and the stale score parts
   * of their members.
   *
   * @returns the rest of the job, or null if it is done.
   */
  cleanUp(job: Uint8Array, budget: BackgroundStepBudget): Uint8Array | null {
    const subtrees = decodeTreeNodeIds(job)
    do {
      const node = this.#dismantleLast(subtrees)
      budget.spend(this.#partKeys.prefix.length + node.byteLength)
      for (const { name } of node.height === 0 ? node.slice() : []) {
        const part = this.#scorePartKey(name)
        const score = this.#scoreInPart(name)
        // The member may have been added again since the trim, even with the same score.
        if (score !== null && !this.#tree.has({ name, score })) this.#keyspace.deletePart(part)
        budget.spend(part.length)
      }
    } while (subtrees.length > 0 && !budget.isSpent)
    this.#tree.flush()
    return subtrees.length === 0 ? null : encodeTreeNodeIds(subtrees)
  }

  /**
   * Deletes the top node of the last subtree, and puts its children in its place.
   * @returns that node.
   */
  #dismantleLast(subtrees: number[]): TreeNode {
    const node = this.#tree.dismantle(subtrees.pop() as number)
    if (node.height > 0) for (let i = node.count - 1; i >= 0; i--) subtrees.push(node.child(i))
    return node
  }

  /**
   * Writes the root, or deletes an empty set. Call this after any change, when the command can no longer
   * fail. The changed nodes are written at the end of the program.
   */
  close(): void {
    if (this.size > 0) return this.#keyspace.putRoot(this.#key, this.#newRoot(), this.#tree)
    this.#keyspace.delete(this.#key)
    if (this.#deletedCount > DELETED_AT_ONCE_MAX) this.#keyspace.forgetParts(this.#partKeys.prefix)
  }

  #newRoot(): CollectionRoot {
    const { top, lastId } = this.#tree
    const counts = [this.size, Number(!this.#isCompact), lastId, Number(this.#mayHaveStale())]
    return {
      type: 'zset',
      born: this.#root.born,
      counts,
      body: top.memory.subarray(0, top.byteLength),
      isPacked: this.#isPacked(),
    }
  }

  /**
   * Records a member's score outside the tree: in its score part, or for watchers if the set is packed. An
   * added member also changes `size`, and may end the compact encoding.
   */
  #recordScore(name: string, score: number, change: 'added' | 'changed'): void {
    const part = this.#scorePartKey(name)
    const existed = change === 'changed'
    if (this.#isPacked()) this.#keyspace.showChange(part, encodeScore(score), existed)
    else this.#keyspace.putPart(part, encodeScore(score))
    if (existed) return
    this.size++
    this.#isCompact &&= fitsCompactEncoding('zset', { size: this.size, name, value: EMPTY_MEMBER_VALUE })
  }

  /** Deletes a member's score part, or tells watchers if the set is packed. It also lowers `size`. */
  #recordRemoval(name: string): void {
    const part = this.#scorePartKey(name)
    if (this.#isPacked()) this.#keyspace.showChange(part, null, true)
    else this.#keyspace.deletePart(part)
    this.#deletedCount++
    this.size--
  }

  #spendOnDescent(name: string): void {
    this.#keyspace.spendOnItem(name.length * this.#tree.top.height, COST_OF_DESCENT)
  }

  #scoreInPart(name: string): number | null {
    const part = this.#keyspace.item(this.#scorePartKey(name))
    return part === null ? null : parseStoredScore(part.value)
  }

  /** Whether the score part with this content belongs to a member that a trim has removed. */
  #isStale(member: ScoredMember): boolean {
    return this.#mayHaveStale() && !this.#tree.has(member)
  }

  #mayHaveStale(): boolean {
    this.#hasStale ??= hasPendingTrimCleanup(this.#keyspace, this.#key, this.#root.born)
    return this.#hasStale
  }

  #isPacked(): boolean {
    return this.#tree.lastId === 0
  }

  #scorePartKey(name: string): Key {
    return this.#partKeys.of(MEMBER_KEY_TYPE_TAGS.zset + memberKeySuffix(name))
  }
}

/**
 * Opens the sorted set at a key, or returns null if the key is absent.
 * @throws {ReplyError} the key holds another type.
 */
export function openSortedSet(keyspace: ProgramKeyspace, key: Key): SortedSet | null {
  const root = findCollectionRoot(keyspace, key, 'zset')
  return root === null ? null : new SortedSet(keyspace, key, root)
}

/** Creates an empty sorted set for a key that is absent. */
export const newSortedSet = (keyspace: ProgramKeyspace, key: Key): SortedSet =>
  new SortedSet(keyspace, key, {
    type: 'zset',
    born: keyspace.version,
    counts: [],
    body: TreeNode.empty(0).toBytes(),
  })

/**
 * Replaces the value of a key by a sorted set of members with distinct names, or deletes it if there are
 * none.
 *
 * @throws {ReplyError} a name is too long.
 */
export function replaceKeyWithSortedSet(
  keyspace: ProgramKeyspace,
  key: Key,
  members: readonly ScoredMember[],
): void {
  keyspace.delete(key)
  if (members.length > 0) newSortedSet(keyspace, key).fill(members)
}

const toMemberWithPosition = ({ name, score }: ScoredMember): PackedCollectionMember => ({
  name,
  value: encodeScore(score),
  position: hashMemberName(name),
})
