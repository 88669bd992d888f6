/**
 * The stored form of the tree that orders a Redis sorted set. The top node is the body of the set's root, and
 * every other node is a part. The first byte of a node is its height, which is 0 for a leaf. Its entries
 * follow in order:
 *
 *     in a leaf         score (8 bytes), length of the name (2), name
 *     in an inner node  the same, then the id of a child (6) and the number of members below that child (4)
 */
import type { CollectionRoot } from './collections.ts'

/** A member of a sorted set. Members are ordered by score and, where scores are equal, by name. */
export interface ScoredMember {
  readonly name: string
  readonly score: number
}

export const SCORE_BYTES = 8
const NAME_LENGTH_BYTES = 2
export const MEMBER_NAME_OFFSET = SCORE_BYTES + NAME_LENGTH_BYTES
export const TREE_NODE_ID_BYTES = 6
export const SUBTREE_SIZE_BYTES = 4
/** The letter in the keys of nodes. */
const NODE_KEY_TAG = 'n'

export const treeNodeKeySuffix = (id: number): string => NODE_KEY_TAG + encodeTreeNodeId(id)

/** Encodes an id with one character for each byte. */
export function encodeTreeNodeId(id: number): string {
  const high = Math.floor(id / 2 ** 32)
  return String.fromCharCode(
    high >>> 8,
    high & 0xff,
    id >>> 24,
    (id >>> 16) & 0xff,
    (id >>> 8) & 0xff,
    id & 0xff,
  )
}

/**
 * Yields the members of a stored sorted set, in ascending order.
 *
 * @param readPart - returns the part whose key is `collectionPartKeyPrefix(key, born)` and then `suffix`.
 */
export function iterateSortedSetMembers(
  root: CollectionRoot,
  readPart: (suffix: string) => Uint8Array | null,
): Generator<ScoredMember, void> {
  function* membersBelow(node: Uint8Array): Generator<ScoredMember, void> {
    const view = new DataView(node.buffer, node.byteOffset, node.length)
    // Names and ids are sliced from this string, which has one character for each byte.
    const text: string = Reflect.apply(String.fromCharCode, null, node)
    const isLeaf = node[0] === 0
    for (let at = 1; at < node.length;) {
      const nameEnd = at + MEMBER_NAME_OFFSET + view.getUint16(at + SCORE_BYTES)
      if (isLeaf) yield { name: text.slice(at + MEMBER_NAME_OFFSET, nameEnd), score: view.getFloat64(at) }
      else {
        const childId = text.slice(nameEnd, nameEnd + TREE_NODE_ID_BYTES)
        yield* membersBelow(readPart(NODE_KEY_TAG + childId) ?? throwMissingTreeNode())
      }
      at = isLeaf ? nameEnd : nameEnd + TREE_NODE_ID_BYTES + SUBTREE_SIZE_BYTES
    }
  }
  return membersBelow(root.body ?? throwMissingTreeNode())
}

export function throwMissingTreeNode(): never {
  throw new Error('a node of a sorted set is missing')
}
