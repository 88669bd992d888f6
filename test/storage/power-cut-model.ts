/**
 * Says what a power cut may leave of a flat directory. It is harsher than a real file system: each unsynced
 * piece of a file is kept, lost, zeroed or garbage, a file has any length between its synced and its present
 * one, and each unsynced creation, renaming or deletion is kept or lost by itself.
 */
import fs from 'node:fs'
import { join } from 'node:path'
import { vi } from 'vitest'
import type { Rng } from '../../workbench/sim/kernel/rng.ts'

/** The content of each file, by name. */
export type DirectoryImage = ReadonlyMap<string, Buffer>

type WriteDone = (error: null, written: number) => void

export class PowerCutModel {
  readonly #directory: string
  /** Each file stays open, so that it can be read after its deletion, and its inode is not reused. */
  readonly #descriptors = new Map<number, number>()
  readonly #syncedBytes = new Map<number, Buffer>()
  #syncedNames: ReadonlyMap<string, number>
  #syncCount = 0
  /** The number of the newest sync that has ended, by inode. */
  readonly #newestEndedSyncs = new Map<number, number>()

  /**
   * Takes the present files as synced, and replaces the syncs and background writes of `fs` until `close`.
   * They end after a random number of event loop iterations, so a run depends on `rng` alone.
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
    const write = (fd: number, bytes: Buffer, from: number, length: number, at: number, done: WriteDone) =>
      later(rng.below(4), () => done(null, fs.writeSync(fd, bytes, from, length, at)))
    vi.spyOn(fs, 'write').mockImplementation(write as unknown as typeof fs.write)
  }

  /** A sync covers only what was there when it began. It never undoes a sync that began later. */
  #beginSync(fd: number): () => void {
    const names = this.#names()
    const { ino } = fs.fstatSync(fd)
    const isDirectory = ino === fs.statSync(this.#directory).ino
    if (!isDirectory && !this.#descriptors.has(ino)) return () => {}
    const bytes = isDirectory ? null : this.#bytes(ino)
    const number = ++this.#syncCount
    return () => {
      if (number < (this.#newestEndedSyncs.get(ino) ?? 0)) return
      this.#newestEndedSyncs.set(ino, number)
      if (bytes === null) this.#syncedNames = names
      else this.#syncedBytes.set(ino, bytes)
    }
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
