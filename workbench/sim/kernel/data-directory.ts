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
/** If `SimDisk.keeps` is `some`, this share of crashes ends only the process. The others are power cuts. */
const PROCESS_ONLY_CRASH_SHARE = 0.25
/** The share of the retained log's files that a fault damages. */
const DAMAGED_FILE_SHARE = 0.5
/** The share of the damaged files that are deleted. The others get a flipped bit. */
const DELETED_FILE_SHARE = 0.3

const RETAINED_LOG_PATH = joinPath('/', RETAINED_LOG_FOLDER)

/** The access of an operator or an observer, which takes no time and needs no free space. */
const FROM_OUTSIDE: DiskAccess = {
  hasProcessEnded: false,
  isFull: false,
  inBackground: async (_, work) => work(),
}

/** Whether a real process exits if it meets this error while it starts. Such an error is not a bug. */
export const isReasonNotToStart = (error: unknown): error is Error =>
  error instanceof WalCorruptError || isOutOfSpaceError(error)

/**
 * The data directory of a server or a coordinator, on a simulated disk. The production code writes its log
 * and its metadata files to it. It survives restarts of its process.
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

  /** Opens the directory for the running incarnation, whose crash may then lose unsynced writes. */
  open(): DataDirectory {
    const disk = this.#disk
    const { process } = disk
    const { incarnation } = process
    // The code that writes the log and the metadata files uses promises.
    process.usesPromises = true
    process.onCrash(() => this.#crash())
    const hasEnded = () => process.incarnation !== incarnation || !process.alive
    return this.#openWith({
      get hasProcessEnded() {
        return hasEnded()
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

  /**
   * The directory as seen from outside its process: its files, its path, its id and the options of its log.
   * This object is replaced only by `wipe`, or when a copy is put back.
   */
  get atRest(): Pick<DataDirectory, 'environment' | 'path' | 'dataId' | 'wal'> {
    return this.#atRest
  }

  /** The files as a power cut would leave them now, if it kept nothing that is not synced. */
  get durableFiles(): SimFileReader {
    return new SimFileReader(this.#root, 'durable')
  }

  /** Returns the space that other software and the log leave, or undefined if the disk was never filled. */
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
        if (!access.hasProcessEnded) process.atIterationEnd(run)
      },
      // The factor spreads 32 random bits over 12 hex digits. Adding 2 ** 48 keeps the leading zeros.
      randomId: () => (2 ** 48 + this.#rng.below(2 ** 32) * 65_537).toString(16).slice(-12),
      timeInName: String,
      crc32,
      onBug: (error) => {
        if (!access.hasProcessEnded) process.bug(error)
      },
    }
    return openLockedDirectory({
      environment,
      path: '/',
      kind: this.#kind,
      id: process.name,
      release: 'simulated',
      segmentBytesMax: this.#segmentBytesMax,
      unlock: () => {},
    })
  }

  /**
   * Decides whether a crash is a power cut, and applies it. If only the process dies, its writes stay in the
   * page cache, where a later power cut may still lose them.
   */
  #crash(): void {
    const { keeps } = this.#disk
    if (keeps === 'all' || (keeps === 'some' && this.#rng.chance(PROCESS_ONLY_CRASH_SHARE))) return
    this.#root.cutPower(keeps === 'some' ? this.#rng : null)
  }

  // Faults and actions of an operator. The process must be down, unless a method says otherwise.

  /** Empties the directory. It gets a new id. */
  wipe(): void {
    this.#replaceRoot(new SimDirectory())
  }

  /** Backs up what is synced. Returns two functions: one restores `all` of the backup, one only its `log`. */
  copy(): Readonly<Record<'all' | 'log', () => void>> {
    const { dataId } = this.#atRest
    const backup = this.#root.copy()
    // The log's folder, its extent file and the retained log all have names that begin with `wal`.
    const belongsToLog = ([name]: readonly [string, unknown]) => name.startsWith('wal')
    const putLogBack = () => {
      const others = [...this.#root.cached].filter((entry) => !belongsToLog(entry))
      // A server refuses the log of a directory that was wiped since, so an operator would delete that log.
      const oldLog = dataId === this.#atRest.dataId ? [...backup.copy().cached].filter(belongsToLog) : []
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
   * @param where - `provably-synced` chooses only among segment headers and records that a sync mark covers.
   * Damage to a newer record would look like a torn write.
   */
  flipLogBit(where: 'anywhere' | 'provably-synced'): void {
    const { parts, syncedPosition } = this.#readLog()
    const candidates = parts.filter(
      ({ type, position }) =>
        where === 'anywhere' || type === 'header' || (type === 'record' && position <= syncedPosition),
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
   * @param extent - `lost` also deletes the extent file (storage/wal/extent.ts), so that nothing shows that
   * the log was longer.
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

  /** Deletes the log's folder. With `lost`, it also deletes the extent file. */
  deleteLog(extent: 'kept' | 'lost'): void {
    const { environment, wal } = this.#atRest
    environment.files.remove(wal.directory)
    if (extent === 'lost') environment.files.remove(wal.extentFile)
    const endSync = this.#root.beginSync()
    endSync()
  }

  /** Returns all parts of the log, and the position of the last record that a sync mark covers. */
  #readLog() {
    const parts = [...new LogFileReader(this.#atRest.environment.files, this.#atRest.wal).readNew()]
    const marks = parts.filter(({ type }) => type === 'sync-mark')
    return { parts, syncedPosition: marks.at(-1)?.position ?? 0 }
  }
}
