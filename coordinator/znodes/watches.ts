/**
 * The watches of one coordinator's connections, in ZooKeeper's two tables: data watches (set by getData and
 * exists) and child watches (set by getChildren). A persistent watch is in both tables, and stays after it
 * fires. A persistent recursive watch is only in the data table. It fires for every znode below its path, but
 * never with `children-changed`.
 */
import { unreachable } from '../../protocol/invariants.ts'
import {
  WATCH_EVENT_TYPES,
  WATCHER_TYPES,
  type WatchEventTypeCode,
  type WatcherTypeCode,
  type ZkRequestOfOp,
} from '../../protocol/zookeeper/ops.ts'
import type { Acl } from '../../protocol/zookeeper/records.ts'
import { TREE_AND_CONNECTION_LIMITS } from './limits.ts'
import { parentPath } from './paths.ts'
import { type Znode, type ZnodeChange, type ZnodeTree, znodeAt } from './tree.ts'
import { ALL_MODES, WATCH_MODES, WatchIndex, type WatchMode } from './watch-index.ts'

export type WatchKind = 'data' | 'child'
type PersistentMode = 'persistent' | 'recursive'

/** An event for one connection. It is sent only if the connection may read the znode. */
export interface WatchNotification {
  readonly connection: number
  readonly type: WatchEventTypeCode
  readonly path: string
  /**
   * ACL of the znode, or its last ACL if it was just deleted. `null` if it was deleted earlier, so that its
   * ACL is unknown.
   */
  readonly acl: readonly Acl[] | null
}

type Notify = (notification: WatchNotification) => void

type WatchLimits = Readonly<
  Record<'watchesPerConnectionMax' | 'watchBytesPerConnectionMax' | 'watchMemoryMax', number>
>

interface Tables {
  readonly data: WatchIndex
  readonly child: WatchIndex
}

/** Memory that a watch takes besides its path, measured with 500,000 watches. */
const WATCH_BYTES = 300

const { standard, persistent, recursive } = WATCH_MODES

/**
 * The requests removeWatches and checkWatches name a type of watcher. This maps each type to the watch tables
 * (data, child) and the watch modes that it covers.
 */
const TABLES_OF_TYPE: Readonly<
  Record<WatcherTypeCode, readonly { readonly kind: WatchKind; readonly modes: number }[]>
> = {
  [WATCHER_TYPES.children]: [{ kind: 'child', modes: standard }],
  [WATCHER_TYPES.data]: [{ kind: 'data', modes: standard }],
  [WATCHER_TYPES.any]: [
    { kind: 'data', modes: ALL_MODES },
    { kind: 'child', modes: ALL_MODES },
  ],
  [WATCHER_TYPES.persistent]: [
    { kind: 'data', modes: persistent },
    { kind: 'child', modes: persistent },
  ],
  [WATCHER_TYPES.persistentRecursive]: [{ kind: 'data', modes: recursive }],
}

/**
 * The watches of this coordinator's connections. A watch belongs to a connection, not to a session. It is
 * removed when the connection closes, and is not replicated.
 */
export class ConnectionWatchRegistry {
  readonly #tables: Tables = { data: new WatchIndex(), child: new WatchIndex() }
  readonly #limits: WatchLimits

  /** Each limit defaults to its value in `TREE_AND_CONNECTION_LIMITS`. */
  constructor(limits: Partial<WatchLimits> = {}) {
    this.#limits = { ...TREE_AND_CONNECTION_LIMITS, ...limits }
  }

  /** Number of watches of all connections. A persistent watch counts in both tables. */
  get count(): number {
    return this.#tables.data.count + this.#tables.child.count
  }

  countOf(connection: number): number {
    return this.#tables.data.countOf(connection) + this.#tables.child.countOf(connection)
  }

