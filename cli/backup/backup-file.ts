/** Writes and reads a backup file. The file gets its final name only when it is complete and durable. */

import { createHash, type Hash } from 'node:crypto'
import { createReadStream, existsSync, rmSync, statSync } from 'node:fs'
import { type FileHandle, link, open, rm } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import * as v from 'valibot'
import {
  BACKUP_FORMAT_VERSION,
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
  encodeJsonBlock,
  parseJsonBlock,
  readBlocks,
  savedZnodesSchema,
} from '../../server/backup/format.ts'

/**
 * Returns the path of the backup file: `path` itself or, if that is a directory, a file in it that is named
 * after the current time.
 */
export function resolveBackupPath(path: string, now: Date): string {
  const isDirectory = existsSync(path) && statSync(path).isDirectory()
  const stamp = now.toISOString().replace(/[-:]|\.\d+/g, '')
  return isDirectory ? join(path, `catenary-${stamp}.backup`) : path
}

export class BackupWriter {
  readonly path: string
  readonly #partial: string
  readonly #file: FileHandle
  #hash: Hash = createHash('sha256')
  #at = 0
  #items = 0
  /** The point in the file at which the current chain begins (see `rewind`). */
  #mark: { at: number; items: number; hash: Hash } | null = null

  private constructor(path: string, partial: string, file: FileHandle) {
    this.path = path
    this.#partial = partial
    this.#file = file
    process.once('exit', this.#onExit)
  }

  /** Removes the incomplete file if the process is interrupted. */
  readonly #onExit = () => rmSync(this.#partial, { force: true })

  /** @throws if the file already exists. */
  static async create(path: string, head: BackupHeader): Promise<BackupWriter> {
    if (existsSync(path))
      throw new Error(`${path} already exists: name another file, or move the existing one`)
    const partial = join(dirname(path), `.${basename(path)}.${process.pid}.partial`)
    const writer = new BackupWriter(path, partial, await open(partial, 'w'))
    await writer.write(BACKUP_MAGIC_BYTES)
    await writer.write(encodeJsonBlock('head', head))
    return writer
  }

  get bytes(): number {
    return this.#at
  }

  async write(bytes: Uint8Array): Promise<void> {
    this.#hash.update(bytes)
    await this.#file.writev([bytes], this.#at)
    this.#at += bytes.length
  }

  addItems(count: number): void {
    this.#items += count
  }

  /** Sets the point that `rewind` returns to. A chain may have to be copied again from another server. */
  beginChain(): void {
    this.#mark = { at: this.#at, items: this.#items, hash: this.#hash.copy() }
  }

  rewind(): void {
    if (this.#mark === null) return
    this.#at = this.#mark.at
    this.#items = this.#mark.items
    this.#hash = this.#mark.hash.copy()
  }

  /** Writes the end of the file, syncs it, and gives it its name. */
  async finish(): Promise<BackupTrailer> {
    const end: BackupTrailer = { items: this.#items, sha256: this.#hash.copy().digest('hex') }
    await this.write(encodeJsonBlock('end', end))
    await this.#file.truncate(this.#at)
    await this.#file.sync()
    await this.#file.close()
    process.off('exit', this.#onExit)
    try {
      await link(this.#partial, this.path) // unlike a rename, a link never overwrites a file
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
      throw new Error(
        `${this.path} was created by another program in the meantime; the backup is in ${this.#partial}`,
      )
    }
    await rm(this.#partial)
    const directory = await open(dirname(this.path), 'r')
    await directory.sync().finally(() => directory.close())
    return end
  }

  async abandon(): Promise<void> {
    process.off('exit', this.#onExit)
    await this.#file.close().catch(() => {})
    await rm(this.#partial, { force: true })
  }
}

export interface BackupSummary {
  readonly head: BackupHeader
  readonly chains: readonly BackupChainHeader[]
  readonly end: BackupTrailer
  readonly bytes: number
}

/** Sums the key counts of all chains in a backup. A collection, such as a hash, counts as one key. */
export const countBackupKeys = (chains: readonly BackupChainHeader[]): number =>
  chains.reduce((sum, { keys }) => sum + keys, 0)

interface BackupVisitor {
  /** Called with the number of bytes that were read. */
  readonly onBytes?: (count: number) => void
  readonly onKeys?: (count: number) => void
  readonly onBlock?: (block: BackupBlock) => Promise<void>
}

/**
 * Reads a whole backup and checks all of it: checksums, counts, the SHA-256, and that nothing is missing.
 * @throws {BackupDamagedError} with a message that says what is wrong, and where.
 */
export async function readAndVerifyBackup(
  path: string,
  { onBytes, onKeys, onBlock }: BackupVisitor = {},
): Promise<BackupSummary> {
  const order = new Order()
  const hash = createHash('sha256')
  const magic = Buffer.alloc(BACKUP_MAGIC_BYTES.length)
  const file = await open(path, 'r')
  const { bytesRead } = await file.read(magic, 0, BACKUP_MAGIC_BYTES.length, 0).finally(() => file.close())
  if (bytesRead < BACKUP_MAGIC_BYTES.length || !magic.equals(BACKUP_MAGIC_BYTES))
    throw new BackupDamagedError(`${path} is not a Catenary backup: its first bytes are wrong`)
  hash.update(magic)
  let bytes = BACKUP_MAGIC_BYTES.length
  const stream: AsyncIterable<Buffer> = createReadStream(path, {
    start: BACKUP_MAGIC_BYTES.length,
    highWaterMark: 512 * 1024,
  })
  try {
    for await (const block of readBlocks(stream, BACKUP_MAGIC_BYTES.length)) {
      const keys = order.take(block, () => hash.copy().digest('hex'))
      if (keys > 0) onKeys?.(keys)
      hash.update(block.bytes)
      bytes += block.bytes.length
      onBytes?.(block.bytes.length)
      await onBlock?.(block)
    }
    return { ...order.finish(), bytes }
  } catch (error) {
    if (!(error instanceof BackupDamagedError)) throw error
    throw new BackupDamagedError(`${path}: ${error.message}`)
  }
}

/**
 * Checks that the blocks of a backup file come in a valid order, and that the counts stored in the file match
 * its content.
 */
class Order {
  #head: BackupHeader | null = null
  #chain: BackupChainHeader | null = null
  #chains: BackupChainHeader[] = []
  /** Number of items and keys of the current chain that have been read so far. */
  #came = { items: 0, keys: 0 }
  #items = 0
  #znodes = 0
  #end: BackupTrailer | null = null

  /** @returns the number of keys in the block. */
  take(block: BackupBlock, sha256: () => string): number {
    if (this.#end !== null) throw new BackupDamagedError('there is data after its end')
    if ((block.type === 'head') !== (this.#head === null))
      throw new BackupDamagedError('its header is missing or misplaced')
    if ((block.type === 'items' || block.type === 'chain-end') !== (this.#chain !== null))
      throw new BackupDamagedError(`a block "${block.type}" is misplaced`)
    switch (block.type) {
      case 'head':
        this.#head = headOf(block)
        return 0
      case 'znodes':
        if (this.#chains.length > 0) throw new BackupDamagedError('znodes come after the data of a chain')
        this.#znodes += parseJsonBlock(savedZnodesSchema, block).length
        return 0
      case 'chain':
        this.#chain = parseJsonBlock(backupChainHeaderSchema, block)
        this.#chains.push(this.#chain)
        this.#came = { items: 0, keys: 0 }
        return 0
      case 'items': {
        const { items, keys } = countItemsAndKeysInBlock(block.payload)
        this.#came = { items: this.#came.items + items, keys: this.#came.keys + keys }
        return keys
      }
      case 'chain-end':
        this.#endChain(parseJsonBlock(backupChainTrailerSchema, block))
        return 0
      case 'end':
        this.#end = parseJsonBlock(backupTrailerSchema, block)
        if (this.#end.sha256 !== sha256() || this.#end.items !== this.#items)
          throw new BackupDamagedError('its SHA-256 or its number of items is wrong')
        return 0
    }
  }

  #endChain({ chain, items }: BackupChainTrailer): void {
    const came = this.#came
    if (chain !== this.#chain?.chain || items !== came.items || this.#chain.keys !== came.keys)
      throw new BackupDamagedError(`${chain} has ${came.items} items; it should have ${items}`)
    this.#items += items
    this.#chain = null
  }

  finish(): Omit<BackupSummary, 'bytes'> {
    const missing = this.#head?.chains.filter((name) => !this.#chains.some(({ chain }) => chain === name))
    if (this.#head === null || this.#end === null || missing?.length !== 0)
      throw new BackupDamagedError('it has no end: it is incomplete')
    if (this.#znodes !== (this.#head.znodes ?? 0))
      throw new BackupDamagedError(`it has ${this.#znodes} znodes; it should have ${this.#head.znodes ?? 0}`)
    return { head: this.#head, chains: this.#chains, end: this.#end }
  }
}

/**
 * Parses the backup's header. It checks the format number first, because a newer format may have other
 * fields.
 */
function headOf(block: BackupBlock): BackupHeader {
  const { format } = parseJsonBlock(v.object({ format: v.number() }), block)
  if (format < 1 || format > BACKUP_FORMAT_VERSION)
    throw new BackupDamagedError(
      `it has format ${format}, and this program reads formats 1 to ${BACKUP_FORMAT_VERSION}`,
    )
  return parseJsonBlock(backupHeaderSchema, block)
}
