/** Reads and checks a backup. */

import { createHash } from 'node:crypto'
import { createReadStream, fstatSync } from 'node:fs'
import * as v from 'valibot'
import {
  BACKUP_FORMAT_WITH_WARNINGS,
  BACKUP_MAGIC_BYTES,
  type BackupBlock,
  type BackupChainHeader,
  type BackupChainTrailer,
  BackupDamagedError,
  type BackupHeader,
  type BackupTrailer,
  backupChainHeaderSchema,
  backupChainTrailerSchema,
  backupHeaderSchema,
  backupTrailerSchema,
  countItemsAndKeysInBlock,
  parseJsonBlock,
  readBlocks,
  savedZnodesSchema,
} from '../../server/data/backup/format.ts'
import { openImportInput } from '../files/input.ts'
import { spoolToTempFile } from '../records/temp-file.ts'

const READ_CHUNK_BYTES = 512 * 1024

export interface BackupInput {
  readonly name: string
  /** Null for a pipe, whose size is not known. */
  readonly bytes: number | null
  /** Returns the bytes that follow `BACKUP_MAGIC_BYTES`. */
  read(): AsyncIterable<Buffer>
}

/**
 * Opens a file, a pipe, or `-` for standard input. A file stays open, so each pass reads the same one.
 * @param options.isReadTwice - keeps the bytes of a pipe in a temporary file.
 * @throws {BackupDamagedError} the input is not a backup.
 */
export async function openBackup(path: string, { isReadTwice = false } = {}): Promise<BackupInput> {
  const start = BACKUP_MAGIC_BYTES.length
  const { name, file, first, chunks, close } = await openImportInput(path, start)
  if (!first.subarray(0, start).equals(BACKUP_MAGIC_BYTES)) {
    close()
    const why = first.length === 0 ? 'it is empty' : 'its first bytes are wrong'
    throw new BackupDamagedError(`${name} is not a Catenary backup: ${why}`)
  }
  if (file === null && !isReadTwice) return { name, bytes: null, read: () => skipBytes(start, chunks) }
  const fd = file?.fd ?? (await spoolToTempFile(chunks))
  const options = { fd, start, autoClose: false, highWaterMark: READ_CHUNK_BYTES }
  return { name, bytes: fstatSync(fd).size, read: () => createReadStream('', options) }
}

