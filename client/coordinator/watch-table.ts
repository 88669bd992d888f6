import { WATCH_EVENT_TYPES } from '../../protocol/zookeeper/ops.ts'
import type { WatcherEvent } from '../../protocol/zookeeper/records.ts'
import type { WatchCallback, WatchEvent } from './api.ts'

/**
 * Kinds of one-shot watches. An `exist` watch waits for a missing znode to be created. It is a separate kind
 * because the server treats it differently when a client registers its watches again after reconnecting.
 */
export type OneShotWatchKind = 'data' | 'exist' | 'child'
/**
 * Kinds of persistent watches: on a znode and its list of children, or on a znode and everything below it.
 */
export type PersistentWatchKind = 'persistent' | 'persistentRecursive'
type Table = Map<string, Set<WatchCallback>>

const KINDS = ['data', 'exist', 'child', 'persistent', 'persistentRecursive'] as const
/**
 * The paths to watch, grouped by kind of watch. One request registers them again at a server: `setWatches2`
 * if there are persistent watches, and otherwise `setWatches`.
 */
export type WatchPathsByKind = Record<OneShotWatchKind | PersistentWatchKind, string[]>

const TYPE_NAMES: Record<number, WatchEvent['type']> = {
  [WATCH_EVENT_TYPES.created]: 'created',
  [WATCH_EVENT_TYPES.deleted]: 'deleted',
  [WATCH_EVENT_TYPES.dataChanged]: 'data-changed',
  [WATCH_EVENT_TYPES.childrenChanged]: 'children-changed',
}
/** The kinds of one-shot watches that each type of event fires. */
const FIRED_BY: Record<WatchEvent['type'], readonly OneShotWatchKind[]> = {
  created: ['data', 'exist'],
  'data-changed': ['data', 'exist'],
  deleted: ['data', 'exist', 'child'],
  'children-changed': ['child'],
}

/**
 * The watches of a session, by their full path at the server. A server forgets watches when the connection
 * closes, so they are kept here and registered again on the next connection. As in ZooKeeper, a *server* here
 * is a coordinator.
 *
 * Our own server can keep several kinds of watch on one path. Apache ZooKeeper (3.8) keeps only one for each
 * connection: an ordinary watch replaces a persistent one, and a recursive one replaces all others. To get
 * the same events from both servers:
 * - If a path has a persistent watch, the client registers no other watch for it at the server. It fires the
 *   path's other watches itself, from the persistent watch's events.
 * - A recursive watch has no `children-changed` event. The client derives that event from creations and
 *   deletions.
 */
