/**
 * The log is corrupt in a part that may have been acknowledged. The process must not continue with this log.
 */
export class WalCorruptError extends Error {
  readonly file: string
  readonly offset: number

  constructor(file: string, offset: number, what: string) {
    super(
      `log segment ${file} is corrupt at byte ${offset}: ${what}. Records that were already acknowledged may be lost, ` +
        'so this server refuses to start with it. Repair: check the disk, move the whole data directory away, and start the ' +
        'server again with an empty one: it rejoins and copies everything from the others. (A coordinator only while all others ' +
        'are up and stay up until it has caught up: it has also forgotten how it voted. See docs/OPERATIONS.md.)',
    )
    this.name = 'WalCorruptError'
    this.file = file
    this.offset = offset
  }
}

/** A file (segment) in the log's directory belongs to another log, for example that of another server. */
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
    super(
      `the log in ${directory} cannot be written: ${cause instanceof Error ? cause.message : String(cause)}`,
      { cause },
    )
    this.name = 'WalFailedError'
  }
}
