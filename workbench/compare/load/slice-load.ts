/**
 * The load of one slice: a lead-in that is not counted, the measurement, and a wait for the last answers. Its
 * clock and targets are parameters, so that real processes and the simulator count in the same way.
 */
import { Rng } from '../../sim/kernel/rng.ts'
import { WorkloadOperationGenerator } from '../workload/operation-generator.ts'
import { workloadReadFraction } from '../workload/workloads.ts'
import { OpenLoopArrivalSchedule } from './arrivals.ts'
import {
  type LoadClock,
  type LoadRunner,
  type LoadRunnerOptions,
  TIMER_RESOLUTION_MS,
  WRITTEN_BYTES_MAX,
  whenAnswersStop,
} from './load-runner.ts'
import type { LoadSpec, OpenOrClosedLoop } from './load-spec.ts'
import { RequestTally, type SliceFigures } from './tally.ts'
import type {
  LoadOperation,
  LoadOperationCallback,
  LoadOperationType,
  LoadTarget,
  SingleRequestLoadOperation,
} from './target.ts'

/** A closed loop replaces a failed request after this time, so that it does not flood a dead store. */
const ERROR_PAUSE_MS = 10
/** After the measurement, an open loop still sends its late requests for this long. */
const CATCH_UP_MS = 100
/** An open loop checks this often whether a full window has room again. */
const FULL_WINDOW_POLL_MS = 0.1
/** A closed loop extends its lead-in by at most this time, even if some first requests have no answer. */
const LEAD_IN_EXTENSION_MS_MAX = 10_000

/** The phases of a slice, in their order. A slice may skip the two extended ones. */
type Phase =
  /** The load runs for `leadInMs`, and nothing is counted. */
  | 'lead-in'
  /** A closed loop waits until its first requests, and `leadInWrites` writes, have ended. */
  | 'extended-lead-in'
  | 'measuring'
  /** `measureMs` has passed, and the measurement goes on until it has enough requests. */
  | 'extended-measuring'
  /** The measurement has ended, and the runner waits for the last answers. */
  | 'draining'
  | 'drained'

/**
 * The reads, or the writes, of one client in an open loop. Each has its own window, so that blocked writes do
 * not hold the reads back.
 */
interface Window {
  readonly client: number
  readonly isWrite: boolean
  readonly arrivals: OpenLoopArrivalSchedule
  /** The request states that are not in use. If there is none, the window is full. */
  readonly free: RequestState[]
}

/** The state of one request in flight. It is reused, so that a request allocates nothing. */
interface RequestState {
  readonly client: number
  readonly target: LoadTarget
  /** Null in a closed loop. */
  readonly window: Window | null
  readonly done: LoadOperationCallback
  type: LoadOperationType
  isWrite: boolean
  startedMs: number
  /** During the read of a read-modify-write, the write that will follow it. */
  update: SingleRequestLoadOperation | null
  isBusy: boolean
  /** Whether this is one of the requests with which a closed loop starts. */
  isFirst: boolean
}

export class SliceLoadRunner implements LoadRunner {
  readonly #load: LoadSpec
  readonly #targets: readonly LoadTarget[]
  readonly #clock: LoadClock
  readonly #options: LoadRunnerOptions
  readonly #generator: WorkloadOperationGenerator
  readonly #tally: RequestTally
  readonly #requests: RequestState[] = []
  readonly #windows: Window[] = []
  #phase: Phase = 'lead-in'
  #inFlight = 0
  /** The number of a closed loop's first requests that have not ended. */
  #firstInFlight = 0
  #endedWrites = 0
  #lastAnswerMs = 0
  succeeded = 0
  firstError: string | null = null

  /** @param targets - one for each client. */
  constructor(
    load: LoadSpec,
    targets: readonly LoadTarget[],
    clock: LoadClock,
    options: LoadRunnerOptions = {},
  ) {
    this.#load = load
    this.#targets = targets
    this.#clock = clock
    this.#options = options
    this.#generator = options.generator ?? new WorkloadOperationGenerator(load.workload, new Rng(load.seed))
    this.#tally = new RequestTally(load)
  }

