/**
 * A log whose newest records may not be synced yet. A crash keeps the synced records and any prefix of the
 * rest. Positions count from 1, and do not change when old records are dropped.
 */
export class CrashableLog<Record> {
  #records: Record[] = []
  #dropped = 0
  #durable = 0

  /** The records that the log holds, from `firstPosition` on. */
  get records(): readonly Record[] {
    return this.#records
  }

  get firstPosition(): number {
    return this.#dropped + 1
  }

  get lastPosition(): number {
    return this.#dropped + this.#records.length
  }

  /** Every record up to this position survives any crash. */
  get durablePosition(): number {
    return this.#durable
  }

  get unsynced(): number {
    return this.lastPosition - this.#durable
  }

  /** @returns the position of the record. */
  append(record: Record): number {
    this.#records.push(record)
    return this.lastPosition
  }

  /** Records that a sync has completed up to this position. */
  onSynced(position: number): void {
    this.#durable = Math.max(this.#durable, position)
  }

  /** Drops the unsynced records, except for the first `kept` of them. */
  forget(kept: number): void {
    this.#records.length = this.#durable - this.#dropped + kept
    this.#durable = this.lastPosition
  }

  /** Drops the synced records before this position, because their content is stored elsewhere. */
  dropBefore(position: number): void {
    const count = Math.min(position - 1, this.#durable) - this.#dropped
    if (count <= 0) return
    this.#records.splice(0, count)
    this.#dropped += count
  }

  /** The synced records from this position on. */
  *durableFrom(position: number): Generator<Record, void> {
    for (let at = Math.max(position, this.firstPosition); at <= this.#durable; at++)
      yield this.#records[at - this.#dropped - 1] as Record
  }

  /** Copies the synced records. @returns a function that replaces the content of this log with the copy. */
  copy(): () => void {
    const dropped = this.#dropped
    const records = this.#records.slice(0, this.#durable - dropped)
    return () => {
      this.#records = [...records]
      this.#dropped = dropped
      this.#durable = dropped + records.length
    }
  }

  /** Empties the log. */
  wipe(): void {
    this.#records = []
    this.#dropped = 0
    this.#durable = 0
  }
}
