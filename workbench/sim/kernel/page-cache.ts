/**
 * The files and directories of a simulated disk. Each has two states: processes see the `cached` one, and
 * the `durable` one would survive a power cut. The changes between them wait for a sync.
 */
import type { Rng } from './rng.ts'

/** A disk writes a sector whole or not at all. */
const SECTOR_BYTES = 512
/** The share of power cuts before which a file's sectors were written back out of order. */
const OUT_OF_ORDER_SHARE = 0.5
/** The probability that such a sector, or an unsynced change of a directory, survives a power cut. */
const SURVIVAL_PROBABILITY = 0.5

/** A file or a directory, with its two states and the changes that are not synced yet. */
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
    const changeCountAtBegin = this.#changeCount
    return () => {
      const count = this.unsynced.length - (this.#changeCount - changeCountAtBegin)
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
   * Simulates a power cut. A random prefix of the unsynced changes survives. Random sectors of the later ones
   * may survive too, because an operating system writes its cache back in any order. So a write may be torn,
   * or survive although an earlier write is lost.
   *
   * @param rng - null if nothing unsynced is kept.
   */
  cutPower(rng: Rng | null): void {
    if (this.unsynced.length === 0) return
    if (rng !== null) {
      for (const apply of this.unsynced.slice(0, rng.below(this.unsynced.length + 1))) apply(this.durable)
      const newest = rng.chance(OUT_OF_ORDER_SHARE) ? this.cached.bytes : new Uint8Array(0)
      for (let at = 0; at < newest.length; at += SECTOR_BYTES)
        if (rng.chance(SURVIVAL_PROBABILITY)) this.durable.write(newest.subarray(at, at + SECTOR_BYTES), at)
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

  /**
   * Simulates a power cut for this directory and all that it contains. A random part of the unsynced
   * creations, renames and deletions survives, or none if `rng` is null.
   */
  cutPower(rng: Rng | null): void {
    for (const apply of this.unsynced.splice(0)) if (rng?.chance(SURVIVAL_PROBABILITY)) apply(this.durable)
    this.cached = new Map(this.durable)
    for (const inode of this.cached.values()) inode.cutPower(rng)
  }

  /** Returns a deep copy of what is synced. */
  copy(): SimDirectory {
    return new SimDirectory(Array.from(this.durable, ([name, inode]) => [name, inode.copy()]))
  }
}
