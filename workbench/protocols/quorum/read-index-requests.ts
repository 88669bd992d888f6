import { asReadIndexRequestId, type ReadIndexRequestId } from '../../../coordinator/raft/ids.ts'
import type { ReadCommand } from '../../../protocol/commands.ts'
import type { Millis, RequestId } from '../../../protocol/ids.ts'
import { READ_CONFIRMATION_TIMEOUT_MS } from './limits.ts'

export interface WaitingRead {
  /** The client's request. */
  readonly request: RequestId
  readonly command: ReadCommand
  /** When the read began to wait. */
  readonly since: Millis
  /** Whether the read has its answer. Under a read lease, it may get one before the leader replies. */
  isAnswered: boolean
}

/**
 * Strong reads that wait until the leader confirms its commit index (Raft's ReadIndex). All reads of one
 * event loop iteration share one ReadIndex request to the Raft core. The core in turn lets several of those
 * share one round of heartbeats.
 */
export class ReadIndexRequests {
  /** Reads that the next ReadIndex request will cover: new reads, and retried ones. */
  #gathered: WaitingRead[] = []
  #refused: WaitingRead[] = []
  readonly #readsByRequest = new Map<ReadIndexRequestId, readonly WaitingRead[]>()
  #inFlightCount = 0
  #lastId = 0

  get count(): number {
    return this.#gathered.length + this.#refused.length + this.#inFlightCount
  }

  add(read: WaitingRead): void {
    this.#gathered.push(read)
  }

  /**
   * Groups the gathered reads into one ReadIndex request at the end of an iteration. Returns its id, or null
   * if there are no reads.
   */
  beginRequest(): ReadIndexRequestId | null {
    if (this.#gathered.length === 0) return null
    const id = asReadIndexRequestId(++this.#lastId)
    this.#readsByRequest.set(id, this.#gathered)
    this.#inFlightCount += this.#gathered.length
    this.#gathered = []
    return id
  }

  /** Removes and returns the reads that waited for the ReadIndex request `id`. */
  take(id: ReadIndexRequestId): readonly WaitingRead[] {
    const reads = this.#readsByRequest.get(id) ?? []
    this.#readsByRequest.delete(id)
    this.#inFlightCount -= reads.length
    return reads
  }

  /** Keeps the reads of a ReadIndex request that the core has refused, to retry them at the next tick. */
  onRefused(id: ReadIndexRequestId): void {
    this.#refused.push(...this.take(id))
  }

  /**
   * Retries the refused reads, and drops those whose client has disconnected.
   *
   * @returns the reads that have timed out.
   */
  retry(nowMs: Millis, isWanted: (request: RequestId) => boolean): WaitingRead[] {
    if (this.#refused.length === 0) return []
    const wanted = this.#refused.filter(({ request }) => isWanted(request))
    this.#refused = []
    const isLate = ({ since }: WaitingRead) => nowMs - since >= READ_CONFIRMATION_TIMEOUT_MS
    this.#gathered.push(...wanted.filter((read) => !isLate(read)))
    return wanted.filter(isLate)
  }

  /** Takes all reads, because they can no longer be answered. */
  takeAll(): WaitingRead[] {
    const all = [...this.#gathered, ...this.#refused, ...[...this.#readsByRequest.values()].flat()]
    this.#gathered = []
    this.#refused = []
    this.#readsByRequest.clear()
    this.#inFlightCount = 0
    return all
  }
}