  /**
   * If all watches together exceed their memory limit, returns the connection whose watches take the most
   * memory. Otherwise returns null.
   */
  largestConnectionIfOverLimit(): number | null {
    const { data, child } = this.#tables
    if (this.count * WATCH_BYTES + data.bytes + child.bytes <= this.#limits.watchMemoryMax) return null
    let largest: number | null = null
    let mostMemory = 0
    for (const connection of new Set([...data.connections(), ...child.connections()])) {
      const memory =
        this.countOf(connection) * WATCH_BYTES + data.bytesOf(connection) + child.bytesOf(connection)
      if (memory <= mostMemory) continue
      mostMemory = memory
      largest = connection
    }
    return largest
  }

  /**
   * Registers a one-shot watch. Registering it twice has no further effect. Returns false if the connection
   * has too many watches.
   */
  add(kind: WatchKind, path: string, connection: number): boolean {
    return this.#add([kind], path, connection, standard)
  }

  /** Registers a persistent watch. Returns false if the connection has too many watches. */
  addPersistent(mode: PersistentMode, path: string, connection: number): boolean {
    return this.#add(mode === 'recursive' ? ['data'] : ['data', 'child'], path, connection, WATCH_MODES[mode])
  }

  /** Adds a watch to all of these tables, or to none if that would exceed a limit. */
  #add(kinds: readonly WatchKind[], path: string, connection: number, mode: WatchMode): boolean {
    const addedCount = kinds.filter((kind) => !this.#tables[kind].has(path, connection)).length
    if (addedCount > 0) {
      const { data, child } = this.#tables
      const count = this.countOf(connection) + addedCount
      const bytes = data.bytesOf(connection) + child.bytesOf(connection) + addedCount * path.length
      const { watchesPerConnectionMax, watchBytesPerConnectionMax } = this.#limits
      if (count > watchesPerConnectionMax || bytes > watchBytesPerConnectionMax) return false
    }
    for (const kind of kinds) this.#tables[kind].add(path, connection, mode)
    return true
  }

  /** Removes a watch. Returns false if there was no such watch. */
  remove(type: WatcherTypeCode, path: string, connection: number): boolean {
    let removed = false
    for (const { kind, modes } of TABLES_OF_TYPE[type])
      removed = this.#tables[kind].remove(path, connection, modes) || removed
    return removed
  }

  has(type: WatcherTypeCode, path: string, connection: number): boolean {
    return TABLES_OF_TYPE[type].some(({ kind, modes }) => this.#tables[kind].has(path, connection, modes))
  }

  /** Removes all watches of a connection. */
  drop(connection: number): void {
    this.#tables.data.drop(connection)
    this.#tables.child.drop(connection)
  }

  /** The paths that the connection watches, in either table. */
  pathsOf(connection: number): Set<string> {
    return new Set([...this.#tables.data.pathsOf(connection), ...this.#tables.child.pathsOf(connection)])
  }

  /** Returns the number of connections that have a watch, and the number of watched paths. */
  countConnectionsAndPaths(): { readonly connections: number; readonly paths: number } {
    const { data, child } = this.#tables
    return {
      connections: new Set([...data.connections(), ...child.connections()]).size,
      paths: new Set([...data.paths(), ...child.paths()]).size,
    }
  }

  /**
   * Fires the watches for one change, in ZooKeeper's order: the znode's data watches, its child watches, and
   * then its parent's child watches. A connection gets each event once, even if several of its watches match.
   */
  fire(change: ZnodeChange, notify: Notify): void {
    const { path, acl } = change
    const { data, child } = this.#tables
    const notifyAll = (
      connections: ReadonlySet<number>,
      type: WatchEventTypeCode,
      eventPath: string,
      eventAcl: readonly Acl[],
    ) => {
      for (const connection of connections) notify({ connection, type, path: eventPath, acl: eventAcl })
    }
    const notifyParentWatchers = (parentAcl: readonly Acl[]) => {
      const parent = parentPath(path)
      notifyAll(child.take(parent), WATCH_EVENT_TYPES.childrenChanged, parent, parentAcl)
    }
    switch (change.type) {
      case 'data-changed':
        notifyAll(data.take(path), WATCH_EVENT_TYPES.dataChanged, path, acl)
        break
      case 'created':
        notifyAll(data.take(path), WATCH_EVENT_TYPES.created, path, acl)
        notifyParentWatchers(change.parentAcl)
        break
      case 'deleted': {
        // A connection with a data watch and a child watch on the znode gets only one `deleted` event.
        const watchers = new Set([...data.take(path), ...child.take(path)])
        notifyAll(watchers, WATCH_EVENT_TYPES.deleted, path, acl)
        notifyParentWatchers(change.parentAcl)
        break
      }
      default:
        unreachable(change)
    }
  }

  /**
   * Restores the watches of a client that has reconnected. One-shot watches fire at once for changes after
   * `relativeZxid`, the last zxid that the client has seen. Persistent watches do not report missed changes.
   * @returns false if the connection has too many watches. The client must then not assume that all are set.
   */
  restore(
    tree: ZnodeTree,
    connection: number,
    request: ZkRequestOfOp<'setWatches' | 'setWatches2'>,
    notify: Notify,
  ): boolean {
    const { relativeZxid } = request
    const { dataChanged, created, childrenChanged } = WATCH_EVENT_TYPES
    const oneShotWatches: {
      readonly kind: WatchKind
      readonly paths: readonly string[]
      readonly missedEventOf: (node: Znode | undefined) => WatchEventTypeCode | null
    }[] = [
      {
        kind: 'data',
        paths: request.data,
        missedEventOf: (node) => missedEvent(node?.mzxid, relativeZxid, dataChanged),
      },
      {
        kind: 'data',
        paths: request.exist,
        missedEventOf: (node) => (node === undefined ? null : created),
      },
      {
        kind: 'child',
        paths: request.child,
        missedEventOf: (node) => missedEvent(node?.pzxid, relativeZxid, childrenChanged),
      },
    ]
    for (const { kind, paths, missedEventOf } of oneShotWatches) {
      for (const path of paths) {
        const node = znodeAt(tree, path)
        const type = missedEventOf(node)
        if (type !== null) notify({ connection, type, path, acl: node?.acl ?? null })
        else if (!this.add(kind, path, connection)) return false
      }
    }
    if (request.type === 'setWatches') return true
    return (
      request.persistent.every((path) => this.addPersistent('persistent', path, connection)) &&
      request.persistentRecursive.every((path) => this.addPersistent('recursive', path, connection))
    )
  }
}

/**
 * Returns the event that a watch has missed since `relativeZxid`, or null.
 * @param changedZxid - the zxid of the znode's last change, or undefined if the znode no longer exists.
 */
function missedEvent(
  changedZxid: number | undefined,
  relativeZxid: number,
  changed: WatchEventTypeCode,
): WatchEventTypeCode | null {
  if (changedZxid === undefined) return WATCH_EVENT_TYPES.deleted
  // Mutant: missed-events-not-told
  return changedZxid > relativeZxid ? changed : null
}
