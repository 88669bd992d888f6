/**
 * Stores many records concurrently, and tracks the line up to which all records are stored. If the cluster is
 * slow, overloaded or down, the importer sends less at a time, and waits.
 *
 * A record is *outstanding* from the moment that `put` accepts it until its write has succeeded or failed. A
 * *line* is the position of a record in the input. In an RDB file or a backup, it counts keys or records.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { parseExpiryOptions, TIMEOUT_MS_MAX } from '../../client/arguments.ts'
import { Client } from '../../client/client.ts'
import { SendWindow } from '../../client/core/send-window.ts'
import type { Mutation } from '../../protocol/commands.ts'
import { ERRORS, StoreError } from '../../protocol/errors.ts'
import { asKey, type Key } from '../../protocol/ids.ts'
import { KEY_BYTES_MAX } from '../../protocol/limits.ts'
import { ShortLivedMap } from '../../protocol/short-lived-map.ts'
import { quoteForMessage } from '../output/bytes-as-text.ts'
import { printToStderr } from '../output/print.ts'
import type { CollectionRecord, ImportExportRecord } from './record.ts'
import { recordToRedisCommands } from './redis-commands.ts'

interface ImporterOptions {
  /** Maximum number of outstanding records. */
  readonly outstandingMax: number
  /**
   * Maximum total size of the outstanding keys and values. It is below the client library's own limit.
   * Default: 16 MiB.
   */
  readonly outstandingBytesMax?: number
  /** The word that error messages put before the number of a line, such as `key`. Default: `line`. */
  readonly unit?: string
}

/** The part of a client that an importer uses. */
export interface ImportDestination extends Pick<Client, 'put'> {
  chainOf(key: Key): string | null
  /** Stores values of one chain in one transaction. */
  writeAll(writes: readonly Mutation[]): Promise<unknown>
  /** Stores the members of a record and their time of expiry, in one step. */
  putMembers(record: CollectionRecord): Promise<unknown>
}

/**
 * Adapts a client for the importer. Collection members are written with plain Redis commands instead of a Lua
 * script, because not every replication protocol can run scripts.
 *
 * Each write gets the longest timeout. Until then the client retries the write by itself, and the chain
 * applies it only once. A retry by the importer could add the items of a list twice.
 */
export function createImportDestination(client: Client): ImportDestination {
  const { chainOf, writeAll } = Client.bulkCallsOf(client)
  const timeoutMs = TIMEOUT_MS_MAX
  return {
    chainOf,
    put: (key, value, options) => client.put(key, value, { timeoutMs, ...options }),
    writeAll: (writes) => writeAll(writes, { timeoutMs }),
    putMembers: (record) =>
      Client.commandsOn(client, record.key).write(recordToRedisCommands(record), { timeoutMs }),
  }
}

const DEFAULT_OUTSTANDING_BYTES_MAX = 16 * 1024 * 1024
/**
 * If no write is answered for this long, the importer prints a warning. The send window also takes this time
 * as the timeout of a write, and shrinks until the answers come well within it.
 */
const SLOW_ANSWER_MS = 10_000
/** Added to each record's size in the send window, so that the window also limits many small records. */
const RECORD_COST_BYTES = 256
/** The pause before the first retry of a write. It doubles with each retry, up to `RETRY_PAUSE_MAX_MS`. */
const RETRY_PAUSE_FIRST_MS = 50
const RETRY_PAUSE_MAX_MS = 2000
/** How long the importer still waits for outstanding writes after `stop`. */
const STOP_GRACE_MS = 3000

/**
 * Most records in a group. A group holds small plain values of one chain. They are written in one
 * transaction, which is cheaper than one put for each. Even a group of the largest such records is within the
 * limits of a transaction.
 */
const GROUP_RECORDS_MAX = 512
/**
 * Only records up to this size are grouped into transactions. It equals the key size limit, so a grouped
 * record never has a key that is too long.
 */
const GROUPED_RECORD_BYTES_MAX = KEY_BYTES_MAX

interface OutstandingRecord {
  readonly line: number
  /**
   * The input line at which an import must resume if this record fails. For a collection that spans several
   * records, it is the line of the first one. Otherwise it is the record's own line.
   */
  readonly firstLine: number
  readonly record: ImportExportRecord
  /** The key as a string with one character for each byte. */
  readonly keyText: Key
  /** The total size of the record's key, and of its value or members. */
  readonly bytes: number
}

