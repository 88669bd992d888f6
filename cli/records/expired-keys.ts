import type { ImportExportRecord } from './record.ts'

/**
 * Finds the records whose keys have expired by this machine's clock. To write one would delete a live key of
 * the same name.
 */
export class ExpiredKeys {
  /** How many keys have expired. */
  count = 0
  #lastKey: Buffer | null = null
  #hasLastExpired = false

  /** Takes the next record. It decides once for each key, because a collection may have several records. */
  hasExpired(record: ImportExportRecord): boolean {
    if ('more' in record && record.more && this.#lastKey?.equals(record.key)) return this.#hasLastExpired
    this.#lastKey = record.key
    this.#hasLastExpired = record.expiresAt !== null && Number(record.expiresAt) <= Date.now()
    if (this.#hasLastExpired) this.count++
    return this.#hasLastExpired
  }
}
