/**
 * Says what a power cut may leave of a flat directory. It is harsher than a real file system: each unsynced
 * piece of a file is kept, lost, zeroed or garbage, a file has any length between its synced and its present
 * one, and each unsynced creation, renaming or deletion is kept or lost by itself.
 */
import fs from 'node:fs'
import { join } from 'node:path'
import { vi } from 'vitest'
import type { Rng } from '../../../sim/kernel/rng.ts'

/** The content of each file, by name. */
export type DirectoryImage = ReadonlyMap<string, Buffer>

export class PowerCutModel {
  readonly #directory: string
  /** Each file stays open, so that it can be read after its deletion, and its inode is not reused. */
  readonly #descriptors = new Map<number, number>()
  readonly #syncedBytes = new Map<number, Buffer>()
  #syncedNames: ReadonlyMap<string, number>

  /**
   * Takes the present files as synced, and replaces all syncs of `fs` until `close`.
   *
   * @param onSync - called before and after each sync.
   */
  constructor(directory: string, rng: Rng, onSync: () => void) {
    this.#directory = directory
    this.#syncedNames = this.#names()
    for (const inode of this.#syncedNames.values()) this.#syncedBytes.set(inode, this.#bytes(inode))
    const begin = (fd: number) => {
      onSync()
      const finish = this.#beginSync(fd)
      return () => {
        onSync()
        finish()
        onSync()
      }
    }
    const later = (iterations: number, run: () => void): unknown =>
      setImmediate(() => (iterations === 0 ? run() : later(iterations - 1, run)))
    vi.spyOn(fs, 'fsyncSync').mockImplementation((fd) => begin(fd)())
    for (const name of ['fsync', 'fdatasync'] as const)
      vi.spyOn(fs, name).mockImplementation((fd, done) => {
        const finish = begin(fd)
        later(rng.below(4), () => {
          finish()
          done(null)
        })
      })
  }

  /** A sync covers only what was there when it began. */
  #beginSync(fd: number): () => void {
    const names = this.#names()
    const { ino } = fs.fstatSync(fd)
    if (ino === fs.statSync(this.#directory).ino)
      return () => {
        this.#syncedNames = names
      }
    if (!this.#descriptors.has(ino)) return () => {}
    const bytes = this.#bytes(ino)
    return () => void this.#syncedBytes.set(ino, bytes)
  }

  cut(rng: Rng): DirectoryImage {
    const names = this.#names()
    const image = new Map<string, Buffer>()
    for (const name of new Set([...this.#syncedNames.keys(), ...names.keys()])) {
      const inode = (rng.chance(0.5) ? names : this.#syncedNames).get(name)
      if (inode === undefined) continue
      image.set(name, tear(this.#syncedBytes.get(inode) ?? Buffer.alloc(0), this.#bytes(inode), rng))
    }
    return image
  }

  close(): void {
    vi.restoreAllMocks()
    for (const fd of this.#descriptors.values()) fs.closeSync(fd)
  }

  #names(): Map<string, number> {
    const names = new Map<string, number>()
    for (const name of fs.readdirSync(this.#directory)) {
      const path = join(this.#directory, name)
      const { ino } = fs.statSync(path)
      if (!this.#descriptors.has(ino)) this.#descriptors.set(ino, fs.openSync(path, 'r'))
      names.set(name, ino)
    }
    return names
  }

  #bytes(inode: number): Buffer {
    const fd = this.#descriptors.get(inode) ?? -1
    const bytes = Buffer.alloc(fs.fstatSync(fd).size)
    fs.readSync(fd, bytes, 0, bytes.length, 0)
    return bytes
  }
}

function tear(synced: Buffer, present: Buffer, rng: Rng): Buffer {
  const [shorter, longer] = [Math.min(synced.length, present.length), Math.max(synced.length, present.length)]
  const [before, after] = [Buffer.concat([synced], longer), Buffer.concat([present], longer)]
  const torn = Buffer.from(before)
  const pieceBytes = rng.pick([100, 512, 4096])
  const keptShare = rng.pick([0, 0.5, 0.9, 1])
  for (let from = 0; from < longer; from += pieceBytes) {
    const to = Math.min(longer, from + pieceBytes)
    if (before.compare(after, from, to, from, to) === 0) continue
    const filler = rng.pick([null, null, 0, 0xa5])
    if (rng.chance(keptShare)) after.copy(torn, from, from, to)
    else if (filler !== null)
      for (let at = from; at < to; at++) if (before[at] !== after[at]) torn[at] = filler
  }
  return torn.subarray(0, rng.pick([shorter, longer, shorter + rng.below(longer - shorter + 1)]))
}
