import {
  type DataDirectory,
  type LockedDirectoryOptions,
  openLockedDirectory,
} from '../../../storage/directory/directory-identity.ts'
import { isOutOfSpaceError, RETAINED_LOG_FOLDER } from '../../../storage/directory/reserve.ts'
import { crc32 } from '../../../storage/files/crc32.ts'
import { directoryBytes, joinPath, namesIn } from '../../../storage/files/directories.ts'
import type { DiskSpace } from '../../../storage/files/disk-space.ts'
import type { StorageEnvironment } from '../../../storage/files/storage-environment.ts'
import { WalCorruptError } from '../../../storage/wal/errors.ts'
import { SEGMENT_BYTES_MAX } from '../../../storage/wal/wal.ts'
import type { SimDisk } from './disk.ts'
import { type DiskAccess, SimFileReader, SimFileSystem } from './file-system.ts'
import { LogFileReader } from './log-file-reader.ts'
import { SimDirectory } from './page-cache.ts'
import type { Rng } from './rng.ts'

/** The time that a pool thread takes for work that does not wait for the disk. */
const POOL_THREAD_US = 10
/** The share of crashes that end only the process, if the disk `keeps` some writes. */
const KILL_SHARE = 0.25
/** The share of the retained log's files that a fault damages. */
const DAMAGED_FILE_SHARE = 0.5
/** The share of the damaged files that are deleted. The others get a flipped bit. */
const DELETED_FILE_SHARE = 0.3

const RETAINED_LOG_PATH = joinPath('/', RETAINED_LOG_FOLDER)

/** The access of an operator or an observer, which takes no time and needs no room. */
const FROM_OUTSIDE: DiskAccess = {
  isOver: false,
  isFull: false,
  inBackground: async (_, work) => work(),
}

/** Whether a real process exits if it meets this error while it starts. Such an error is not a bug. */
export const isReasonNotToStart = (error: unknown): error is Error =>
  error instanceof WalCorruptError || isOutOfSpaceError(error)

/**
 * The data directory of a server or a coordinator, on a simulated disk. The real log and the real small files
 * live in it. It survives restarts of its process.
 */
export class SimDataDirectory {
  readonly #disk: SimDisk
  readonly #kind: LockedDirectoryOptions['kind']
  readonly #segmentBytesMax: number
  readonly #rng: Rng
  #root = new SimDirectory()
  #atRest: DataDirectory

  /** @param segmentBytesMax - the size of a segment of the log. Default: as in production. */
  constructor(disk: SimDisk, kind: LockedDirectoryOptions['kind'], segmentBytesMax = SEGMENT_BYTES_MAX) {
    this.#disk = disk
    this.#kind = kind
    this.#segmentBytesMax = segmentBytesMax
    this.#rng = disk.process.rng.fork('files')
    this.#atRest = this.inspect()
  }

