/**
 * A log whose newest records may not be synced yet. A crash keeps the synced records and any prefix of the
 * rest. Positions count from 1.
 */
export class CrashableLog<Record> {
  #records: Record[] = []
  #durable = 0

  get records(): readonly Record[] {
    return this.#records
  }

  get lastPosition(): number {
    return this.#records.length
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
    this.#records.length = this.#durable + kept
    this.#durable = this.lastPosition
  }

  /** The synced records from this position on. */
  *durableFrom(position: number): Generator<Record, void> {
    for (let at = position; at <= this.#durable; at++) yield this.#records[at - 1] as Record
  }

  /** Copies the synced records. @returns a function that replaces the content of this log with the copy. */
  copy(): () => void {
    const records = this.#records.slice(0, this.#durable)
    return () => {
      this.#records = [...records]
      this.#durable = records.length
    }
  }

  /** Empties the log. */
  wipe(): void {
    this.#records = []
    this.#durable = 0
  }
}
