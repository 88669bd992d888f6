import { invariant } from '../../protocol/invariants.ts'
import type { Acl, Stat } from '../../protocol/zookeeper/records.ts'
import { OPEN_ACL, READ_ONLY_ACL } from './acl.ts'
import {
  BUILT_IN_PATHS,
  lastPathSegment,
  parentPath,
  ROOT_ZNODE_PATH,
  subtreeOfQuotaLimitsZnode,
} from './paths.ts'

/**
 * When a znode is deleted automatically: never (`endless`), after its last child is deleted (`container`), or
 * when it was not written within its TTL (`ttl`). Ephemerals are marked by `ephemeralOwner` instead.
 */
export type ZnodeLifetime = 'endless' | 'container' | 'ttl'

/** One znode. Versions are ZooKeeper's counters, signed 32-bit. */
export interface Znode {
  data: Uint8Array | null
  acl: readonly Acl[]
  /** The zxid of the entry that created this znode. */
  czxid: number
  /** The zxid of the last entry that set its data. */
  mzxid: number
  /** The zxid of the last entry that created or deleted a child of this znode. */
  pzxid: number
  ctimeWallMs: number
  mtimeWallMs: number
  dataVersion: number
  aclVersion: number
  /** The session that owns this ephemeral znode, or 0n if the znode is not ephemeral. */
  ephemeralOwner: bigint
  /**
   * Number of children ever created, as a signed 32-bit number. It is the suffix of the next sequential
   * child. ZooKeeper's `cversion` is also computed from it (see `znodeStat`).
   */
  createCount: number
  readonly lifetime: ZnodeLifetime
  /** The TTL of a TTL znode; 0 for all others. */
  readonly ttlMs: number
  readonly children: Set<string>
  /** The parent, or null for the root and for a znode that is not in a tree. */
  parent: Znode | null
  /** Number of znodes below this one, at any depth. */
  descendants: number
}

/**
 * The connection from which a session's requests come: a coordinator's number, and the number of a connection
 * there.
 */
export interface SessionOwnerConnection {
  readonly member: number
  /** Connection numbers of a coordinator always increase, also across restarts. */
  readonly connection: number
}

/** The replicated state of a session. */
export interface Session {
  readonly id: bigint
  timeoutMs: number
  owner: SessionOwnerConnection
  /**
   * A connection numbers its writes 1, 2, and so on. This is the number of the last write that was applied
   * from the session's current connection (`owner`). It restarts at 0 when the session moves to another one.
   */
  order: number
  /**
   * For each coordinator, the number of its newest connection that has held this session. An older connection
   * cannot resume the session.
   */
  readonly newestConnection: Map<number, number>
  readonly ephemerals: Set<string>
}

/**
 * The replicated state: the same entries, applied in order, give the same tree on every coordinator,
 * including the order in which children are listed and ephemerals deleted.
 */
export interface ZnodeTree {
  /** The zxid of the last entry applied: its Raft log index, plus all that `raise-zxid` has skipped. */
  zxid: number
  /** Znodes by path, in order of creation. */
  readonly nodes: Map<string, Znode>
  readonly sessions: Map<bigint, Session>
  /** Paths of containers and TTL znodes. */
  readonly expiringPaths: Set<string>
  /** Paths that have a quota. */
  readonly quotaPaths: Set<string>
  /** Bytes of all paths and data. */
  dataBytes: number
  /** Memory that all ACLs take. */
  aclBytes: number
  /** The coordinators that the running `reconfig` asks for (`formatEnsembleRows`), or null if none runs. */
  reconfig: string | null
}

/** One change that may fire watches. */
export type ZnodeChange =
  | (ChangedZnode & { readonly type: 'created' | 'deleted'; readonly parentAcl: readonly Acl[] })
  | (ChangedZnode & { readonly type: 'data-changed' })

interface ChangedZnode {
  readonly path: string
  /** ACL of the znode at the time of the change. A client that may not read the znode gets no watch event. */
  readonly acl: readonly Acl[]
}

/** The changes that one entry makes to the tree. */
export interface TreeEdit {
  readonly tree: ZnodeTree
  readonly zxid: number
  readonly timeWallMs: number
  /** The changes, in the order in which watches must fire. */
  readonly changes: ZnodeChange[]
  /** The functions that undo the changes so far. A rollback calls the last one first. */
  readonly undo: (() => void)[]
}

export const emptyTree = (zxid: number): ZnodeTree => ({
  zxid,
  nodes: new Map(),
  sessions: new Map(),
  expiringPaths: new Set(),
  quotaPaths: new Set(),
  dataBytes: 0,
  aclBytes: 0,
  reconfig: null,
})

/**
 * Creates a tree with only the four built-in znodes, such as `/` and `/zookeeper`. Their zxids, times and
 * versions are 0.
 */
export function newTreeWithBuiltInZnodes(): ZnodeTree {
  const tree = emptyTree(0)
  for (const path of BUILT_IN_PATHS) {
    const acl = path === '/zookeeper/config' ? READ_ONLY_ACL : OPEN_ACL
    const node = newZnode({ acl, data: new Uint8Array(0) })
    addZnodeToPathIndex(tree, path, node)
    // As in ZooKeeper, the built-in znodes are not counted in their parent's `createCount`. So the root of a
    // new tree shows a `cversion` of -1.
    if (path !== ROOT_ZNODE_PATH) linkToParent(tree, path, node)
  }
  return tree
}

