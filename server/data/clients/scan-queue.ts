/**
 * Orders the pages of large scans, such as the snapshots of mirrors and watches (docs/internals/server.md).
 *
 * Equal shares for all connections would fail when hundreds of clients want a snapshot at once:
 * 1. Each page waits for one page of every other client, which takes longer than the client's timeout.
 * 2. The clients repeat their requests, and the server builds pages for which nobody waits any more.
 * 3. All snapshots end late and together. By then the log has dropped the changes since their first pages,
 *    so they begin again.
 *
 * So the scan that has reached the greatest key goes first, and a request that has waited for long is refused.
 * All replicas agree on that order without a message, although a client asks any of them for its next page.
 * Nothing is reserved between two pages, so a client that stalls delays nobody.
 */
import type { ReadCommand, ReadResult } from '../../../protocol/commands.ts'
import { forgetOldest } from '../../../protocol/forget-oldest.ts'
import type { Key } from '../../../protocol/ids.ts'
import type { ClientWorkScheduler, WorkQueue } from '../scheduler.ts'

export type ScanCommand = Extract<ReadCommand, { type: 'scan' }>

interface PageRequest {
  readonly scan: ScanCommand
  /** The name of the user who asks. Null for a process of the cluster, or in a cluster without users. */
  readonly user: string | null
  serve(): void
  refuse(): void
}

interface WaitingRequest extends PageRequest {
  readonly sinceMs: number
}

/** A request is refused after this wait, which is half of the time after which a client repeats a read. */
const WAIT_MS_MAX = 500
/** A prefix counts as large once one of its pages has had this many keys, or this many bytes of values. */
const LARGE_PAGE = { keys: 256, bytes: 64 * 1024 } as const
/** A request for at most this many keys is an ordinary read, even if its prefix is large. */
const SHORT_SCAN_KEYS_MAX = 32
/** Most large prefixes that are remembered. At the limit, the oldest one is forgotten. */
const LARGE_PREFIXES_MAX = 4096
/**
 * A group is the scans of one user with one prefix. One in this many pages goes to a group other than that of
 * the furthest scan, so that scans at low keys do not starve.
 */
const OTHER_GROUP_EVERY = 4

export class ScanQueue {
  readonly #scheduler: ClientWorkScheduler
  readonly #nowMs: () => number
  readonly #largePrefixes = new Set<Key>()
  /** The waiting requests, oldest first. */
  readonly #waiting: WaitingRequest[] = []
  #isScheduled = false
  #servedCount = 0

  constructor(scheduler: ClientWorkScheduler, nowMs: () => number) {
    this.#scheduler = scheduler
    this.#nowMs = nowMs
  }

  /** Serves a small scan at once. A large one is served or refused later. */
  submit(request: PageRequest): void {
    const { prefix, limit } = request.scan
    const isLarge = limit > SHORT_SCAN_KEYS_MAX && this.#largePrefixes.has(prefix)
    if (!isLarge) return request.serve()
    this.#waiting.push({ sinceMs: this.#nowMs(), ...request })
    this.#schedule()
  }

  /** Learns from a served page whether its prefix is large, which the request alone does not show. */
  notePage({ prefix }: ScanCommand, { values }: ReadResult & { type: 'page' }): void {
    const large = this.#largePrefixes
    if (large.has(prefix)) return
    const bytes = values.reduce((sum, { value }) => sum + value.length, 0)
    if (values.length >= LARGE_PAGE.keys || bytes >= LARGE_PAGE.bytes) large.add(prefix)
    forgetOldest(large, LARGE_PREFIXES_MAX)
  }

  /**
   * Each time slice runs in a new queue of the scheduler. One permanent queue would give all large scans
   * together the share of one connection. Mirrors that are complete could then starve those that are loading.
   */
  #schedule(): void {
    if (this.#isScheduled || this.#waiting.length === 0) return
    this.#isScheduled = true
    const queue: WorkQueue = this.#scheduler.queue(() => this.#runSlice(queue))
    queue.wake()
  }

  /** Serves at least one page before it refuses late requests, so that scans advance on a slow server too. */
  #runSlice(queue: WorkQueue): void {
    do this.#takeNext().serve()
    while (this.#waiting.length > 0 && !queue.isOver)
    const lateBeforeMs = this.#nowMs() - WAIT_MS_MAX
    const lateCount = this.#waiting.findLastIndex(({ sinceMs }) => sinceMs < lateBeforeMs) + 1
    for (const late of this.#waiting.splice(0, lateCount)) late.refuse()
    this.#isScheduled = false
    this.#schedule()
  }

  #takeNext(): WaitingRequest {
    const waiting = this.#waiting
    const leading = furthest(waiting)
    const isForOtherGroup = ++this.#servedCount % OTHER_GROUP_EVERY === 0
    const other = isForOtherGroup ? waiting.find((request) => !isSameGroup(request, leading)) : undefined
    const next = other ? furthest(waiting.filter((request) => isSameGroup(request, other))) : leading
    waiting.splice(waiting.indexOf(next), 1)
    return next
  }
}

const isSameGroup = (a: PageRequest, b: PageRequest): boolean =>
  a.user === b.user && a.scan.prefix === b.scan.prefix

const reachedKey = ({ scan }: PageRequest): Key => scan.after ?? scan.prefix

/** Returns the oldest of the requests that have reached the greatest key. The list must not be empty. */
const furthest = (requests: readonly WaitingRequest[]): WaitingRequest =>
  requests.reduce((best, request) => (reachedKey(request) > reachedKey(best) ? request : best))
