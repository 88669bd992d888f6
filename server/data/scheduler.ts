/**
 * Shares the event loop of a data server between its clients, of every protocol
 * (docs/internals/server.md).
 *
 * Each connection has a `WorkQueue` of *pieces*, which are units of work that cannot be interrupted. All
 * queues together get a time budget in each iteration of the event loop. Replication, leases and timers
 * bypass the scheduler, so they wait for at most one budget and one piece. The cost of a piece is not known
 * before it runs, so it is measured.
 *
 * The port that has used the least time is next, however many connections it has. `PortQueues` chooses among
 * the queues of that port.
 */
import { BUDGET_MS, CREDIT_MS, PortQueues, type Turn } from './port-queues.ts'

/**
 * The time slice of one queue, which usually holds one connection's requests. After it has run for this long,
 * the queue starts no further work.
 */
const SLICE_MS = 5
/**
 * A queue gets priority if its work usually takes little time. After this many short runs in a row, the queue
 * keeps its priority even after one long run. That run was probably slowed by garbage collection or a busy
 * machine.
 */
const SHORT_RUNS_TRUSTED = 8
/**
 * A cautious estimate of how many bytes the server encodes, checksums and writes in one millisecond. It is
 * used to charge a client for such work, which happens later, at the end of the event loop iteration.
 */
const BYTES_PER_MS = 256 * 1024

/**
 * While the server is behind, the budget is as long as the time since the last iteration, up to this. Sockets
 * are read outside the scheduler. With a fixed budget, a crowd would leave a server reading ever more
 * requests and executing few (receive livelock).
 */
const BUDGET_MS_MAX = 100
/**
 * Node.js accepts one connection of a port in each iteration. So while connections arrive, a server that is
 * behind runs no queue for up to this long, which makes its iterations short. Otherwise it would reach new
 * callers only after they have given up.
 */
const ACCEPTING_MS_MAX = 200
/** One gap between two readings of the clock counts at most this much. The process may have been paused. */
const BACKLOG_STEP_MS_MAX = 500
/**
 * A queue that has more work than one run can do waits because of its own backlog. So this multiple of its
 * last run is left out of `waitedMs`, and a few long pipelines side by side are slow but not overdue.
 */
const OWN_BACKLOG_FACTOR = 8

/** A request that has waited this long behind other clients is *overdue*, and its port refuses it. */
export const BEHIND_OTHERS_MS_MAX = 2_000

/**
 * The groups of queues that get equal shares of the time. `forwarded` has the connections over which servers
 * pass on the requests of all their Redis and HTTP clients. Background tasks belong to `native`.
 */
export type Port = 'native' | 'redis' | 'http' | 'forwarded'

export interface SchedulerEnvironment {
  /** Reads a monotonic clock, in milliseconds. */
  readonly nowMs: () => number
  /** Asks for one call of `runWaiting` and then `endIteration`, when this iteration ends. */
  readonly needsEnd: () => void
  /** Counts the connections that the process has accepted. Default: it accepts none. */
  readonly acceptedCount?: (() => number) | undefined
  /**
   * Called before a queue runs. Its requests may have waited, so the replicas' clocks must be updated.
   * @param waitedSinceMs - when new input of the queue began to wait, or null if none has waited.
   */
  readonly beforeWork: (waitedSinceMs: number | null) => void
}

/** The work of one connection, or of one background task. */
export interface WorkQueue {
  /** Whether the time slice is over, so that the caller must stop. Check it between any two pieces. */
  readonly isOver: boolean
  /**
   * The total time for which this queue has waited beside other queues, while the server was behind. Its
   * growth since a request arrived is the time that the request has waited behind other clients.
   */
  readonly waitedMs: number
  /** Whether the client has disconnected. Its writes are still applied, but its reads may be skipped. */
  isAbandoned: boolean
  /** Runs the queue now if budget is left and no other queue waits. Otherwise it acts like `wake`. */
  run(): void
  /** Lets the queue run later, never inside this call. */
  wake(): void
  /**
   * Adds one function to this queue, and schedules the queue. The added functions run in order, and before
   * the `work` callback that the queue was created with.
   */
  add(piece: () => void): void
  /** Waits for the next slice, in an asynchronous task: `if (queue.isOver) await queue.pause()`. */
  pause(): Promise<void>
}

