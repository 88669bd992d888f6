/**
 * The record of what the clients of one data server do (docs/operating/MONITORING.md). `catenary top`, `SLOWLOG` and
 * the metrics of clients all read it. A request is recorded by the listener that its caller is connected to,
 * and not again by a server to which it is forwarded.
 *
 * Latencies, errors and slow requests are always recorded. Clients and keys are counted only during a window,
 * while somebody waits for a report.
 */

import { ACTIVITY_LIMITS, type ActivityReport, type SlowRequest } from '../../../protocol/activity.ts'
import { LatencyHistogram } from '../../../runtime/latency.ts'
import type { DataServerEnvironment } from '../environment.ts'
import { type Caller, identifyCaller, truncatedCopy } from './caller.ts'
import { ConnectedCallers } from './connected-callers.ts'
import { ActivityWindow } from './window.ts'

/** A request that has ended. Only one key is kept, because its other arguments may be values or passwords. */
interface EndedRequest {
  readonly operation: string
  readonly key: string | undefined
  readonly durationMs: number
  /** The number of requests that have run together with this one, itself included. Default: 1. */
  readonly count?: number
}

export class ClientActivity {
  readonly native = new ListenerActivity(this)
  readonly redis = new ListenerActivity(this)
  readonly http = new ListenerActivity(this)
  readonly connections = new ConnectedCallers(() => this.nowMs())
  /** The counts for the next report, or null while nobody waits for one. */
  window: ActivityWindow | null = null
  /**
   * The start time of the batch of requests that is being handled: when it was queued, or when its handling
   * began if it did not wait. All its requests share this time, which saves reading the clock.
   */
  inputBeganMs = 0
  readonly #environment: Pick<DataServerEnvironment, 'clock' | 'timers'>
  #slowRequests: SlowRequest[] = []
  #nextSlowRequestId = 0
  /** The report of the open window, or null if no window is open. */
  #nextReport: Promise<ActivityReport> | null = null

  constructor(environment: Pick<DataServerEnvironment, 'clock' | 'timers'>) {
    this.#environment = environment
  }

  nowMs(): number {
    return this.#environment.clock.nowMs()
  }

  /** The latest slow requests, the newest first. */
  get slowRequests(): readonly SlowRequest[] {
    return this.#slowRequests
  }

  addSlowRequest(caller: Caller, { operation, key, durationMs }: EndedRequest): void {
    if (this.#slowRequests.length === ACTIVITY_LIMITS.slowRequestsMax) this.#slowRequests.pop()
    this.#slowRequests.unshift({
      id: this.#nextSlowRequestId++,
      endedAtWallMs: this.#environment.clock.wallMs,
      durationMs,
      client: identifyCaller(caller),
      operation,
      key: key === undefined ? null : truncatedCopy(key, ACTIVITY_LIMITS.keyBytesMax),
    })
  }

  forgetSlowRequests(): void {
    this.#slowRequests = []
  }

  /**
   * Counts clients and keys for one window, and then reports. Calls made meanwhile share that window.
   *
   * @param random - returns a number from 0 to 1, to choose the samples.
   */
  report(random: () => number): Promise<ActivityReport> {
    this.#nextReport ??= new Promise((resolve) => {
      const window = new ActivityWindow(random)
      const beganMs = this.nowMs()
      this.window = window
      this.#environment.timers.after(ACTIVITY_LIMITS.windowMs, () => {
        this.window = null
        this.#nextReport = null
        resolve({
          ...window.rates((this.nowMs() - beganMs) / 1000),
          slowRequests: [...this.#slowRequests],
          oldPasswordClients: this.connections.withOldPassword(),
        })
      })
    })
    return this.#nextReport
  }

  /** Records the latencies of this iteration's fast reads. The http listener times each request by itself. */
  endIteration(nowMs: number): void {
    this.native.endIteration(nowMs)
    this.redis.endIteration(nowMs)
  }
}

/** The latencies and errors that the callers of one listener have seen since the server started. */
export class ListenerActivity {
  readonly latencies = new LatencyHistogram()
  readonly errorsByCode = new Map<string, number>()
  readonly #activity: ClientActivity
  #fastReadCount = 0
  #fastReadsBeganMs = 0

  constructor(activity: ClientActivity) {
    this.#activity = activity
  }

  onEnded(caller: Caller, request: EndedRequest): void {
    // Skip callers that have not logged in. A wrong password is answered late on purpose, and that delay must
    // neither raise a latency alert nor displace real slow requests.
    if (caller.principal === null) return
    this.latencies.add(request.durationMs, request.count)
    if (request.durationMs >= ACTIVITY_LIMITS.slowMs) this.#activity.addSlowRequest(caller, request)
  }

  /**
   * Counts reads that were answered at once. Those of one iteration of the event loop are timed together,
   * from the first of them until their replies leave.
   */
  onFastReads(count: number): void {
    if (this.#fastReadCount === 0) this.#fastReadsBeganMs = this.#activity.inputBeganMs
    this.#fastReadCount += count
  }

  /** @param code - one of a fixed set, because it becomes the label of a metric. */
  onError(caller: Caller, code: string): void {
    this.errorsByCode.set(code, (this.errorsByCode.get(code) ?? 0) + 1)
    this.#activity.window?.countError(caller)
  }

  endIteration(nowMs: number): void {
    if (this.#fastReadCount === 0) return
    this.latencies.add(nowMs - this.#fastReadsBeganMs, this.#fastReadCount)
    this.#fastReadCount = 0
  }
}
