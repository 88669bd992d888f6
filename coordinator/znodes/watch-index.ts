import { parentPath, ROOT_ZNODE_PATH } from './paths.ts'

/**
 * The modes of a watch, as bits. A `standard` watch is one-shot. A connection may watch one path in several
 * modes at once.
 */
export const WATCH_MODES = { standard: 1, persistent: 2, recursive: 4 } as const
export type WatchMode = (typeof WATCH_MODES)[keyof typeof WATCH_MODES]

const NO_WATCHERS: ReadonlySet<number> = new Set()
export const ALL_MODES = WATCH_MODES.standard | WATCH_MODES.persistent | WATCH_MODES.recursive

/** The watches of one connection. `bytes` is the total length of their paths. */
interface ConnectionWatches {
  readonly paths: Set<string>
  bytes: number
}

/**
 * One table of watches. It maps each path to its connections and their modes, and each connection to its
 * paths.
 */
export class WatchIndex {
  /** Maps each path to the mode bits of each connection that watches it. */
  readonly #byPath = new Map<string, Map<number, number>>()
  readonly #byConnection = new Map<number, ConnectionWatches>()
  #count = 0
  #bytes = 0
  /** Number of recursive watches. While it is 0, `take` need not check a path's ancestors. */
  #recursiveCount = 0

  /** Number of watches. Each pair of a path and a connection counts once. */
  get count(): number {
    return this.#count
  }

  /** Total length of the paths of all watches. */
  get bytes(): number {
    return this.#bytes
  }

  countOf(connection: number): number {
    return this.#byConnection.get(connection)?.paths.size ?? 0
  }

  bytesOf(connection: number): number {
    return this.#byConnection.get(connection)?.bytes ?? 0
  }

  has(path: string, connection: number, modes: number = ALL_MODES): boolean {
    return ((this.#byPath.get(path)?.get(connection) ?? 0) & modes) !== 0
  }

  add(path: string, connection: number, mode: WatchMode): void {
    let watchers = this.#byPath.get(path)
    if (watchers === undefined) {
      watchers = new Map()
      this.#byPath.set(path, watchers)
    }
    const modes = watchers.get(connection)
    if (modes === undefined) this.#addToConnection(path, connection)
    this.#updateRecursiveCount(modes ?? 0, (modes ?? 0) | mode)
    watchers.set(connection, (modes ?? 0) | mode)
  }

  #addToConnection(path: string, connection: number): void {
    let watches = this.#byConnection.get(connection)
    if (watches === undefined) {
      watches = { paths: new Set(), bytes: 0 }
      this.#byConnection.set(connection, watches)
    }
    watches.paths.add(path)
    watches.bytes += path.length
    this.#bytes += path.length
    this.#count += 1
  }

  /** Removes these modes from one watch. Returns false if the watch had none of them. */
  remove(path: string, connection: number, modes: number = ALL_MODES): boolean {
    const watchers = this.#byPath.get(path)
    const before = watchers?.get(connection) ?? 0
    if (watchers === undefined || (before & modes) === 0) return false
    const after = before & ~modes
    this.#updateRecursiveCount(before, after)
    if (after !== 0) watchers.set(connection, after)
    else {
      watchers.delete(connection)
      if (watchers.size === 0) this.#byPath.delete(path)
      this.#removeFromConnection(path, connection)
    }
    return true
  }

  #removeFromConnection(path: string, connection: number): void {
    const watches = this.#byConnection.get(connection)
    if (watches === undefined) return
    watches.paths.delete(path)
    watches.bytes -= path.length
    this.#bytes -= path.length
    this.#count -= 1
    if (watches.paths.size === 0) this.#byConnection.delete(connection)
  }

  #updateRecursiveCount(modesBefore: number, modesAfter: number): void {
    if ((modesBefore & WATCH_MODES.recursive) !== 0) this.#recursiveCount -= 1
    if ((modesAfter & WATCH_MODES.recursive) !== 0) this.#recursiveCount += 1
  }

  /**
   * Returns the connections to notify of a change of this znode, once each, and removes their one-shot
   * watches. First come the znode's own watchers, then the recursive watchers of its ancestors, nearest
   * first. The cost depends on the depth of the path, not on the number of watches.
   */
  take(path: string): ReadonlySet<number> {
    const own = this.#byPath.get(path)
    if (own === undefined && this.#recursiveCount === 0) return NO_WATCHERS
    const toNotify = new Set<number>()
    for (const [connection, modes] of own ?? []) {
      toNotify.add(connection)
      if ((modes & WATCH_MODES.standard) !== 0) this.remove(path, connection, WATCH_MODES.standard)
    }
    if (this.#recursiveCount === 0) return toNotify
    for (let at = path; at !== ROOT_ZNODE_PATH;) {
      at = parentPath(at)
      for (const [connection, modes] of this.#byPath.get(at) ?? [])
        if ((modes & WATCH_MODES.recursive) !== 0) toNotify.add(connection)
    }
    return toNotify
  }

  /** Removes all watches of a connection. */
  drop(connection: number): void {
    for (const path of [...(this.#byConnection.get(connection)?.paths ?? [])]) this.remove(path, connection)
  }

  connections(): Iterable<number> {
    return this.#byConnection.keys()
  }

  paths(): Iterable<string> {
    return this.#byPath.keys()
  }

  pathsOf(connection: number): Iterable<string> {
    return this.#byConnection.get(connection)?.paths ?? []
  }
}
