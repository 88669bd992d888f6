import type { ChainId } from '../../../protocol/ids.ts'
import type { ReplicaHost } from './replica-host.ts'

type LoggingHost = Pick<ReplicaHost, 'loggedBytes' | 'retain'>

/** The budget's record of the log of one replica. All sizes count from the start of the process. */
interface Track {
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
  readonly track: Track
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
  readonly #tracks = new WeakMap<LoggingHost, Track>()
  /** The marks inside the window, the oldest first. */
  readonly #marks: Mark[] = []
  #totalBytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Moves the window over the entries since the last call. The replicas drop what has left it. */
  advance(replicas: ReadonlyMap<ChainId, LoggingHost>): void {
    if (replicas.size < 2) return // a single replica keeps this limit by itself
    for (const host of replicas.values()) this.#count(host)
    for (const host of replicas.values()) this.#mark(this.#trackOf(host))
    for (let oldest = this.#marks[0]; oldest !== undefined; oldest = this.#marks[0]) {
      if (this.#totalBytes - oldest.totalBytes < this.#bytesMax) break
      oldest.track.outsideBytes = oldest.addedBytes
      this.#marks.shift()
    }
    const reservedBytes = (this.#bytesMax * RESERVED_SHARE) / replicas.size
    for (const host of replicas.values()) {
      const { addedBytes, outsideBytes } = this.#trackOf(host)
      if (outsideBytes > 0) host.retain?.(Math.max(reservedBytes, addedBytes - outsideBytes))
    }
  }

  #count(host: LoggingHost): void {
    const track = this.#trackOf(host)
    const { loggedBytes = 0 } = host
    const bytes = Math.max(0, loggedBytes - track.seenBytes)
    track.seenBytes = loggedBytes
    track.addedBytes += bytes
    this.#totalBytes += bytes
  }

  #mark(track: Track): void {
    if (track.addedBytes - track.markedBytes < this.#bytesMax * MARK_SHARE) return
    track.markedBytes = track.addedBytes
    this.#marks.push({ track, addedBytes: track.addedBytes, totalBytes: this.#totalBytes })
  }

  #trackOf(host: LoggingHost): Track {
    let track = this.#tracks.get(host)
    if (track === undefined) {
      track = { seenBytes: 0, addedBytes: 0, markedBytes: 0, outsideBytes: 0 }
      this.#tracks.set(host, track)
    }
    return track
  }
}
