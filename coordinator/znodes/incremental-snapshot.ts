/**
 * A snapshot of the tree at one zxid, written in slices while further entries are applied. It uses
 * copy-on-write: before an entry is applied, every znode that the entry may change is copied. This file does
 * not know how znodes are encoded.
 */
import { JuteWriter } from '../../protocol/zookeeper/jute.ts'
import type { ZnodeCommand } from './command.ts'
import { parentPath, QUOTA_ROOT, QUOTA_STATS_ZNODE_NAME, quotaStatsPath, ROOT_ZNODE_PATH } from './paths.ts'
import { ENSEMBLE_CONFIG_PATH } from './reconfig.ts'
import { writeSnapshotHeaderAndSessions, writeZnodeToSnapshot } from './snapshot.ts'
import { type Znode, type ZnodeTree, znodeAt } from './tree.ts'

/**
 * A snapshot is encoded in slices, so that it does not block the event loop. A slice ends after this many
 * znodes or `SLICE_BYTES` bytes, which takes a few milliseconds.
 */
const SLICE_ZNODES = 1_000
const SLICE_BYTES = 512 * 1024

export class IncrementalSnapshot {
  readonly #tree: ZnodeTree
  readonly #headerWriter: JuteWriter
  /**
   * All paths at the start of the snapshot, in order. Only references are copied, so starting a snapshot is
   * cheap.
   */
  readonly #paths: readonly string[]
  readonly #nodes: readonly Znode[]
  /**
   * For each znode that has changed since the snapshot began, a copy of its earlier state. A shallow copy is
   * enough, because a snapshot does not store a znode's set of children.
   */
  readonly #savedCopies = new Map<Znode, Znode>()
  #nextIndex = 0

  /** Starts a snapshot of the current state. From now on, call `saveBeforeApplying` for each entry. */
  constructor(tree: ZnodeTree) {
    this.#tree = tree
    this.#paths = [...tree.nodes.keys()]
    this.#nodes = [...tree.nodes.values()]
    this.#headerWriter = new JuteWriter()
    writeSnapshotHeaderAndSessions(this.#headerWriter, tree)
  }

  /** Returns the next slice of the snapshot, or null at its end. */
  next(): Uint8Array | null {
    if (this.#nextIndex >= this.#nodes.length) return null
    const writer = this.#nextIndex === 0 ? this.#headerWriter : new JuteWriter()
    const end = Math.min(this.#nodes.length, this.#nextIndex + SLICE_ZNODES)
    while (this.#nextIndex < end && writer.length < SLICE_BYTES) {
      const node = this.#nodes[this.#nextIndex]
      const path = this.#paths[this.#nextIndex]
      this.#nextIndex += 1
      if (node === undefined || path === undefined) continue
      writeZnodeToSnapshot(writer, path, this.#savedCopies.get(node) ?? node)
      this.#savedCopies.delete(node)
    }
    return writer.take()
  }

  /** Copies the znodes that this command may change. Call it before the command is applied. */
  saveBeforeApplying({ op, session }: ZnodeCommand): void {
    switch (op.type) {
      case 'noop': // also used for a change of the coordinators, which rewrites `/zookeeper/config`
        return this.#saveZnode(ENSEMBLE_CONFIG_PATH)
      case 'create-session':
      case 'resume-session':
      case 'abandon-reconfig':
      case 'raise-zxid':
      case 'reconfig':
        return
      case 'expire-session':
      case 'closeSession':
        for (const path of this.#tree.sessions.get(session)?.ephemerals ?? []) this.#saveAffectedZnodes(path)
        return
      case 'multi':
        for (const { path } of op.ops) this.#saveAffectedZnodes(path)
        return
      default:
        return this.#saveAffectedZnodes(op.path)
    }
  }

  /**
   * Saves the old state of every znode that a write to `path` can change: the znode itself, its parent, and
   * the usage counters of the quotas above it.
   */
  #saveAffectedZnodes(path: string): void {
    this.#saveZnode(path)
    this.#saveZnode(parentPath(path))
    // Creating a quota's `zookeeper_limits` znode recounts the usage in its sibling.
    if (path.startsWith(QUOTA_ROOT)) this.#saveZnode(`${parentPath(path)}/${QUOTA_STATS_ZNODE_NAME}`)
    if (this.#tree.quotaPaths.size === 0) return
    for (let above = path; above !== ROOT_ZNODE_PATH; above = parentPath(above))
      this.#saveZnode(quotaStatsPath(above))
  }

  #saveZnode(path: string): void {
    const node = znodeAt(this.#tree, path)
    if (node !== undefined && !this.#savedCopies.has(node)) this.#savedCopies.set(node, { ...node })
  }
}
