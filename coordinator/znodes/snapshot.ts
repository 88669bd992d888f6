import {
  defineRecordLayout,
  JuteError,
  JuteReader,
  JuteWriter,
  type RecordOfLayout,
  readRecord,
  vectorOf,
  writeRecord,
} from '../../protocol/zookeeper/jute.ts'
import { ACL } from '../../protocol/zookeeper/records.ts'
import { deduplicateAcl } from './acl.ts'
import { NO_SESSION } from './command.ts'
import { BUILT_IN_PATHS, isValidPath, parentPath, ROOT_ZNODE_PATH } from './paths.ts'
import {
  addZnodeToPathIndex,
  emptyTree,
  insertZnodeIntoTree,
  newZnode,
  type Znode,
  type ZnodeLifetime,
  type ZnodeTree,
} from './tree.ts'

const MAGIC = 0x43544e5a // "CTNZ" in ASCII
const FORMAT = 2
const INITIAL_BUFFER_BYTES = 64 * 1024

const CONNECTION = defineRecordLayout('Connection', [
  ['member', 'int'],
  ['connection', 'long'],
])
const SESSION = defineRecordLayout('Session', [
  ['id', 'id'],
  ['timeoutMs', 'int'],
  ['owner', CONNECTION],
  ['order', 'long'],
  ['newestConnections', vectorOf(CONNECTION)],
])
const NODE = defineRecordLayout('Node', [
  ['path', 'ustring'],
  ['data', 'buffer'],
  ['acl', vectorOf(ACL)],
  ['czxid', 'long'],
  ['mzxid', 'long'],
  ['pzxid', 'long'],
  ['ctimeWallMs', 'long'],
  ['mtimeWallMs', 'long'],
  ['dataVersion', 'int'],
  ['aclVersion', 'int'],
  ['ephemeralOwner', 'id'],
  ['createCount', 'int'],
  ['lifetime', 'long'], // 0 for an ordinary znode, -1 for a container, otherwise the TTL in milliseconds
])
const HEADER = defineRecordLayout('SnapshotHeader', [
  ['magic', 'int'],
  ['format', 'int'],
  ['zxid', 'long'],
  ['sessionCount', 'int'],
  ['nodeCount', 'int'],
])

/**
 * Encodes the whole tree at `tree.zxid`, sessions included. Lists of children are not written, because they
 * can be rebuilt from the order of the znodes.
 */
export function encodeTreeSnapshot(tree: ZnodeTree): Uint8Array {
  const writer = new JuteWriter(INITIAL_BUFFER_BYTES)
  writeSnapshotHeaderAndSessions(writer, tree)
  for (const [path, node] of tree.nodes) writeZnodeToSnapshot(writer, path, node)
  return writer.take()
}

/**
 * Writes the header and the sessions. The znodes must follow in the order of `tree.nodes`, in their current
 * state.
 */
export function writeSnapshotHeaderAndSessions(writer: JuteWriter, tree: ZnodeTree): void {
  writeRecord(writer, HEADER, {
    magic: MAGIC,
    format: FORMAT,
    zxid: tree.zxid,
    sessionCount: tree.sessions.size,
    nodeCount: tree.nodes.size,
  })
  for (const session of tree.sessions.values()) {
    const newestConnections = [...session.newestConnection].map(([member, connection]) => ({
      member,
      connection,
    }))
    writeRecord(writer, SESSION, { ...session, newestConnections })
  }
}

export function writeZnodeToSnapshot(writer: JuteWriter, path: string, node: Znode): void {
  writeRecord(writer, NODE, { path, ...node, lifetime: storedLifetime(node) })
}

/**
 * Rebuilds the tree from the result of `encodeTreeSnapshot`. The tree keeps no reference to `bytes`.
 *
 * @throws {JuteError} if the format is unknown, the bytes are truncated, or the znodes do not form a tree.
 */
export function decodeTreeSnapshot(bytes: Uint8Array): ZnodeTree {
  const reader = new JuteReader(bytes)
  const header = readRecord(reader, HEADER)
  if (header.magic !== MAGIC) throw new JuteError('not a snapshot of a znode tree')
  if (header.format !== FORMAT) throw new JuteError(`unknown snapshot format: ${header.format}`)
  const tree = emptyTree(header.zxid)
  for (let left = header.sessionCount; left > 0; left -= 1) {
    const { newestConnections, ...session } = readRecord(reader, SESSION)
    const newestConnection = new Map(newestConnections.map(({ member, connection }) => [member, connection]))
    tree.sessions.set(session.id, { ...session, newestConnection, ephemerals: new Set() })
  }
  for (let left = header.nodeCount; left > 0; left -= 1) restoreZnode(tree, readRecord(reader, NODE))
  if (reader.remaining > 0) throw new JuteError(`${reader.remaining} bytes after the snapshot`)
  for (const path of BUILT_IN_PATHS) {
    if (!tree.nodes.has(path)) throw new JuteError(`snapshot without ${path}`)
  }
  return tree
}

const CONTAINER_LIFETIME = -1

function storedLifetime({ lifetime, ttlMs }: { lifetime: ZnodeLifetime; ttlMs: number }): number {
  return lifetime === 'container' ? CONTAINER_LIFETIME : ttlMs
}

function restoredLifetime(stored: number): { lifetime: ZnodeLifetime; ttlMs: number } {
  if (stored === 0) return { lifetime: 'endless', ttlMs: 0 }
  return stored === CONTAINER_LIFETIME
    ? { lifetime: 'container', ttlMs: 0 }
    : { lifetime: 'ttl', ttlMs: stored }
}

function restoreZnode(tree: ZnodeTree, stored: RecordOfLayout<typeof NODE>): void {
  const { path, data, acl, lifetime, ...fields } = stored
  if (!isValidPath(path) || acl.length === 0)
    throw new JuteError(`znode with an invalid path or an empty ACL in snapshot: ${path}`)
  if (tree.nodes.has(path)) throw new JuteError(`znode twice in snapshot: ${path}`)
  const node = newZnode({
    ...fields,
    ...restoredLifetime(lifetime),
    data: data?.slice() ?? null,
    acl: deduplicateAcl(acl),
  })
  if (path === ROOT_ZNODE_PATH) {
    addZnodeToPathIndex(tree, path, node)
    return
  }
  if (!tree.nodes.has(parentPath(path))) throw new JuteError(`znode before its parent in snapshot: ${path}`)
  if (node.ephemeralOwner !== NO_SESSION && !tree.sessions.has(node.ephemeralOwner)) {
    throw new JuteError(`ephemeral without its session in snapshot: ${path}`)
  }
  insertZnodeIntoTree(tree, path, node)
}