export class ClientWatchTable {
  readonly #chroot: string
  /** Persistent watches that the server has not confirmed yet. */
  readonly #beingAdded = new Set<{ readonly kind: PersistentWatchKind; readonly path: string }>()
  /** Paths whose recursive watch is being removed, until the server confirms the removal. */
  readonly #beingRemoved = new Set<string>()
  readonly #tables: Record<OneShotWatchKind | PersistentWatchKind, Table> = {
    data: new Map(),
    exist: new Map(),
    child: new Map(),
    persistent: new Map(),
    persistentRecursive: new Map(),
  }

  constructor(chroot: string) {
    this.#chroot = chroot
  }

  add(kind: OneShotWatchKind | PersistentWatchKind, path: string, callback: WatchCallback): void {
    const table = this.#tables[kind]
    const callbacks = table.get(path)
    if (callbacks) callbacks.add(callback)
    else table.set(path, new Set([callback]))
  }

  /**
   * Records that a persistent watch is being set. Returns a function to call when the server has answered.
   */
  beginAdding(kind: PersistentWatchKind, path: string): () => void {
    const watch = { kind, path }
    this.#beingAdded.add(watch)
    return () => this.#beingAdded.delete(watch)
  }

  /** Whether this path has a persistent watch of one of the kinds in `by`, confirmed or still being set. */
  isCovered(
    path: string,
    by: readonly PersistentWatchKind[] = ['persistent', 'persistentRecursive'],
  ): boolean {
    if (by.some((kind) => this.#tables[kind].has(path))) return true
    for (const watch of this.#beingAdded) if (watch.path === path && by.includes(watch.kind)) return true
    return false
  }

  /**
   * Removes one callback of a persistent watch.
   *
   * @returns whether it was the watch's last callback, so that the watch can be removed at the server.
   */
  remove(kind: PersistentWatchKind, path: string, callback: WatchCallback): boolean {
    const callbacks = this.#tables[kind].get(path)
    if (!callbacks?.delete(callback) || callbacks.size > 0) return false
    this.#tables[kind].delete(path)
    return true
  }

  /**
   * Begins to remove the recursive watch of this path.
   *
   * @returns a function to call when the server has removed the watch.
   */
  beginRemoving(path: string): () => void {
    this.#beingRemoved.add(path)
    return () => this.#beingRemoved.delete(path)
  }

  #isRecursive(path: string): boolean {
    return this.#tables.persistentRecursive.has(path) || this.#beingRemoved.has(path)
  }

  /** Calls every callback that an event concerns, once. One-shot watches are removed first. */
  fire(event: WatcherEvent): void {
    const type = TYPE_NAMES[event.type]
    if (type === undefined) return
    const parent = parentOf(event.path)
    const changesWatchedParent = (type === 'created' || type === 'deleted') && this.#isRecursive(parent)
    // Under a recursive watch, persistent watches get `children-changed` from the child's own event instead.
    const isAlsoDerived = type === 'children-changed' && this.#isRecursive(event.path)
    this.#notify(type, event.path, { includesPersistent: !isAlsoDerived })
    if (changesWatchedParent && event.path !== '/')
      this.#notify('children-changed', parent, { includesPersistent: true })
  }

  /**
   * Calls the callbacks that watch `serverPath` for this type of event.
   *
   * @param options.includesPersistent - whether to call the callbacks of persistent watches too, or only
   * those of one-shot watches. It is false if persistent watches get this event in another way (see `fire`).
   */
  #notify(
    type: WatchEvent['type'],
    serverPath: string,
    { includesPersistent }: { includesPersistent: boolean },
  ): void {
    const callbacks = new Set<WatchCallback>()
    for (const kind of FIRED_BY[type]) {
      for (const callback of this.#tables[kind].get(serverPath) ?? []) callbacks.add(callback)
      this.#tables[kind].delete(serverPath)
    }
    if (includesPersistent)
      for (const callback of this.#persistentCallbacks(type, serverPath)) callbacks.add(callback)
    const path = serverPath.slice(this.#chroot.length) || '/'
    for (const callback of callbacks) callback({ type, path })
  }

  *#persistentCallbacks(type: WatchEvent['type'], path: string): Iterable<WatchCallback> {
    yield* this.#tables.persistent.get(path) ?? []
    const recursive = this.#tables.persistentRecursive
    if (type === 'children-changed' || recursive.size === 0) return
    for (let ancestor = path; ; ancestor = parentOf(ancestor)) {
      yield* recursive.get(ancestor) ?? []
      if (ancestor === '/') return
    }
  }

  clear(): void {
    for (const table of Object.values(this.#tables)) table.clear()
  }

  /**
   * Returns all watches, split into requests of at most `bytesMax` bytes, to register them on a new
   * connection.
   */
  batches(bytesMax: number): WatchPathsByKind[] {
    // Send the persistent watches last, because ZooKeeper keeps only the last watch that is set on a path.
    const batches: WatchPathsByKind[] = []
    let bytes = Number.POSITIVE_INFINITY
    for (const kind of KINDS) {
      for (const path of this.#tables[kind].keys()) {
        bytes += encodedPathBytesMax(path)
        if (bytes > bytesMax) {
          batches.push(emptyBatch())
          bytes = encodedPathBytesMax(path)
        }
        batches.at(-1)?.[kind].push(path)
      }
    }
    return batches
  }

  /** Returns the watches of one path, or null if there are none. */
  batchOfPath(path: string): WatchPathsByKind | null {
    const batch = emptyBatch()
    const kinds = KINDS.filter((kind) => this.#tables[kind].has(path))
    for (const kind of kinds) batch[kind].push(path)
    return kinds.length === 0 ? null : batch
  }
}

const parentOf = (path: string): string => path.slice(0, path.lastIndexOf('/')) || '/'

/** A path is encoded as a length of 4 bytes, and at most 3 bytes of UTF-8 for each UTF-16 code unit. */
const encodedPathBytesMax = (path: string): number => 4 + path.length * 3

const emptyBatch = (): WatchPathsByKind => ({
  data: [],
  exist: [],
  child: [],
  persistent: [],
  persistentRecursive: [],
})
