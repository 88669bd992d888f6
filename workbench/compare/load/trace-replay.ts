/**
 * Replays a window of a trace as an open loop: each request is due at its recorded time, in the file's order.
 *
 * One thing is not open. The application sent a read only after its own write of that key had ended, so the
 * read waits for that write here too. This wait is not part of the read's latency: the write has counted it.
 */
import { Rng } from '../../sim/kernel/rng.ts'
import type { PointTrace, TraceRequest } from '../description/trace.ts'
import { ycsbKeyName } from '../workload/fnv-hash.ts'
import { randomValue } from '../workload/operation-generator.ts'
import {
  type LoadClock,
  type LoadRunner,
  type LoadRunnerOptions,
  WRITTEN_BYTES_MAX,
  whenAnswersStop,
} from './load-runner.ts'
import type { LoadSpec } from './load-spec.ts'
import { RequestTally, type RequestTimingSample, type SliceFigures } from './tally.ts'
import type { LoadTarget, SingleRequestLoadOperation } from './target.ts'

/** A request that is due, and has not ended. */
interface DueRequest extends RequestTimingSample {
  readonly operation: SingleRequestLoadOperation
  /** Names the sender and the key. Null if the trace has no clients. */
  readonly senderAndKey: string | null
  /** The reads that wait for this write. */
  readonly heldReads: DueRequest[]
  /** How long this read has waited for a write. */
  heldMs: number
}

/** The reads, or the writes, of one client. Requests wait in `queue` while it has too many in flight. */
interface Lane {
  readonly target: LoadTarget
  readonly queue: Set<DueRequest>
  inFlight: number
  inFlightBytes: number
}

/** Values begin at this many different offsets, so that a store cannot gain from an unchanged value. */
const VALUE_OFFSETS = 8

export class TraceReplayRunner implements LoadRunner {
  readonly #load: LoadSpec
  readonly #trace: PointTrace
  readonly #requests: readonly TraceRequest[]
  readonly #clock: LoadClock
  readonly #options: LoadRunnerOptions
  readonly #tally: RequestTally
  readonly #keys: readonly string[]
  readonly #randomBytes: Uint8Array
  readonly #lanes: readonly { readonly reads: Lane; readonly writes: Lane }[]
  readonly #unended = new Set<DueRequest>()
  /** The newest write of each sender and key, until it ends. */
  readonly #openWrites = new Map<string, DueRequest>()
  #next = 0
  #beginMs = 0
  #lastAnswerMs = 0
  #hasEnded = false
  isDrained = false
  succeeded = 0
  firstError: string | null = null