async function* skipBytes(count: number, chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void> {
  let left = count
  for await (const chunk of chunks) {
    yield chunk.subarray(left)
    left = Math.max(0, left - chunk.length)
  }
}

/** Says which znodes a backup lacks, or returns null. The caller puts the backup's name before the text. */
export function describeMissingParts({ znodes, znodesLeftOut = 0 }: BackupHeader): string | null {
  if (znodes === undefined) return 'has only keys: it lacks the users, settings and znodes'
  return znodesLeftOut === 0 ? null : `lacks ${znodesLeftOut} znodes that could not be read`
}

/** Lists why a backup's data may be wrong. The caller puts the backup's name before each text. */
export function describeBackupWarnings({
  isStale,
  chainsLeftOut = [],
  unfinishedRestores = [],
}: BackupHeader): string[] {
  const warnings: string[] = []
  if (isStale)
    warnings.push(
      'is stale: it may lack acknowledged writes, and may hold writes that were never acknowledged',
    )
  if (chainsLeftOut.length > 0)
    warnings.push(
      `lacks all keys of ${chainsLeftOut.join(', ')}: no server that answered had a complete copy`,
    )
  for (const name of new Set(unfinishedRestores.map(({ backup }) => backup)))
    warnings.push(
      `was taken before the restore of ${name} had ended, so it may hold only a part of that data`,
    )
  return warnings
}

/** Whether a backup is *whole*: it lacks nothing, and has every write acknowledged before it began. */
export const isWholeBackup = (header: BackupHeader): boolean =>
  describeMissingParts(header) === null && describeBackupWarnings(header).length === 0

/** Reads only the header of a file. The rest may be damaged or missing. */
export async function readBackupHeader(path: string): Promise<BackupHeader> {
  const start = BACKUP_MAGIC_BYTES.length
  for await (const block of readBlocks(createReadStream(path, { start }), start))
    if (block.type === 'head') return parseHeader(block)
  throw new BackupDamagedError('its header is missing')
}

/** The output of `catenary backup verify --json`. `head` and `end` are named after their blocks. */
export interface BackupSummary {
  readonly head: BackupHeader
  readonly chains: readonly BackupChainHeader[]
  readonly end: BackupTrailer
  readonly bytes: number
}

/** Sums the key counts of all chains in a backup. A collection, such as a hash, counts as one key. */
export const countBackupKeys = (chains: readonly BackupChainHeader[]): number =>
  chains.reduce((sum, { keys }) => sum + keys, 0)

interface BackupReadCallbacks {
  /** Called with the size of each block. */
  readonly onBytes?: (count: number) => void
  /** Called with the number of keys in each block that has any. */
  readonly onKeys?: (count: number) => void
  readonly onBlock?: (block: BackupBlock) => Promise<void>
}

/**
 * Reads a backup to its end, and checks its checksums, its counts, its SHA-256, and that nothing is missing.
 * @throws {BackupDamagedError} with a message that says what is wrong, and where.
 */
export async function readAndVerifyBackup(
  input: BackupInput,
  { onBytes, onKeys, onBlock }: BackupReadCallbacks = {},
): Promise<BackupSummary> {
  const checker = new BlockSequenceChecker()
  const hash = createHash('sha256').update(BACKUP_MAGIC_BYTES)
  let bytes = BACKUP_MAGIC_BYTES.length
  try {
    for await (const block of readBlocks(input.read(), BACKUP_MAGIC_BYTES.length)) {
      const keys = checker.check(block, () => hash.copy().digest('hex'))
      if (keys > 0) onKeys?.(keys)
      hash.update(block.bytes)
      bytes += block.bytes.length
      onBytes?.(block.bytes.length)
      await onBlock?.(block)
    }
    return { ...checker.finish(), bytes }
  } catch (error) {
    if (!(error instanceof BackupDamagedError)) throw error
    throw new BackupDamagedError(`${input.name}: ${error.message}`)
  }
}

/**
 * Checks that the blocks of a backup file come in a valid order, and that the counts stored in the file match
 * its content.
 */
class BlockSequenceChecker {
  #header: BackupHeader | null = null
  #currentChain: BackupChainHeader | null = null
  #chains: BackupChainHeader[] = []
  /** Number of items and keys of the current chain that have been read so far. */
  #chainCounts = { items: 0, keys: 0 }
  #itemCount = 0
  #znodeCount = 0
  #trailer: BackupTrailer | null = null

  /**
   * Checks the next block, and returns the number of keys in it.
   * @param sha256 - returns the hash of all bytes before this block.
   */
  check(block: BackupBlock, sha256: () => string): number {
    if (this.#trailer !== null) throw new BackupDamagedError('there is data after its end')
    const expectsHeader = this.#header === null
    if ((block.type === 'head') !== expectsHeader)
      throw new BackupDamagedError('its header is missing or misplaced')
    const belongsInChain = block.type === 'items' || block.type === 'chain-end'
    const isInChain = this.#currentChain !== null
    if (belongsInChain !== isInChain) throw new BackupDamagedError(`a block "${block.type}" is misplaced`)
    switch (block.type) {
      case 'head':
        this.#header = parseHeader(block)
        return 0
      case 'znodes':
        if (this.#chains.length > 0) throw new BackupDamagedError('znodes come after the data of a chain')
        this.#znodeCount += parseJsonBlock(savedZnodesSchema, block).length
        return 0
      case 'chain':
        this.#currentChain = parseJsonBlock(backupChainHeaderSchema, block)
        this.#chains.push(this.#currentChain)
        this.#chainCounts = { items: 0, keys: 0 }
        return 0
      case 'items': {
        const { items, keys } = countItemsAndKeysInBlock(block.payload)
        this.#chainCounts = { items: this.#chainCounts.items + items, keys: this.#chainCounts.keys + keys }
        return keys
      }
      case 'chain-end':
        this.#endChain(parseJsonBlock(backupChainTrailerSchema, block))
        return 0
      case 'end':
        this.#trailer = parseJsonBlock(backupTrailerSchema, block)
        if (this.#trailer.sha256 !== sha256() || this.#trailer.items !== this.#itemCount)
          throw new BackupDamagedError('its SHA-256 or its number of items is wrong')
        return 0
    }
  }

  #endChain(trailer: BackupChainTrailer): void {
    checkChainEnd(this.#currentChain, trailer, this.#chainCounts)
    this.#itemCount += trailer.items
    this.#currentChain = null
  }

  finish(): Omit<BackupSummary, 'bytes'> {
    const wasRead = (name: string) => this.#chains.some(({ chain }) => chain === name)
    if (this.#header === null || this.#trailer === null || !this.#header.chains.every(wasRead))
      throw new BackupDamagedError('it has no end: it is incomplete')
    if (this.#znodeCount !== (this.#header.znodes ?? 0))
      throw new BackupDamagedError(
        `it has ${this.#znodeCount} znodes; it should have ${this.#header.znodes ?? 0}`,
      )
    return { head: this.#header, chains: this.#chains, end: this.#trailer }
  }
}

/**
 * Checks a chain's trailer against its header, and both against the items and keys that were counted.
 * @throws {BackupDamagedError} with a message that says what differs.
 */
export function checkChainEnd(
  header: BackupChainHeader | null,
  { chain, items }: BackupChainTrailer,
  counted: { readonly items: number; readonly keys: number },
): asserts header is BackupChainHeader {
  if (header?.chain !== chain) throw new BackupDamagedError(`the end of ${chain} has no matching beginning`)
  if (counted.items !== items)
    throw new BackupDamagedError(`${chain} has ${counted.items} items; it should have ${items}`)
  if (counted.keys !== header.keys)
    throw new BackupDamagedError(`${chain} has ${counted.keys} keys; it should have ${header.keys}`)
}

/**
 * Parses the backup's header. It checks the format number first, because a newer format may have other
 * fields.
 */
function parseHeader(block: BackupBlock): BackupHeader {
  const { format } = parseJsonBlock(v.object({ format: v.number() }), block)
  if (format < 1 || format > BACKUP_FORMAT_WITH_WARNINGS)
    throw new BackupDamagedError(
      `it has format ${format}, and this program reads formats 1 to ${BACKUP_FORMAT_WITH_WARNINGS}`,
    )
  return parseJsonBlock(backupHeaderSchema, block)
}
