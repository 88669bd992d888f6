import type { ChainId } from '../../../protocol/ids.ts'
import type { ReplicaHost } from './replica-host.ts'

type LoggingHost = Pick<ReplicaHost, 'loggedBytes' | 'retain'>

/** The counters that the budget keeps for one replica's log. All count from the start of the process. */
interface LogCounters {
  /** The replica's `loggedBytes` at the last tick. */
  seenBytes: number
  /** The sum of all increases of `loggedBytes`. */
  addedBytes: number
  /** `addedBytes` at the newest mark. */
  markedBytes: number
  /** `addedBytes` at the newest mark that has left the window. */
  outsideBytes: number
}

/** Says that one replica had added `addedBytes` when all replicas together had added `totalBytes`. */
interface Mark {
  readonly counters: LogCounters
  readonly addedBytes: number
  readonly totalBytes: number
}

/** A replica gets a new mark when it has added this share of the window. That bounds the number of marks. */
const MARK_SHARE = 1 / 1024
/**
 * This share of the window's size is divided evenly among the replicas. Each keeps its part even outside the
 * window, so that a busy chain cannot take all entries from the watchers of a quiet one.
 */
const RESERVED_SHARE = 1 / 4

/**
 * Shares the memory for committed entries among the replicas of a server. Together they keep the newest
 * `bytesMax` bytes (the *window*), whichever chains have written them. So all chains reach back equally far
 * in time, which is what a restarted member or a watcher that was away needs.
 */
export class LogMemoryBudget {
  readonly #bytesMax: number
  readonly #counters = new WeakMap<LoggingHost, LogCounters>()
  /** The marks inside the window, the oldest first. */
  readonly #marks: Mark[] = []
  #totalBytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Moves the window forward by the bytes added since the last call. Replicas drop the entries behind it. */
  advance(replicas: ReadonlyMap<ChainId, LoggingHost>): void {
    if (replicas.size < 2) return // a single replica keeps this limit by itself
    for (const host of replicas.values()) this.#count(host)
    for (const host of replicas.values()) this.#mark(this.#countersOf(host))
    for (let oldest = this.#marks[0]; oldest !== undefined; oldest = this.#marks[0]) {
      if (this.#totalBytes - oldest.totalBytes < this.#bytesMax) break
      oldest.counters.outsideBytes = oldest.addedBytes
      this.#marks.shift()
    }
    const reservedBytes = (this.#bytesMax * RESERVED_SHARE) / replicas.size
    for (const host of replicas.values()) {
      const { addedBytes, outsideBytes } = this.#countersOf(host)
      if (outsideBytes > 0) host.retain?.(Math.max(reservedBytes, addedBytes - outsideBytes))
    }
  }

  #count(host: LoggingHost): void {
    const counters = this.#countersOf(host)
    const { loggedBytes = 0 } = host
    const bytes = Math.max(0, loggedBytes - counters.seenBytes)
    counters.seenBytes = loggedBytes
    counters.addedBytes += bytes
    this.#totalBytes += bytes
  }

  #mark(counters: LogCounters): void {
    if (counters.addedBytes - counters.markedBytes < this.#bytesMax * MARK_SHARE) return
    counters.markedBytes = counters.addedBytes
    this.#marks.push({ counters, addedBytes: counters.addedBytes, totalBytes: this.#totalBytes })
  }

  #countersOf(host: LoggingHost): LogCounters {
    let counters = this.#counters.get(host)
    if (counters === undefined) {
      counters = { seenBytes: 0, addedBytes: 0, markedBytes: 0, outsideBytes: 0 }
      this.#counters.set(host, counters)
    }
    return counters
  }
}