  /** @param targets - one for each client. */
  constructor(
    load: LoadSpec,
    targets: readonly LoadTarget[],
    clock: LoadClock,
    options: LoadRunnerOptions = {},
  ) {
    if (load.replay?.requests === undefined) throw new RangeError('the load has no requests to replay')
    this.#load = load
    this.#trace = load.replay
    this.#requests = load.replay.requests
    this.#clock = clock
    this.#options = options
    this.#tally = new RequestTally(load)
    this.#keys = Array.from({ length: load.replay.summary.window?.keyCount ?? 0 }, (_, key) =>
      ycsbKeyName(key),
    )
    const bytesMax = this.#requests.reduce((max, request) => Math.max(max, this.#valueBytes(request)), 0)
    this.#randomBytes = randomValue(bytesMax + VALUE_OFFSETS, new Rng(load.seed))
    const newLane = (target: LoadTarget): Lane => ({
      target,
      queue: new Set(),
      inFlight: 0,
      inFlightBytes: 0,
    })
    this.#lanes = targets.map((target) => ({ reads: newLane(target), writes: newLane(target) }))
  }

  start(): void {
    this.#beginMs = this.#clock.now()
    this.#tally.beginAt(this.#beginMs)
    this.#options.onBegin?.()
    this.#clock.after(this.#load.measureMs, () => {
      this.#hasEnded = true
      this.#options.onEnd?.()
      this.#lastAnswerMs = this.#clock.now()
      this.issueDue()
      whenAnswersStop(this.#load, this.#clock, {
        lastAnswerMs: () => this.#lastAnswerMs,
        giveUp: () => this.#becomeDrained(),
      })
    })
  }

  get nextDueMs(): number {
    const request = this.isDrained ? undefined : this.#requests[this.#next]
    return request === undefined ? Number.POSITIVE_INFINITY : this.#beginMs + request.atMs / this.#trace.speed
  }

  issueDue(): void {
    const nowMs = this.#clock.now()
    for (let dueMs = this.nextDueMs; dueMs <= nowMs; dueMs = this.nextDueMs) {
      const request = this.#requests[this.#next++]
      if (request !== undefined) this.#onDue(request, dueMs)
    }
    this.#becomeDrainedIfAllAnswered()
  }

  get inFlight(): number {
    return this.#unended.size
  }

  finish(): SliceFigures {
    this.#becomeDrained()
    return this.#tally.figures()
  }

  #onDue(request: TraceRequest, startedMs: number): void {
    const { isWrite, sender, origin } = request
    const key = this.#keys[request.key] ?? ''
    const offset = this.#next % VALUE_OFFSETS
    const operation: SingleRequestLoadOperation = isWrite
      ? { type: 'update', key, value: this.#randomBytes.subarray(offset, offset + this.#valueBytes(request)) }
      : { type: 'read', key }
    const client = this.#trace.clientByOrigin[origin] ?? 0
    const senderAndKey = sender === null ? null : `${sender} ${request.key}`
    const due: DueRequest = { isWrite, client, startedMs, operation, senderAndKey, heldReads: [], heldMs: 0 }
    this.#unended.add(due)
    if (senderAndKey !== null && isWrite) this.#openWrites.set(senderAndKey, due)
    const ownWrite = senderAndKey === null || isWrite ? undefined : this.#openWrites.get(senderAndKey)
    if (ownWrite === undefined) this.#enqueue(due)
    else ownWrite.heldReads.push(due)
  }

  #valueBytes({ bytes }: TraceRequest): number {
    return this.#trace.keepsSizes && bytes > 0 ? bytes : this.#load.workload.valueBytes
  }

  #enqueue(request: DueRequest): void {
    const lane = this.#lanes[request.client]?.[request.isWrite ? 'writes' : 'reads']
    if (lane === undefined) throw new RangeError(`there is no client ${request.client}`)
    lane.queue.add(request)
    this.#sendQueued(lane)
  }

  #sendQueued(lane: Lane): void {
    const { loop } = this.#load
    const inFlightMax = loop.type === 'open' ? loop.outstandingMax : loop.outstanding
    for (const request of lane.queue) {
      if (lane.inFlight >= inFlightMax || lane.inFlightBytes >= WRITTEN_BYTES_MAX) return
      const bytes = 'value' in request.operation ? request.operation.value.length : 0
      lane.queue.delete(request)
      lane.inFlight++
      lane.inFlightBytes += bytes
      lane.target.submit(request.operation, (error) => {
        if (this.isDrained) return
        lane.inFlight--
        lane.inFlightBytes -= bytes
        this.#onDone(request, error)
        this.#sendQueued(lane)
      })
    }
  }

  #onDone(request: DueRequest, error: string | null): void {
    const nowMs = this.#clock.now()
    const { senderAndKey, heldReads, heldMs } = request
    this.#unended.delete(request)
    this.#lastAnswerMs = nowMs
    this.firstError ??= error
    if (error === null) this.succeeded++
    this.#tally[error === null ? 'succeeded' : 'failed'](request, nowMs - heldMs)
    if (senderAndKey !== null && this.#openWrites.get(senderAndKey) === request)
      this.#openWrites.delete(senderAndKey)
    for (const read of heldReads) {
      read.heldMs = nowMs - read.startedMs
      this.#enqueue(read)
    }
    this.#becomeDrainedIfAllAnswered()
  }

  #becomeDrainedIfAllAnswered(): void {
    if (this.#hasEnded && this.#unended.size === 0 && this.#next >= this.#requests.length)
      this.#becomeDrained()
  }

  #becomeDrained(): void {
    if (this.isDrained) return
    this.isDrained = true
    for (const request of this.#unended) this.#tally.unanswered(request, this.#clock.now() - request.heldMs)
    this.#options.onDrained?.()
  }
}