  /** Opens the directory for the running incarnation of the process. */
  open(): DataDirectory {
    const disk = this.#disk
    const { process } = disk
    const { incarnation } = process
    // The log and the small files continue in promise callbacks.
    process.usesPromises = true
    process.onCrash(() => this.#crash())
    const isOver = () => process.incarnation !== incarnation || !process.alive
    return this.#openWith({
      get isOver() {
        return isOver()
      },
      get isFull() {
        return disk.full
      },
      inBackground: (reaches, work) =>
        process.inPoolThread(work, (end) =>
          reaches === 'disk' ? disk.afterSync(end) : process.kernel.scheduler.after(POOL_THREAD_US, end),
        ),
    })
  }

  /** Opens the directory from outside its process, which may be down. */
  inspect(): DataDirectory {
    return this.#openWith(FROM_OUTSIDE)
  }

  /** The path, the id and the log's files. They change only by `wipe`, or when a copy is put back. */
  get atRest(): Pick<DataDirectory, 'environment' | 'path' | 'dataId' | 'wal'> {
    return this.#atRest
  }

  /** The files as a power cut would leave them now, if it kept nothing that is not synced. */
  get durableFiles(): SimFileReader {
    return new SimFileReader(this.#root, 'durable')
  }

  /** Returns the room that other programs and the log leave, or undefined if the disk was never filled. */
  space(): DiskSpace | undefined {
    const { space } = this.#disk
    if (space === null) return undefined
    const { environment, wal } = this.#atRest
    const logBytes =
      directoryBytes(environment.files, wal.directory) + directoryBytes(environment.files, RETAINED_LOG_PATH)
    return { ...space, freeBytes: Math.max(0, space.freeBytes - logBytes) }
  }

  #openWith(access: DiskAccess): DataDirectory {
    const { process } = this.#disk
    const environment: StorageEnvironment = {
      files: new SimFileSystem(this.#root, access),
      timers: process.timers,
      wallMs: () => process.wallMs(),
      nextIteration: (run) => {
        if (!access.isOver) process.atIterationEnd(run)
      },
      // The factor spreads 32 random bits over 12 hex digits. Adding 2 ** 48 keeps the leading zeros.
      randomId: () => (2 ** 48 + this.#rng.below(2 ** 32) * 65_537).toString(16).slice(-12),
      timeInName: String,
      crc32,
      onBug: (error) => {
        if (!access.isOver) process.bug(error)
      },
    }
    return openLockedDirectory({
      environment,
      path: '/',
      kind: this.#kind,
      id: process.name,
      version: 'simulated',
      segmentBytesMax: this.#segmentBytesMax,
      release: () => {},
    })
  }

  /** If only the process dies, its writes stay in the page cache. A later power cut may still lose them. */
  #crash(): void {
    const { keeps } = this.#disk
    if (keeps === 'all' || (keeps === 'some' && this.#rng.chance(KILL_SHARE))) return
    this.#root.cutPower(keeps === 'some' ? this.#rng : null)
  }

  // Faults and actions of an operator, while the process is down.

  /** Empties the directory. It gets a new id. */
  wipe(): void {
    this.#replaceRoot(new SimDirectory())
  }

  /** Copies what is synced. Each function puts a part of the copy back. */
  copy(): Readonly<Record<'all' | 'log', () => void>> {
    const { dataId } = this.#atRest
    const backup = this.#root.copy()
    // The log's folder, its extent file and the retained log all have names that begin with `wal`.
    const isOfLog = ([name]: readonly [string, unknown]) => name.startsWith('wal')
    const putLogBack = () => {
      const others = [...this.#root.cached].filter((entry) => !isOfLog(entry))
      // A server refuses the log of a directory that was wiped since, so an operator would delete that log.
      const oldLog = dataId === this.#atRest.dataId ? [...backup.copy().cached].filter(isOfLog) : []
      this.#replaceRoot(new SimDirectory([...others, ...oldLog]))
    }
    return { all: () => this.#replaceRoot(backup.copy()), log: putLogBack }
  }

  #replaceRoot(root: SimDirectory): void {
    this.#root = root
    this.#atRest = this.inspect()
  }

  /**
   * Flips a bit of the log.
   *
   * @param where - `provably-synced` leaves out the newest records. No later mark says that they were synced,
   * so their damage looks like a torn write.
   */
  flipLogBit(where: 'anywhere' | 'provably-synced'): void {
    const { parts, markedPosition } = this.#readLog()
    const candidates = parts.filter(
      ({ type, position }) =>
        where === 'anywhere' || type === 'header' || (type === 'record' && position <= markedPosition),
    )
    if (candidates.length === 0) return
    const { file, offset, bytes } = this.#rng.pick(candidates)
    const at = this.#rng.below(bytes.length)
    const flipped = Uint8Array.of((bytes[at] ?? 0) ^ (1 << this.#rng.below(8)))
    const handle = this.#atRest.environment.files.open(file, 'existing')
    handle.write([flipped], offset + at)
    handle.sync()
  }

  /**
   * Cuts the log off in the middle of a record. `keptShare` of the records remain.
   *
   * @param extent - if the extent file is `lost`, too, nothing shows that the log was longer.
   */
  cutLogShort(keptShare: number, extent: 'kept' | 'lost'): void {
    const { environment, wal } = this.#atRest
    const { files } = environment
    const { parts } = this.#readLog()
    const records = parts.filter(({ type }) => type === 'record')
    const cut = records[Math.floor(records.length * keptShare)]
    if (cut === undefined) return
    files.open(cut.file, 'existing').truncate(cut.offset + this.#rng.below(cut.bytes.length))
    for (const { file } of parts) if (file > cut.file) files.remove(file)
    if (extent === 'lost') files.remove(wal.extentFile)
    for (const path of [cut.file, wal.directory, '/']) files.open(path, 'to-sync').sync()
  }

  /** Deletes some files of the retained log, and flips a bit in others. The process may be running. */
  damageRetainedLog(): void {
    const { files } = this.#atRest.environment
    for (const name of namesIn(files, RETAINED_LOG_PATH).filter(() => this.#rng.chance(DAMAGED_FILE_SHARE))) {
      const file = joinPath(RETAINED_LOG_PATH, name)
      const bytes = files.read(file).slice()
      files.remove(file) // it may still be a hard link to a segment of the log, which must stay whole
      if (bytes.length === 0 || this.#rng.chance(DELETED_FILE_SHARE)) continue
      const at = this.#rng.below(bytes.length)
      bytes[at] = (bytes[at] ?? 0) ^ (1 << this.#rng.below(8))
      files.open(file, 'new').write([bytes], 0)
    }
  }

  deleteLog(extent: 'kept' | 'lost'): void {
    const { environment, wal } = this.#atRest
    environment.files.remove(wal.directory)
    if (extent === 'lost') environment.files.remove(wal.extentFile)
    const endSync = this.#root.beginSync()
    endSync()
  }

  #readLog() {
    const parts = [...new LogFileReader(this.#atRest.environment.files, this.#atRest.wal).readNew()]
    const marks = parts.filter(({ type }) => type === 'sync-mark')
    return { parts, markedPosition: marks.at(-1)?.position ?? 0 }
  }
}
