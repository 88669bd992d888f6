/**
 * Turns an RDB file into records. It reads the file twice: first to check all of it, then for the records.
 * So a damaged file stores nothing, and a key is either stored with all its members or not at all.
 */
import { type RdbKeyWithValue, readRdbItems } from '../../server/redis/rdb/items.ts'
import type { RdbMember } from '../../server/redis/rdb/value-reader.ts'
import { quoteForMessage } from '../output/bytes-as-text.ts'
import { CollectionRecordBatcher } from '../records/collection-record-batcher.ts'
import type { ImportExportRecord } from '../records/record.ts'
import { RdbFileReader } from './rdb-file.ts'
import { rdbKeyToStoreKey, whyKeyCannotBeStored, whyMemberCannotBeStored } from './rdb-limits.ts'

/** Selects the keys of a file that are imported. */
export interface RdbKeyFilter {
  /** The only database to import, or null for all of them. */
  readonly database: number | null
  /** Number of the first key that is wanted. The keys of all databases are counted from 1. */
  readonly fromKey: number
}

/**
 * The decision of the first pass about one key. A `refused` key cannot be stored here, and gets a `left-out`
 * step. An `unwanted` key is excluded by the `RdbKeyFilter`.
 */
export type RdbKeyDecision = 'to-store' | 'expired' | 'refused' | 'unwanted'

/**
 * One step of the import. Each key begins with a `key-reached` step. Its `record` or `left-out` steps follow,
 * with the same `keyNumber`.
 */
type Step = {
  /** The number of the key in the RDB file, counted from 1. */
  readonly keyNumber: number
} & (
  | { readonly type: 'key-reached' }
  | { readonly type: 'record'; readonly record: ImportExportRecord }
  /** `what` names something that cannot be stored here, and says why. */
  | { readonly type: 'left-out'; readonly what: string }
)

export class RdbRecordReader {
  readonly #fd: number
  readonly #filter: RdbKeyFilter
  /**
   * The current time is read only once, so that both passes over the file agree on which keys have expired.
   */
  readonly #nowMs = Date.now()
  /**
   * The reason why a collection cannot be stored, by its `keyNumber`. The first pass over the file finds
   * these reasons when it checks the members.
   */
  readonly #refusedCollections = new Map<number, string>()
  /** How many keys got each decision, by Redis database. */
  readonly counts = new Map<number, Record<RdbKeyDecision, number>>()

  /**
   * Checks the whole file.
   * @throws {RdbError} if the file is damaged, or has an unknown format.
   */
  constructor(fd: number, filter: RdbKeyFilter) {
    this.#fd = fd
    this.#filter = filter
    let keyNumber = 0
    for (const item of readRdbItems(this.openFile())) {
      if (item.type !== 'key') continue
      const counts = this.counts.get(item.database) ?? { 'to-store': 0, expired: 0, refused: 0, unwanted: 0 }
      keyNumber++
      const decision = this.#decide(item, keyNumber)
      counts[decision]++
      this.counts.set(item.database, counts)
    }
  }

  /** Returns a new reader that starts at the beginning of the file. */
  openFile(): RdbFileReader {
    return new RdbFileReader(this.#fd)
  }

  /** Reads the file again. It yields `key-reached` for each key, also for one that is not stored. */
  *steps(file: RdbFileReader): Generator<Step, void> {
    let keyNumber = 0
    for (const item of readRdbItems(file)) {
      if (item.type === 'other') {
        // This item is not a key. It takes the number of the next key, where an import would resume.
        yield { type: 'left-out', keyNumber: keyNumber + 1, what: item.what }
        continue
      }
      keyNumber++
      yield { type: 'key-reached', keyNumber }
      if (this.#whySkipped(item, keyNumber) !== null) continue
      const refusal = whyKeyCannotBeStored(item) ?? this.#refusedCollections.get(keyNumber)
      if (refusal === undefined) {
        for (const record of this.#recordsOf(item)) yield { type: 'record', keyNumber, record }
      } else {
        const what = `${quoteForMessage(item.key)} of database ${item.database}: ${refusal}`
        yield { type: 'left-out', keyNumber, what }
      }
    }
  }

  #whySkipped({ database, expiresAt }: RdbKeyWithValue, keyNumber: number): 'unwanted' | 'expired' | null {
    const { database: wanted, fromKey } = this.#filter
    if (keyNumber < fromKey || (wanted !== null && database !== wanted)) return 'unwanted'
    return expiresAt !== null && expiresAt <= this.#nowMs ? 'expired' : null
  }

  #decide(item: RdbKeyWithValue, keyNumber: number): RdbKeyDecision {
    const skipReason = this.#whySkipped(item, keyNumber)
    if (skipReason !== null) return skipReason
    if (whyKeyCannotBeStored(item) !== null) return 'refused'
    const { value } = item
    if (!('members' in value)) return 'to-store'

    const key = rdbKeyToStoreKey(item)
    let refusal: string | null = null
    let count = 0
    // Do not leave this loop early: that would close the reader in the middle of the members.
    for (const member of liveMembers(value.members, this.#nowMs)) {
      refusal ??= whyMemberCannotBeStored(key, value.type, member)
      count++
    }
    // A hash whose fields have all expired has expired as a whole.
    if (refusal === null) return count === 0 ? 'expired' : 'to-store'
    this.#refusedCollections.set(keyNumber, refusal)
    return 'refused'
  }

  *#recordsOf(item: RdbKeyWithValue): Generator<ImportExportRecord, void> {
    const { expiresAt, value } = item
    const key = Buffer.from(rdbKeyToStoreKey(item), 'latin1')
    if (value.type === 'string') yield { key, value: value.value, expiresAt }
    if (!('members' in value)) return
    const batcher = new CollectionRecordBatcher({ key, type: value.type, expiresAt })
    for (const [name, bytes] of liveMembers(value.members, this.#nowMs)) {
      const fullRecord = batcher.add(name, bytes)
      if (fullRecord !== null) yield fullRecord
    }
    const lastRecord = batcher.end()
    if (lastRecord !== null) yield lastRecord
  }
}

/** Leaves out the members that have expired. */
function* liveMembers(members: Iterable<RdbMember>, nowMs: number): Generator<RdbMember, void> {
  for (const member of members) {
    const [, , expiresAt] = member
    if (expiresAt === undefined || expiresAt > nowMs) yield member
  }
}
