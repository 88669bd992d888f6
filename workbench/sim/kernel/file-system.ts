import { baseName, parentPath } from '../../../storage/files/directories.ts'
import type { FileSystem, OpenFile, OpenMode } from '../../../storage/files/storage-environment.ts'
import { SimDirectory, SimFile, type SimInode } from './page-cache.ts'

/** How the user of a file system reaches its disk. */
export interface DiskAccess {
  /** Whether the process has ended. Its last promise callbacks may still run, and must change nothing. */
  readonly hasProcessEnded: boolean
  /** Whether every write fails. */
  readonly isFull: boolean
  /**
   * Does work in a pool thread.
   *
   * @param reaches - with `disk`, the work takes as long as a sync. With `page-cache`, it is quick.
   */
  inBackground<Result>(reaches: 'disk' | 'page-cache', work: () => Result): Promise<Result>
}

/** The reading part of a simulated file system. Paths begin at `root`. */
export class SimFileReader implements Pick<FileSystem, 'read' | 'size' | 'list'> {
  readonly #root: SimDirectory
  readonly #state: 'cached' | 'durable'

  /** @param state - `durable` shows what would survive a power cut now. */
  constructor(root: SimDirectory, state: 'cached' | 'durable') {
    this.#root = root
    this.#state = state
  }

  /** Returns a file's bytes. They are not a copy, so they are valid only until the file changes. */
  read(path: string): Uint8Array {
    return this.file(path)[this.#state].bytes
  }

  /** Returns a file's length in bytes, 0 for a directory, or null if the path does not exist. */
  size(path: string): number | null {
    const inode = this.find(path)
    if (inode === undefined) return null
    return inode instanceof SimFile ? inode[this.#state].length : 0
  }

  list(path: string): string[] {
    return [...this.directory(path)[this.#state].keys()].sort()
  }

  find(path: string): SimInode | undefined {
    if (path === '/') return this.#root
    const parent = this.find(parentPath(path))
    return parent instanceof SimDirectory ? parent[this.#state].get(baseName(path)) : undefined
  }

  file(path: string): SimFile {
    const inode = this.find(path)
    if (inode instanceof SimFile) return inode
    throw systemError('ENOENT', `no such file, ${path}`)
  }

  directory(path: string): SimDirectory {
    const inode = this.find(path)
    if (inode instanceof SimDirectory) return inode
    throw systemError('ENOENT', `no such directory, ${path}`)
  }
}

/** A file system on a simulated disk. A blocking call takes no time, so no crash falls between two calls. */
export class SimFileSystem extends SimFileReader implements FileSystem {
  readonly #access: DiskAccess

  constructor(root: SimDirectory, access: DiskAccess) {
    super(root, 'cached')
    this.#access = access
  }

  /** Opens a file. A process that has ended gets an empty file that is in no directory. */
  open(path: string, mode: OpenMode): OpenFile {
    if (this.#access.hasProcessEnded) return this.#createHandle(new SimFile())
    const found = this.find(path)
    if (mode === 'to-sync' && found !== undefined) return this.#createHandle(found)
    const creates = mode === 'new' || (found === undefined && (mode === 'any' || mode === 'emptied'))
    if (creates) this.#add(path, new SimFile())
    const handle = this.#createHandle(this.file(path))
    if (mode === 'emptied') handle.truncate(0)
    return handle
  }

  createDirectory(path: string): void {
    this.#add(path, new SimDirectory())
  }

  /** Renames a file within its directory. A move to another directory is not simulated. */
  rename(from: string, to: string): void {
    if (this.#access.hasProcessEnded) return
    const file = this.file(from)
    this.directory(parentPath(to)).change((entries) => {
      entries.delete(baseName(from))
      entries.set(baseName(to), file)
    })
  }

  renameAsync(from: string, to: string): Promise<void> {
    return this.#access.inBackground('page-cache', () => this.rename(from, to))
  }

  link(from: string, to: string): void {
    this.#add(to, this.file(from))
  }

  remove(path: string): void {
    if (this.#access.hasProcessEnded || this.find(path) === undefined) return
    this.directory(parentPath(path)).change((entries) => entries.delete(baseName(path)))
  }

  #add(path: string, inode: SimInode): void {
    if (this.#access.hasProcessEnded) return
    if (this.find(path) !== undefined) throw systemError('EEXIST', `file already exists, ${path}`)
    this.directory(parentPath(path)).change((entries) => entries.set(baseName(path), inode))
  }

  #createHandle(inode: SimInode): OpenFile {
    const access = this.#access
    let isOpen = true
    const requireOpen = (): SimInode => {
      if (!isOpen) throw systemError('EBADF', 'the file is closed')
      return access.hasProcessEnded ? new SimFile() : inode
    }
    const requireFile = (): SimFile => {
      const found = requireOpen()
      if (found instanceof SimFile) return found
      throw systemError('EISDIR', 'a directory cannot be written')
    }
    const write = (bytes: Uint8Array, position: number): number => {
      // Even an overwrite needs free space, as on a file system that copies on write.
      if (access.isFull && !access.hasProcessEnded) throw systemError('ENOSPC', 'no space left on device')
      const copy = bytes.slice()
      requireFile().change((content) => content.write(copy, position))
      return copy.length
    }
    return {
      write: (buffers, position) => {
        let at = position
        for (const bytes of buffers) at += write(bytes, at)
      },
      writeAsync: (bytes, position) => access.inBackground('page-cache', () => write(bytes, position)),
      readAsync: (length, position) =>
        access.inBackground('disk', () => requireFile().cached.bytes.slice(position, position + length)),
      truncate: (length) => requireFile().change((content) => content.resize(length)),
      sync: () => {
        const endSync = requireOpen().beginSync()
        endSync()
      },
      syncAsync: () => {
        const endSync = requireOpen().beginSync()
        return access.inBackground('disk', () => {
          requireOpen()
          endSync()
        })
      },
      close: () => {
        isOpen = false
      },
    }
  }
}

const systemError = (code: string, what: string) => Object.assign(new Error(`${code}: ${what}`), { code })