export class RecordImporter {
  readonly #destination: ImportDestination
  readonly #options: ImporterOptions
  /** The `firstLine` of each outstanding record, by its key. The oldest comes first. */
  readonly #outstandingKeys = new ShortLivedMap<string, number>()
  /** Small values that wait to share a transaction, by chain. */
  readonly #unsentGroups = new Map<string, OutstandingRecord[]>()
  /**
   * The key and input line of the latest record that began a new value. The following records may add more
   * members to that collection.
   */
  #currentValue = { keyText: '', line: 0 }
  #outstandingBytes = 0
  readonly #window = new SendWindow()
  /** Whether the grace period after `stop` has ended. The importer then no longer waits or retries. */
  #isStopped = false
  /** The first line that has been neither accepted nor skipped. */
  #nextLine = 1
  /** The calls of `put` and `drain` that wait for the next answer. */
  #waiting: (() => void)[] = []
  /** The lowest `firstLine` of the records that have failed, or null if none has. */
  #failedLine: number | null = null
  #error: Error | null = null
  /** Number of records that the store has acknowledged. */
  stored = 0

  constructor(destination: ImportDestination, options: ImporterOptions) {
    this.#destination = destination
    this.#options = options
  }

  /** The error of the first write that failed. */
  get error(): Error | null {
    return this.#error
  }