export class ClientWorkScheduler {
  readonly #environment: SchedulerEnvironment
  readonly #ports: Readonly<Record<Port, PortQueues<Queue>>> = {
    native: new PortQueues(),
    redis: new PortQueues(),
    http: new PortQueues(),
    forwarded: new PortQueues(),
  }
  readonly #portList = Object.values(this.#ports)
  /** The time that a port would have used so far if it had always been busy. */
  #virtualMs = 0
  #waitingCount = 0
  /** The turn that did not fit into the rest of the last budget. It is the first of the next iteration. */
  #postponed: Turn<Queue> | null = null
  #current: Queue | null = null
  #runCount = 0
  /**
   * The estimated time of work that clients have caused but that happens later, such as encoding their
   * replies. The scheduler adds it to its clock, so that the work counts against the client's time slice.
   */
  #deferredWorkMs = 0
  #budgetMs = BUDGET_MS
  /** When the last iteration that ran queues, and left the server behind, has ended. */
  #endedAtMs = 0
  #acceptedCount = 0
  /** Since when the queues have made way for new connections, or null if they ran in the last iteration. */
  #acceptingSinceMs: number | null = null
  /** When this iteration's budget ends, or null if no queue has run in it yet. */
  #budgetEndMs: number | null = null
  #isBehind = false
  #backlogMs = 0
  /** When `#backlogMs` was last advanced. */
  #backlogReadAtMs = Number.NEGATIVE_INFINITY

  constructor(environment: SchedulerEnvironment) {
    this.#environment = environment
  }

  /**
   * Creates a queue.
   * @param work - handles a connection's input until `isOver`, and calls `wake` if input is left.
   */
  queue(work: () => void = () => {}, port: Port = 'native'): WorkQueue {
    return new Queue(this.#forQueues, work, this.#ports[port])
  }

  /** The queue that is running; null outside of client work. */
  get current(): WorkQueue | null {
    return this.#current
  }

  /** Whether queues were still waiting when the last iteration ended. */
  get isBehind(): boolean {
    return this.#isBehind
  }

  /** Reads a clock that runs only while the server is behind. It skips most of a pause of the process. */
  backlogMs(): number {
    if (this.#isBehind) this.#advanceBacklog(this.#environment.nowMs())
    return this.#backlogMs
  }

  /** Reads the scheduler's monotonic clock. */
  clockMs(): number {
    return this.#environment.nowMs()
  }

  /** Whether the server has been behind at some time since `sinceMs` on that clock. */
  wasBehindSince(sinceMs: number): boolean {
    return this.#isBehind || this.#backlogReadAtMs >= sinceMs
  }

  #advanceBacklog(nowMs: number): void {
    this.#backlogMs += Math.min(BACKLOG_STEP_MS_MAX, nowMs - this.#backlogReadAtMs)
    this.#backlogReadAtMs = nowMs
  }

  /** Charges the running queue for work that it has caused, but that happens after its run. */
  spendMs(ms: number): void {
    if (this.#current !== null) this.#deferredWorkMs += ms
  }

  /**
   * Charges the running queue for the time that these bytes will cost later. For example, log entries and
   * replies are encoded and written only at the end of the event loop iteration.
   */
  spendBytes(bytes: number): void {
    this.spendMs(bytes / BYTES_PER_MS)
  }

  /**
   * Runs the waiting queues until this event loop iteration's time budget is used up. The first queue of an
   * iteration always runs, however long it is likely to take.
   */
  runWaiting(): void {
    if (this.#isBehind) {
      const nowMs = this.#environment.nowMs()
      if (this.#makesWayForConnections(nowMs)) return
      this.#budgetMs = Math.min(BUDGET_MS_MAX, Math.max(BUDGET_MS, nowMs - this.#endedAtMs))
      this.#advanceBacklog(nowMs)
      for (const port of this.#portList) port.findStarved(this.#backlogMs)
    }
    while (this.#waitingCount > 0) {
      const clockMs = this.#environment.nowMs()
      if (this.#isBehind) this.#advanceBacklog(clockMs)
      const nowMs = clockMs + this.#deferredWorkMs
      if (this.#budgetEndMs !== null && nowMs >= this.#budgetEndMs) return
      const turn = this.#postponed ?? this.#nextPort().takeTurn()
      this.#postponed = this.#hasTimeFor(turn.queue, nowMs) ? null : turn
      if (this.#postponed !== null) return
      this.#endWait(turn.queue)
      this.#serve(turn.queue, nowMs, turn.list)
    }
  }

  /** Renews the budget. */
  endIteration(): void {
    this.#budgetEndMs = null
    this.#budgetMs = BUDGET_MS
    this.backlogMs() // counts the rest of this iteration
    this.#isBehind = this.#waitingCount > 0
    if (!this.#isBehind) return
    this.#backlogReadAtMs = this.#environment.nowMs()
    if (this.#acceptingSinceMs === null) this.#endedAtMs = this.#backlogReadAtMs
    this.#environment.needsEnd()
  }

  /** Whether no queue runs in this iteration (`ACCEPTING_MS_MAX`). */
  #makesWayForConnections(nowMs: number): boolean {
    const countBefore = this.#acceptedCount
    this.#acceptedCount = this.#environment.acceptedCount?.() ?? 0
    const sinceMs = this.#acceptingSinceMs ?? nowMs
    const makesWay = this.#acceptedCount > countBefore && nowMs - sinceMs < ACCEPTING_MS_MAX
    this.#acceptingSinceMs = makesWay ? sinceMs : null
    return makesWay
  }

  /** Returns the port that has used the least time, among those that have a waiting queue. */
  #nextPort(): PortQueues<Queue> {
    let next: PortQueues<Queue> | null = null
    for (const port of this.#portList)
      if (port.hasWaiting && (next === null || port.usedMs < next.usedMs)) next = port
    return next as PortQueues<Queue>
  }

  #nowMs(): number {
    return this.#environment.nowMs() + this.#deferredWorkMs
  }

  /**
   * Whether the queue's next run fits into the budget. A queue with long runs waits for the next iteration,
   * so that replies to other clients are sent first.
   */
  #hasTimeFor(queue: Queue, nowMs: number): boolean {
    return this.#budgetEndMs === null || nowMs + queue.lastRunMs < this.#budgetEndMs
  }

  #serve(queue: Queue, beganMs: number, list: Turn<Queue>['list']): void {
    if (this.#budgetEndMs === null) {
      this.#budgetEndMs = beganMs + this.#budgetMs
      this.#environment.needsEnd()
    }
    const { port } = queue
    this.#virtualMs = Math.max(this.#virtualMs, port.usedMs)
    this.#runCount++
    queue.sliceEndMs = beganMs + SLICE_MS
    this.#current = queue
    try {
      this.#environment.beforeWork(queue.inputWaitsSinceMs)
      queue.inputWaitsSinceMs = null
      queue.serve()
    } finally {
      this.#current = null
    }
    queue.noteRun(this.#nowMs() - beganMs)
    const { hasWork } = queue
    port.charge(queue, list, hasWork)
    if (hasWork) this.#beginWait(queue, OWN_BACKLOG_FACTOR * queue.lastRunMs)
  }

  #enqueue(queue: Queue): void {
    if (queue.isWaiting || queue === this.#current) return
    this.#limitCredit(queue.port)
    queue.port.add(queue)
    this.#beginWait(queue, 0)
  }

  #beginWait(queue: Queue, uncountedMs: number): void {
    queue.isWaiting = true
    queue.waitsSinceMs = this.backlogMs() + uncountedMs
    queue.runCountAtWait = this.#runCount
    this.#waitingCount++
    this.#environment.needsEnd()
  }

  #endWait(queue: Queue): void {
    queue.endedWaitsMs += this.#presentWaitMs(queue, this.#backlogMs)
    queue.isWaiting = false
    this.#waitingCount--
  }

  #presentWaitMs({ runCountAtWait, waitsSinceMs }: Queue, backlogMs: number): number {
    const isBehindOthers = runCountAtWait !== this.#runCount || this.#waitingCount > 1
    return isBehindOthers ? Math.max(0, backlogMs - waitsSinceMs) : 0
  }

  #enqueueInput(queue: Queue): void {
    queue.inputWaitsSinceMs ??= this.#environment.nowMs()
    this.#enqueue(queue)
  }

  #limitCredit(port: PortQueues<Queue>): void {
    port.usedMs = Math.max(port.usedMs, this.#virtualMs - CREDIT_MS)
  }

  readonly #forQueues: QueueOwner = {
    nowMs: () => this.#nowMs(),
    enqueue: (queue) => this.#enqueue(queue),
    runOrEnqueue: (queue) => {
      if (this.#current !== null || this.#waitingCount > 0) return this.#enqueueInput(queue)
      const nowMs = this.#nowMs()
      if (!this.#hasTimeFor(queue, nowMs)) return this.#enqueueInput(queue)
      this.#limitCredit(queue.port)
      this.#serve(queue, nowMs, queue.port.takeTurnAlone(queue))
      queue.port.endTurnAlone()
    },
    presentWaitMs: (queue) => (queue.isWaiting ? this.#presentWaitMs(queue, this.backlogMs()) : 0),
    spend: (ms) => {
      this.#deferredWorkMs += ms
    },
  }
}

/** The parts of the scheduler that only its queues use. */
interface QueueOwner {
  nowMs(): number
  enqueue(queue: Queue): void
  runOrEnqueue(queue: Queue): void
  presentWaitMs(queue: Queue): number
  spend(ms: number): void
}

class Queue implements WorkQueue {
  readonly port: PortQueues<Queue>
  usedMs: number
  lastRunMs = 0
  sliceEndMs = 0
  /**
   * When the first input since the last run began to wait for this queue to run. Each run resets it, so it is
   * not the age of a request that waits through several runs.
   */
  inputWaitsSinceMs: number | null = null
  isWaiting = false
  waitsSinceMs = 0
  /** The number of runs of all queues when the present wait began. */
  runCountAtWait = 0
  /** The part of `waitedMs` that came before the present wait. */
  endedWaitsMs = 0
  isAbandoned = false
  readonly #owner: QueueOwner
  readonly #work: () => void
  #isWoken = false
  /** The number of short runs since the last long one. */
  #shortRuns = 0
  /**
   * Whether many short runs came before the last run. If so, the queue keeps its priority even if the last
   * run was long.
   */
  #hadManyShortRuns = false
  #pieces: (() => void)[] = []
  /** The index of the first piece that has not run. */
  #nextPieceIndex = 0

  constructor(owner: QueueOwner, work: () => void, port: PortQueues<Queue>) {
    this.#owner = owner
    this.#work = work
    this.port = port
    this.usedMs = port.virtualMs
  }

  get waitedMs(): number {
    return this.endedWaitsMs + this.#owner.presentWaitMs(this)
  }

  /** Whether its next run is likely to be short. */
  get isShort(): boolean {
    return this.lastRunMs < SLICE_MS || this.#hadManyShortRuns
  }

  noteRun(ms: number): void {
    this.lastRunMs = ms
    this.#hadManyShortRuns = this.#shortRuns >= SHORT_RUNS_TRUSTED
    this.#shortRuns = ms < SLICE_MS ? this.#shortRuns + 1 : 0
  }

  get hasWork(): boolean {
    return this.#isWoken || this.#pieces.length > 0
  }

  get isOver(): boolean {
    return this.#owner.nowMs() >= this.sliceEndMs
  }

  run(): void {
    this.#isWoken = true
    this.#owner.runOrEnqueue(this)
  }

  wake(): void {
    this.#isWoken = true
    this.#owner.enqueue(this)
  }

  add(piece: () => void): void {
    this.#pieces.push(piece)
    this.#owner.enqueue(this)
  }

  async pause(): Promise<void> {
    await new Promise<void>((resolve) =>
      this.add(() => {
        // `resolve` lets the paused task continue only after the scheduler has returned, so the scheduler
        // cannot measure it. Charge a full time slice in advance instead.
        this.#owner.spend(SLICE_MS)
        resolve()
      }),
    )
    this.sliceEndMs = this.#owner.nowMs() + SLICE_MS
  }

  serve(): void {
    if (this.#pieces.length > 0 && !this.#runPieces()) return
    if (!this.#isWoken) return
    this.#isWoken = false
    this.#work()
  }

  /**
   * Runs queued pieces until the time slice is over.
   * @returns whether time is left.
   */
  #runPieces(): boolean {
    let isOver = false
    while (this.#nextPieceIndex < this.#pieces.length && !isOver) {
      this.#pieces[this.#nextPieceIndex++]?.()
      isOver = this.isOver
    }
    // Drop the finished pieces once they are half of the array, so that the copying stays linear.
    if (2 * this.#nextPieceIndex >= this.#pieces.length) {
      this.#pieces = this.#pieces.slice(this.#nextPieceIndex)
      this.#nextPieceIndex = 0
    }
    return !isOver
  }
}