export function newZnode(fields: Partial<Omit<Znode, 'children' | 'parent' | 'descendants'>>): Znode {
  return {
    data: null,
    acl: OPEN_ACL,
    czxid: 0,
    mzxid: 0,
    pzxid: 0,
    ctimeWallMs: 0,
    mtimeWallMs: 0,
    dataVersion: 0,
    aclVersion: 0,
    ephemeralOwner: 0n,
    createCount: 0,
    lifetime: 'endless',
    ttlMs: 0,
    ...fields,
    children: new Set(),
    parent: null,
    descendants: 0,
  }
}

/** Returns the znode at a path. The empty string is an alias of the root. */
export const znodeAt = (tree: ZnodeTree, path: string): Znode | undefined =>
  tree.nodes.get(path === '' ? ROOT_ZNODE_PATH : path)

/** Returns a znode's metadata (versions, times, sizes) as ZooKeeper's `Stat` record, which clients see. */
export function znodeStat(node: Znode): Stat {
  return {
    czxid: node.czxid,
    mzxid: node.mzxid,
    ctime: node.ctimeWallMs,
    mtime: node.mtimeWallMs,
    version: node.dataVersion,
    cversion: (2 * node.createCount - node.children.size) | 0, // creates plus deletes of children
    aversion: node.aclVersion,
    ephemeralOwner: node.ephemeralOwner,
    dataLength: node.data?.length ?? 0,
    numChildren: node.children.size,
    pzxid: node.pzxid,
  }
}

/** Adds a znode to the index of paths, but not to its parent's children. */
export function addZnodeToPathIndex(tree: ZnodeTree, path: string, node: Znode): void {
  tree.nodes.set(path, node)
  tree.dataBytes += pathAndDataBytes(path, node)
  tree.aclBytes += aclMemoryBytes(node.acl)
}

export function replaceZnodeData(tree: ZnodeTree, node: Znode, data: Uint8Array | null): void {
  tree.dataBytes += (data?.length ?? 0) - (node.data?.length ?? 0)
  node.data = data
}

export function replaceZnodeAcl(tree: ZnodeTree, node: Znode, acl: readonly Acl[]): void {
  tree.aclBytes += aclMemoryBytes(acl) - aclMemoryBytes(node.acl)
  node.acl = acl
}

/** Memory that an entry of an ACL takes besides its scheme and id, measured with 200,000 entries. */
const ACL_ENTRY_BYTES = 125

/** The open ACL takes no memory, because all znodes share one object for it. */
const aclMemoryBytes = (acl: readonly Acl[]): number =>
  acl === OPEN_ACL
    ? 0
    : acl.reduce((sum, { id }) => sum + ACL_ENTRY_BYTES + id.scheme.length + id.id.length, 0)

/** Memory that a znode takes besides its path, data and ACL, measured with 200,000 znodes. */
const ZNODE_BYTES = 600

/** Memory that all znodes take. */
export const treeMemoryBytes = ({ dataBytes, aclBytes, nodes }: ZnodeTree): number =>
  dataBytes + aclBytes + nodes.size * ZNODE_BYTES

const pathAndDataBytes = (path: string, { data }: Znode): number => path.length + (data?.length ?? 0)

function linkToParent(tree: ZnodeTree, path: string, node: Znode): void {
  node.parent = tree.nodes.get(parentPath(path)) ?? null
  node.parent?.children.add(lastPathSegment(path))
  adjustDescendantCounts(node, 1)
}

function adjustDescendantCounts(node: Znode, change: 1 | -1): void {
  for (let above = node.parent; above !== null; above = above.parent) above.descendants += change
}

/**
 * Puts a znode under its parent and, if it is ephemeral, under its session. The caller updates the counters
 * that clients see.
 */
export function insertZnodeIntoTree(tree: ZnodeTree, path: string, node: Znode): void {
  addZnodeToPathIndex(tree, path, node)
  linkToParent(tree, path, node)
  if (node.lifetime !== 'endless') tree.expiringPaths.add(path)
  const quotaPath = subtreeOfQuotaLimitsZnode(path)
  if (quotaPath !== null) tree.quotaPaths.add(quotaPath)
  if (node.ephemeralOwner === 0n) return
  const session = tree.sessions.get(node.ephemeralOwner)
  invariant('EphemeralOwner', session !== undefined, () => `the owner of ${path} is not an open session`)
  session.ephemerals.add(path)
}

export function deleteZnodeFromTree(tree: ZnodeTree, path: string, node: Znode): void {
  tree.nodes.delete(path)
  tree.dataBytes -= pathAndDataBytes(path, node)
  tree.aclBytes -= aclMemoryBytes(node.acl)
  adjustDescendantCounts(node, -1)
  node.parent?.children.delete(lastPathSegment(path))
  node.parent = null
  tree.expiringPaths.delete(path)
  const quotaPath = subtreeOfQuotaLimitsZnode(path)
  if (quotaPath !== null) tree.quotaPaths.delete(quotaPath)
  if (node.ephemeralOwner !== 0n) tree.sessions.get(node.ephemeralOwner)?.ephemerals.delete(path)
}
