import { asError } from '../../runtime/as-error.ts'
import { DamagedFilesError } from '../files/damaged-files-error.ts'

/** Records of the log that were synced, and so may have been acknowledged, cannot be read. */
export class WalCorruptError extends DamagedFilesError {
  /**
   * @param name - the damaged segment's file. If `offset` is null, it names the log, as in `of chain c0`.
   * @param offset - the damaged byte in the segment. Null if the checksums match, but the records are invalid.
   */
  constructor(name: string, offset: number | null, what: string) {
    const place =
      offset === null ? `the log ${name} is corrupt` : `log segment ${name} is corrupt at byte ${offset}`
    super(
      `${place}: ${what}`,
      'Acknowledged records may be lost, so this process refuses to start. Keep its directory: ' +
        'it may hold the last copy. Do not start the process empty under the same id, because it would forget ' +
        'what it has promised. "Corrupt log" in docs/operating/DAMAGED-FILES.md says how to replace it.',
    )
    this.name = 'WalCorruptError'
  }
}

/** A segment in the log's directory belongs to another log, for example that of another server. */
export class WalForeignError extends Error {
  readonly file: string

  constructor(file: string, what: string) {
    super(`log segment ${file} cannot be used here: ${what}. Point this server at its own data directory.`)
    this.name = 'WalForeignError'
    this.file = file
  }
}

/**
 * A write or sync of the log has failed. Nothing becomes durable after that, because it is unsafe to retry a
 * failed fsync.
 */
export class WalFailedError extends Error {
  constructor(directory: string, cause: unknown) {
    super(`the log in ${directory} cannot be written: ${asError(cause).message}`, { cause })
    this.name = 'WalFailedError'
  }
}
