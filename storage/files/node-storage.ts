/** The files, timers and random numbers of this machine, for the log and the small files. */
import { randomUUID } from 'node:crypto'
import fs from 'node:fs'
import { dirname, resolve } from 'node:path'
import { crc32 } from 'node:zlib'
import { crashOnBug } from '../../client/crash-on-bug.ts'
import { nodeEventLoop } from '../../transport/node-timers.ts'
import { syncPath } from './directories.ts'
import { removePath } from './large-files.ts'
import type { FileSystem, OpenFile, OpenMode, StorageEnvironment } from './storage-environment.ts'

const FLAGS: Readonly<Record<OpenMode, string | number>> = {
  new: 'wx',
  emptied: 'w',
  any: fs.constants.O_WRONLY | fs.constants.O_CREAT,
  existing: 'r+',
  'to-read': 'r',
  'to-sync': 'r',
}

export const nodeFiles: FileSystem = {
  open: (path, mode) => new NodeFile(fs.openSync(path, FLAGS[mode])),
  read: (path) => fs.readFileSync(path),
  size: (path) => fs.statSync(path, { throwIfNoEntry: false })?.size ?? null,
  list: (directory) => fs.readdirSync(directory),
  createDirectory: (path) => fs.mkdirSync(path),
  rename: (from, to) => fs.renameSync(from, to),
  renameAsync: (from, to) => fs.promises.rename(from, to),
  link: (from, to) => fs.linkSync(from, to),
  remove: removePath,
}

export const nodeStorage: StorageEnvironment = {
  ...nodeEventLoop,
  files: nodeFiles,
  randomId: randomUUID,
  timeInName: (wallMs) => new Date(wallMs).toISOString().replace(/[-:.]/g, ''),
  crc32,
  onBug: crashOnBug,
}

/** Creates a directory and its missing parents, so that they survive a power cut. */
export function createDirectoryDurably(path: string, mode?: number): void {
  const firstCreated = fs.mkdirSync(resolve(path), { recursive: true, mode })
  if (firstCreated === undefined) return
  for (let created = resolve(path); created.length >= firstCreated.length; created = dirname(created))
    syncPath(nodeFiles, dirname(created))
}

class NodeFile implements OpenFile {
  readonly #fd: number

  constructor(fd: number) {
    this.#fd = fd
  }

  /** After a partial write the rest is retried, which throws if the disk is full. */
  write(buffers: readonly Uint8Array[], position: number): void {
    let rest = buffers.slice()
    let at = position
    while (rest.length > 0) {
      let written = fs.writevSync(this.#fd, rest, at)
      at += written
      while (rest[0] !== undefined && written >= rest[0].length) {
        written -= rest[0].length
        rest = rest.slice(1)
      }
      if (rest[0] !== undefined && written > 0) rest[0] = rest[0].subarray(written)
    }
  }

  writeAsync(bytes: Uint8Array, position: number): Promise<number> {
    return new Promise((done, fail) =>
      fs.write(this.#fd, bytes, 0, bytes.length, position, (error, written) =>
        error ? fail(error) : done(written),
      ),
    )
  }

  readAsync(length: number, position: number): Promise<Uint8Array> {
    const bytes = new Uint8Array(length)
    return new Promise((done, fail) =>
      fs.read(this.#fd, bytes, 0, length, position, (error, read) =>
        error ? fail(error) : done(bytes.subarray(0, read)),
      ),
    )
  }

  truncate(bytes: number): void {
    fs.ftruncateSync(this.#fd, bytes)
  }

  sync(): void {
    fs.fsyncSync(this.#fd)
  }

  syncAsync(what: 'all' | 'data'): Promise<void> {
    const sync = what === 'all' ? fs.fsync : fs.fdatasync
    return new Promise((done, fail) => sync(this.#fd, (error) => (error ? fail(error) : done())))
  }

  close(): void {
    fs.closeSync(this.#fd)
  }
}