  /** The line at which an import can resume. Every earlier line is stored or was skipped. */
  get storedBelow(): number {
    const [firstUnfinishedLine = this.#nextLine] = this.#outstandingKeys.values()
    return Math.min(firstUnfinishedLine, this.#failedLine ?? firstUnfinishedLine)
  }

  /** Tells the importer that all lines before `line` have been given to it or skipped. */
  advanceTo(line: number): void {
    this.#nextLine = line
  }

  /**
   * Accepts a record as soon as the limits on outstanding records allow it. The record is sent at the end of
   * the current event loop iteration at the latest. It is dropped if a write has failed (see `error`), or if
   * the importer has stopped.
   */
  async put(line: number, record: ImportExportRecord): Promise<void> {
    const bytes = recordBytes(record)
    const keyText = asKey(record.key.toString('latin1'))
    // Wait until earlier writes of this key have finished. Otherwise a retry of an earlier write could
    // overwrite the value from a later input line.
    while (!this.#isStopped && (this.#outstandingKeys.has(keyText) || this.#isFull(bytes)))
      await this.#nextAnswer()
    if (this.#error !== null || this.#isStopped) return

    // A record with an empty key is not grouped, because only its put checks the key and reports the error.
    const canBeGrouped = 'value' in record && bytes <= GROUPED_RECORD_BYTES_MAX && keyText.length > 0
    const chain = canBeGrouped ? this.#destination.chainOf(keyText) : null
    const continuesCollection = 'more' in record && record.more && this.#currentValue.keyText === keyText
    if (!continuesCollection) this.#currentValue = { keyText, line }
    const outstanding = { line, firstLine: this.#currentValue.line, record, keyText, bytes }
    this.#outstandingKeys.set(keyText, this.#currentValue.line)
    this.#window.usedBytes += bytes + RECORD_COST_BYTES
    this.#outstandingBytes += bytes
    this.#nextLine = line + 1
    if (chain === null) void this.#send([outstanding])
    else this.#addToGroup(chain, outstanding)
  }

  /** Resolves when no record is outstanding, or soon after `stop`. */
  async drain(): Promise<void> {
    while (!this.#isStopped && this.#outstandingKeys.size > 0) await this.#nextAnswer()
  }

  /** Lets `put` and `drain` return within a few seconds, even if the cluster does not answer. */
  stop(): void {
    setTimeout(() => {
      this.#isStopped = true
      this.#wake()
    }, STOP_GRACE_MS).unref()
  }

  /** Waits until a write has finished or the importer has stopped. Prints a warning if that takes long. */
  async #nextAnswer(): Promise<void> {
    const warningTimer = setTimeout(
      () => printToStderr('catenary: the cluster does not answer; waiting for it. See `catenary health`'),
      SLOW_ANSWER_MS,
    )
    await new Promise<void>((resolve) => this.#waiting.push(resolve))
    clearTimeout(warningTimer)
  }

  #wake(): void {
    for (const resume of this.#waiting.splice(0)) resume()
  }

  /** Whether a record of this size must wait. If nothing is outstanding, a record of any size may be sent. */
  #isFull(bytes: number): boolean {
    const { outstandingMax, outstandingBytesMax = DEFAULT_OUTSTANDING_BYTES_MAX } = this.#options
    if (this.#outstandingKeys.size === 0) return false
    return (
      this.#window.isFull ||
      this.#outstandingKeys.size >= outstandingMax ||
      this.#outstandingBytes + bytes > outstandingBytesMax
    )
  }

  #addToGroup(chain: string, outstanding: OutstandingRecord): void {
    const group = this.#unsentGroups.get(chain) ?? this.#newGroup(chain)
    group.push(outstanding)
    if (group.length >= GROUP_RECORDS_MAX) this.#flushGroup(chain)
  }

  #newGroup(chain: string): OutstandingRecord[] {
    const group: OutstandingRecord[] = []
    this.#unsentGroups.set(chain, group)
    setImmediate(() => this.#flushGroup(chain))
    return group
  }

  #flushGroup(chain: string): void {
    const group = this.#unsentGroups.get(chain)
    if (group === undefined) return
    this.#unsentGroups.delete(chain)
    void this.#send(group)
  }

  async #send(group: readonly OutstandingRecord[]): Promise<void> {
    const sentMs = performance.now()
    // If the transaction is refused, store each record alone, so that only the invalid ones fail.
    if (group.length === 1 || (await this.#storeGroup(group)) === 'refused')
      await Promise.all(group.map((outstanding) => this.#storeRecord(outstanding)))
    const latencyMs = performance.now() - sentMs
    for (const { keyText, bytes } of group) {
      this.#outstandingKeys.delete(keyText)
      this.#outstandingBytes -= bytes
      this.#window.adapt({ bytes: bytes + RECORD_COST_BYTES, timeoutMs: SLOW_ANSWER_MS }, latencyMs)
    }
    // Release the bytes after all calls of `adapt`, which grows the window only if it is at least half full.
    for (const { bytes } of group) this.#window.usedBytes -= bytes + RECORD_COST_BYTES
    this.#wake()
  }

  /**
   * Retries a write, with growing pauses, for as long as it fails with a transient error.
   * @param options.isIdempotent - whether the write may be retried although it may have happened.
   */
  async #writeWithRetries(write: () => Promise<unknown>, { isIdempotent = true } = {}): Promise<void> {
    for (let pauseMs = RETRY_PAUSE_FIRST_MS; ; pauseMs = Math.min(2 * pauseMs, RETRY_PAUSE_MAX_MS)) {
      try {
        await write()
        return
      } catch (error) {
        if (!(error instanceof StoreError) || this.#isStopped) throw error
        // SESSION_EXPIRED ends one write for good, but a new write gets a new session.
        const isTransient = ERRORS[error.code].retry !== 'never' || error.code === 'SESSION_EXPIRED'
        if (!isTransient || (error.outcome === 'indefinite' && !isIdempotent)) throw error
      }
      await sleep(pauseMs)
    }
  }

  /**
   * Stores a group in one transaction. Returns `refused` if nothing was written, for example because slots
   * have moved or one record is invalid. Returns `finished` if the records are stored, or marked as failed.
   */
  async #storeGroup(group: readonly OutstandingRecord[]): Promise<'finished' | 'refused'> {
    try {
      const writes: Mutation[] = []
      for (const { record, keyText } of group)
        if ('value' in record)
          writes.push({
            type: 'put',
            key: keyText,
            value: record.value,
            expiry: parseExpiryOptions(expiryOptionsOf(record)),
          })
      await this.#writeWithRetries(() => this.#destination.writeAll(writes))
      this.stored += group.length
    } catch (error) {
      if (error instanceof StoreError && error.outcome === 'definite') return 'refused'
      for (const outstanding of group) this.#fail(outstanding, error)
    }
    return 'finished'
  }

  async #storeRecord(outstanding: OutstandingRecord): Promise<void> {
    const { record } = outstanding
    try {
      if ('members' in record) await this.#storeMembers(record)
      else
        await this.#writeWithRetries(() =>
          this.#destination.put(record.key, record.value, expiryOptionsOf(record)),
        )
      this.stored++
    } catch (error) {
      this.#fail(outstanding, error)
    }
  }

  /**
   * Stores the members of a record. If the head refuses them as too much work for one step, it stores them in
   * halves. The work depends on the collection: each member may change another part of a large sorted set.
   */
  async #storeMembers(record: CollectionRecord): Promise<void> {
    const { members } = record
    try {
      await this.#writeWithRetries(() => this.#destination.putMembers(record), {
        // Only a record that appends to a list has a different effect when it is applied twice.
        isIdempotent: record.type !== 'list' || !record.more,
      })
    } catch (error) {
      const isTooLarge =
        error instanceof StoreError && error.code === 'TOO_LARGE' && error.outcome === 'definite'
      if (!isTooLarge || members.length < 2) throw error
      const half = Math.floor(members.length / 2)
      await this.#storeMembers({ ...record, members: members.slice(0, half) })
      await this.#storeMembers({ ...record, members: members.slice(half), more: true })
    }
  }

  #fail({ line, firstLine, record }: OutstandingRecord, cause: unknown): void {
    const { unit = 'line' } = this.#options
    // Resume at the collection's first line. The failed write may have been applied, and repeating only that
    // write would add its items to a list twice.
    this.#failedLine = Math.min(firstLine, this.#failedLine ?? firstLine)
    const message = `${unit} ${line}, key ${quoteForMessage(record.key)}: ${(cause as Error).message}`
    this.#error ??= new Error(message, { cause })
  }
}

const expiryOptionsOf = ({ expiresAt }: ImportExportRecord) => (expiresAt === null ? {} : { expiresAt })

function recordBytes(record: ImportExportRecord): number {
  if ('value' in record) return record.key.length + record.value.length
  return record.members.reduce((sum, [name, value]) => sum + name.length + value.length, record.key.length)
}
