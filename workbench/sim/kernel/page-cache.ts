/**
 * The files and directories of a simulated disk. Each has two states: the one that programs see, and the one
 * that would survive a power cut. The changes between them wait for a sync.
 */
import type { Rng } from './rng.ts'

/** A disk writes a sector whole or not at all. */
const SECTOR_BYTES = 512

abstract class CachedInode<State> {
  cached: State
  durable: State
  protected unsynced: ((state: State) => void)[] = []
  #changeCount = 0

  constructor(cached: State, durable: State) {
    this.cached = cached
    this.durable = durable
  }

  change(apply: (state: State) => void): void {
    apply(this.cached)
    this.unsynced.push(apply)
    this.#changeCount++
  }

  /**
   * Begins a sync, and returns a function that ends it. Only changes from before this call become durable.
   */
  beginSync(): () => void {
    const covered = this.#changeCount
    return () => {
      const count = this.unsynced.length - (this.#changeCount - covered)
      for (const apply of this.unsynced.splice(0, count)) apply(this.durable)
    }
  }
}

export class FileContent {
  #buffer: Uint8Array
  length: number

  constructor(bytes = new Uint8Array(0)) {
    this.#buffer = bytes
    this.length = bytes.length
  }

  get bytes(): Uint8Array {
    return this.#buffer.subarray(0, this.length)
  }

  write(bytes: Uint8Array, position: number): void {
    this.resize(Math.max(this.length, position + bytes.length))
    this.#buffer.set(bytes, position)
  }

  /** Cuts the file, or extends it with zeros. */
  resize(length: number): void {
    if (length > this.#buffer.length) {
      const grown = new Uint8Array(Math.max(length, 2 * this.#buffer.length))
      grown.set(this.bytes)
      this.#buffer = grown
    }
    this.#buffer.fill(0, length, this.length)
    this.length = length
  }
}

export class SimFile extends CachedInode<FileContent> {
  constructor(bytes: Uint8Array = new Uint8Array(0)) {
    super(new FileContent(bytes.slice()), new FileContent(bytes.slice()))
  }

  /**
   * Keeps the first few unsynced changes. Half of the time it also keeps random sectors of the later ones,
   * because a system writes its cache in any order. So a write may be torn, or lie behind a hole.
   *
   * @param rng - null if nothing unsynced is kept.
   */
  cutPower(rng: Rng | null): void {
    if (this.unsynced.length === 0) return
    if (rng !== null) {
      for (const apply of this.unsynced.slice(0, rng.below(this.unsynced.length + 1))) apply(this.durable)
      const newest = rng.chance(0.5) ? this.cached.bytes : new Uint8Array(0)
      for (let at = 0; at < newest.length; at += SECTOR_BYTES)
        if (rng.chance(0.5)) this.durable.write(newest.subarray(at, at + SECTOR_BYTES), at)
    }
    this.unsynced = []
    this.cached = new FileContent(this.durable.bytes.slice())
  }

  /** Returns another file with what would survive a power cut now. */
  copy(): SimFile {
    return new SimFile(this.durable.bytes)
  }
}

export type SimInode = SimFile | SimDirectory

export class SimDirectory extends CachedInode<Map<string, SimInode>> {
  constructor(entries: readonly (readonly [string, SimInode])[] = []) {
    super(new Map(entries), new Map(entries))
  }

  /** Keeps a random part of the unsynced creations, renames and deletions, here and in everything below. */
  cutPower(rng: Rng | null): void {
    for (const apply of this.unsynced.splice(0)) if (rng?.chance(0.5)) apply(this.durable)
    this.cached = new Map(this.durable)
    for (const inode of this.cached.values()) inode.cutPower(rng)
  }

  copy(): SimDirectory {
    return new SimDirectory(Array.from(this.durable, ([name, inode]) => [name, inode.copy()]))
  }
}