  start(): void {
    const { loop, leadInMs, hasTimeline } = this.#load
    if (loop.type === 'closed') this.#addClosedLoopRequests(loop.outstanding)
    else this.#addWindows(loop)
    const nowMs = this.#clock.now()
    if (loop.type === 'closed') this.#issueFirst(nowMs)
    if (loop.type === 'open' || hasTimeline) {
      this.#tally.beginAt(nowMs + leadInMs)
      this.#clock.after(leadInMs, () => this.#beginMeasuring())
      return
    }
    // The first requests of a closed loop find empty queues, so the lead-in lasts until they have ended.
    this.#clock.after(leadInMs, () => {
      if (this.#phase === 'drained') return
      this.#phase = 'extended-lead-in'
      if (this.#isSteady) this.#endExtendedLeadIn()
      else this.#clock.after(LEAD_IN_EXTENSION_MS_MAX, () => this.#endExtendedLeadIn())
    })
  }

  get nextDueMs(): number {
    let dueMs = Number.POSITIVE_INFINITY
    for (const { arrivals, free } of this.#windows) {
      const atMs =
        free.length > 0 ? arrivals.dueMs : Math.max(arrivals.dueMs, this.#clock.now() + FULL_WINDOW_POLL_MS)
      if (arrivals.dueMs < this.#tally.endMs) dueMs = Math.min(dueMs, atMs)
    }
    return dueMs
  }

  issueDue(): void {
    const nowMs = this.#clock.now()
    for (const window of this.#windows) this.#issueDueIn(window, nowMs)
  }

  get isDrained(): boolean {
    return this.#phase === 'drained'
  }

  get inFlight(): number {
    return this.#inFlight
  }

  finish(): SliceFigures {
    this.#becomeDrained()
    return this.#tally.figures()
  }

  #addClosedLoopRequests(outstanding: number): void {
    for (let added = 0; added < outstanding; added += this.#targets.length)
      for (const [client, target] of this.#targets.slice(0, outstanding - added).entries())
        this.#newRequest(client, target, null)
    this.#firstInFlight = outstanding
  }

  #issueFirst(nowMs: number): void {
    const { startGapMs = 0 } = this.#load
    for (const [i, request] of this.#requests.entries())
      if (i * startGapMs < TIMER_RESOLUTION_MS) this.#issue(request, this.#generator.next(), nowMs)
      else this.#clock.after(i * startGapMs, () => this.#issueNext(request, this.#clock.now()))
  }

  #addWindows(loop: OpenOrClosedLoop & { type: 'open' }): void {
    const { workload, seed, clientShares } = this.#load
    const rng = new Rng(seed).fork('arrivals')
    const startMs = this.#clock.now()
    for (const isWrite of [false, true]) {
      const share = isWrite ? 1 - workloadReadFraction(workload) : workloadReadFraction(workload)
      if (share <= 0) continue
      const sizeMax = isWrite ? WRITTEN_BYTES_MAX / workload.valueBytes : loop.outstandingMax
      for (const [client, target] of this.#targets.entries()) {
        const part = clientShares?.[isWrite ? 'writes' : 'reads'][client] ?? 1 / this.#targets.length
        if (part === 0) continue
        const size = Math.ceil(Math.min(loop.outstandingMax * part, sizeMax))
        const perSecond = loop.perSecond * share * part
        const arrivals = new OpenLoopArrivalSchedule({
          startMs,
          perSecond,
          rng: rng.fork(`${isWrite} ${client}`),
        })
        const window: Window = { client, isWrite, arrivals, free: [] }
        for (let added = 0; added < size; added++) window.free.push(this.#newRequest(client, target, window))
        this.#windows.push(window)
      }
    }
  }

  #newRequest(client: number, target: LoadTarget, window: Window | null): RequestState {
    const request: RequestState = {
      client,
      target,
      window,
      done: (error) => this.#onDone(request, error),
      type: 'read',
      isWrite: false,
      startedMs: 0,
      update: null,
      isBusy: false,
      isFirst: window === null,
    }
    this.#requests.push(request)
    return request
  }

  #issueDueIn({ arrivals, free, isWrite }: Window, nowMs: number): void {
    while (arrivals.dueMs <= nowMs && arrivals.dueMs < this.#tally.endMs) {
      const request = free.pop()
      if (request === undefined) return
      this.#issue(request, this.#generator.nextOfKind(isWrite), arrivals.take())
    }
  }

  #issue(request: RequestState, operation: LoadOperation, startedMs: number): void {
    request.type = operation.type
    request.isWrite = operation.type !== 'read' && operation.type !== 'scan'
    request.startedMs = startedMs
    request.isBusy = true
    this.#inFlight++
    if (operation.type !== 'read-modify-write') return request.target.submit(operation, request.done)
    const { key, value } = operation
    request.update = { type: 'update', key, value }
    request.target.submit({ type: 'read', key }, request.done)
  }

  #onDone(request: RequestState, error: string | null): void {
    if (this.#phase === 'drained') return
    const { update, window } = request
    request.update = null
    if (update !== null && error === null) return request.target.submit(update, request.done)
    const nowMs = this.#clock.now()
    this.#recordOutcome(request, error, nowMs)
    if (window !== null) {
      window.free.push(request)
      this.#issueDueIn(window, nowMs)
    } else if (error === null) this.#issueNext(request, nowMs)
    else this.#clock.after(ERROR_PAUSE_MS, () => this.#issueNext(request, this.#clock.now()))
    if (this.#phase === 'extended-measuring') this.#endIfEnough()
    else if (this.#phase === 'draining') this.#becomeDrainedIfAllAnswered()
  }

  #recordOutcome(request: RequestState, error: string | null, nowMs: number): void {
    request.isBusy = false
    this.#inFlight--
    this.#lastAnswerMs = nowMs
    if (error === null) {
      this.succeeded++
      this.#tally.succeeded(request, nowMs)
      if (request.type === 'insert') this.#generator.inserted()
    } else {
      this.firstError ??= error
      this.#tally.failed(request, nowMs)
    }
    if (request.isWrite) this.#endedWrites++
    if (request.isFirst) this.#firstInFlight--
    request.isFirst = false
    if (this.#phase === 'extended-lead-in' && this.#isSteady) this.#endExtendedLeadIn(nowMs)
  }

  get #isSteady(): boolean {
    return this.#firstInFlight === 0 && this.#endedWrites >= (this.#load.leadInWrites ?? 0)
  }

  #issueNext(request: RequestState, nowMs: number): void {
    if (nowMs < this.#tally.endMs && this.#phase !== 'drained')
      this.#issue(request, this.#generator.next(), nowMs)
  }

  #endExtendedLeadIn(nowMs = this.#clock.now()): void {
    if (this.#phase !== 'extended-lead-in') return
    this.#tally.beginAt(nowMs)
    this.#beginMeasuring()
  }

  #beginMeasuring(): void {
    if (this.#phase === 'drained') return
    this.#phase = 'measuring'
    this.#options.onBegin?.()
    this.#clock.after(Math.max(0, this.#tally.endMs - this.#clock.now()), () => this.#beginDraining())
    if (this.#load.enough === undefined) return
    this.#clock.after(this.#load.measureMs, () => {
      if (this.#phase !== 'measuring') return
      this.#phase = 'extended-measuring'
      this.#endIfEnough()
    })
  }

  #endIfEnough(): void {
    if (!this.#tally.hasEnough) return
    this.#tally.endAt(this.#clock.now())
    this.#beginDraining()
  }

  #beginDraining(): void {
    if (this.#phase === 'draining' || this.#phase === 'drained') return
    this.#phase = 'draining'
    this.#options.onEnd?.()
    this.#lastAnswerMs = this.#clock.now()
    this.issueDue()
    this.#clock.after(CATCH_UP_MS, () => {
      this.#countUnsent()
      this.#becomeDrainedIfAllAnswered()
    })
    whenAnswersStop(this.#load, this.#clock, {
      lastAnswerMs: () => this.#lastAnswerMs,
      giveUp: () => this.#becomeDrained(),
    })
    this.#becomeDrainedIfAllAnswered()
  }

  #becomeDrainedIfAllAnswered(): void {
    if (this.#inFlight === 0 && this.nextDueMs === Number.POSITIVE_INFINITY) this.#becomeDrained()
  }

  /** Counts the requests of an open loop that were due, but found no room in their window, as unanswered. */
  #countUnsent(): void {
    const nowMs = this.#clock.now()
    for (const { arrivals, isWrite, client } of this.#windows)
      while (arrivals.dueMs < this.#tally.endMs) {
        const startedMs = arrivals.take()
        if (startedMs <= nowMs) this.#tally.unanswered({ isWrite, client, startedMs }, nowMs)
      }
  }

  #becomeDrained(): void {
    if (this.#phase === 'drained') return
    this.#phase = 'drained'
    this.#countUnsent()
    const nowMs = this.#clock.now()
    for (const request of this.#requests) if (request.isBusy) this.#tally.unanswered(request, nowMs)
    this.#options.onDrained?.()
  }
}
