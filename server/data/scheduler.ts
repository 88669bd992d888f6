/**
 * Shares the event loop of a data server between its clients, of every protocol
 * (docs/internals/server.md).
 *
 * Each connection has a `WorkQueue` of *pieces*, which are units of work that cannot be interrupted. All
 * queues together get a time budget in each iteration of the event loop. Replication, leases and timers
 * bypass the scheduler, so they wait for at most one budget and one piece. The queue that has used the least
 * time runs first: this is start-time fair queueing (Goyal, Vin and Cheng, 1996). The cost of a piece is not
 * known before it runs, so it is measured.
 *
 * When hundreds of connections begin long pieces together, none of them has used any time yet, and a short
 * request would wait for all of them. So a queue that has been idle, and whose last run was short, joins a
 * list of *sparse* queues that have priority, as in FQ-CoDel (RFC 8290). That list gets at most half of the
 * time.
 */

/** The time that client work may take in one event loop iteration. None starts after it is used up. */
const BUDGET_MS = 20
/**
 * The time slice of one queue, which usually holds one connection's requests. After it has run for this long,
 * the queue starts no further work.
 */
const SLICE_MS = 5
/**
 * The head start of a queue that has been idle: it runs before the busy queues until it has used this much
 * time.
 */
const CREDIT_MS = 10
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

export interface SchedulerEnvironment {
  /** Reads a monotonic clock, in milliseconds. */
  readonly nowMs: () => number
  /** Asks for one call of `runWaiting` and then `endIteration`, when this iteration ends. */
  readonly needsEnd: () => void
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
  /**
   * The queues that have work to do. `#sparse` has those with priority, which were idle and whose last run
   * was short. `#normal` has the others. In both lists, the last element runs next.
   */
  readonly #normal: Queue[] = []
  readonly #sparse: Queue[] = []
  /** How much time the sparse queues may still use before the other queues run. */
  #sparseMs = BUDGET_MS
  #current: Queue | null = null
  /**
   * The virtual time of fair queueing: the time that a queue would have used so far if it had always been
   * busy.
   */
  #virtualMs = 0
  /**
   * The estimated time of work that clients have caused but that happens later, such as encoding their
   * replies. The scheduler adds it to its clock, so that the work counts against the client's time slice.
   */
  #deferredWorkMs = 0
  /** When this iteration's budget ends, or null if no queue has run in it yet. */
  #budgetEndMs: number | null = null
  #isBehind = false

  constructor(environment: SchedulerEnvironment) {
    this.#environment = environment
  }

  /**
   * Creates a queue.
   * @param work - handles a connection's input until `isOver`, and calls `wake` if input is left.
   */
  queue(work: () => void = () => {}): WorkQueue {
    return new Queue(this.#forQueues, work, this.#virtualMs)
  }

  /** The queue that is running; null outside of client work. */
  get current(): WorkQueue | null {
    return this.#current
  }

  /** Whether queues were still waiting when the last iteration ended. */
  get isBehind(): boolean {
    return this.#isBehind
  }

  /**
   * Charges the running queue for the time that these bytes will cost later. For example, log entries and
   * replies are encoded and written only at the end of the event loop iteration.
   */
  spendBytes(bytes: number): void {
    if (this.#current !== null) this.#deferredWorkMs += bytes / BYTES_PER_MS
  }

  /**
   * Runs the waiting queues until this event loop iteration's time budget is used up. The first queue of an
   * iteration always runs, however long it is likely to take.
   */
  runWaiting(): void {
    while (this.#hasWaiting) {
      if (this.#normal.length === 0) this.#sparseMs = BUDGET_MS
      const isSparse = this.#sparse.length > 0 && this.#sparseMs > 0
      const list = isSparse ? this.#sparse : this.#normal
      const next = list.at(-1) as Queue
      const nowMs = this.#nowMs()
      if (!this.#hasTimeFor(next, nowMs)) return
      list.pop()
      next.isWaiting = false
      this.#serve(next, nowMs, isSparse)
    }
  }

  /** Renews the budget. */
  endIteration(): void {
    this.#budgetEndMs = null
    this.#isBehind = this.#hasWaiting
    if (this.#isBehind) this.#environment.needsEnd()
  }

  get #hasWaiting(): boolean {
    return this.#normal.length > 0 || this.#sparse.length > 0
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

  #serve(queue: Queue, beganMs: number, isSparse: boolean): void {
    if (this.#budgetEndMs === null) {
      this.#budgetEndMs = beganMs + BUDGET_MS
      this.#environment.needsEnd()
    }
    if (!isSparse) this.#virtualMs = Math.max(this.#virtualMs, queue.usedMs)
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
    this.#charge(queue, isSparse)
  }

  /** Charges a queue for its last run, and enqueues it again if it has more work. */
  #charge(queue: Queue, isSparse: boolean): void {
    const { lastRunMs } = queue
    // A short run with priority is charged only to the shared `#sparseMs`, and not to the queue.
    if (!isSparse || !queue.isShort) queue.usedMs += lastRunMs
    this.#sparseMs = Math.min(BUDGET_MS, this.#sparseMs + (isSparse ? -lastRunMs : lastRunMs))
    // The sparse queues have used up their share of the time. Move the remaining ones to the normal list.
    // They may turn out to be slow too, and would then delay short requests that arrive later.
    if (isSparse && this.#sparseMs <= 0)
      for (const other of this.#sparse.splice(0).reverse()) insert(this.#normal, other)
    const shareMs = lastRunMs / (this.#normal.length + 1)
    if (queue.hasWork) this.#enqueue(queue, this.#normal)
    // Advance the virtual time, but not beyond the time that the next waiting queue has used. An idle queue
    // that gets new work starts just below the virtual time, and should run before the busy queues. With a
    // higher virtual time, it would run after them.
    const nextMs = this.#normal.at(-1)?.usedMs ?? Number.POSITIVE_INFINITY
    if (nextMs > this.#virtualMs) this.#virtualMs = Math.min(nextMs, this.#virtualMs + shareMs)
  }

  #enqueue(queue: Queue, list = queue.isShort ? this.#sparse : this.#normal): void {
    if (queue.isWaiting || queue === this.#current) return
    queue.isWaiting = true
    this.#limitCredit(queue)
    insert(list, queue)
    this.#environment.needsEnd()
  }

  #enqueueInput(queue: Queue): void {
    queue.inputWaitsSinceMs ??= this.#environment.nowMs()
    this.#enqueue(queue)
  }

  #limitCredit(queue: Queue): void {
    queue.usedMs = Math.max(queue.usedMs, this.#virtualMs - CREDIT_MS)
  }

  readonly #forQueues: QueueOwner = {
    nowMs: () => this.#nowMs(),
    enqueue: (queue) => this.#enqueue(queue),
    runOrEnqueue: (queue) => {
      if (this.#current !== null || this.#hasWaiting) return this.#enqueueInput(queue)
      const nowMs = this.#nowMs()
      if (!this.#hasTimeFor(queue, nowMs)) return this.#enqueueInput(queue)
      this.#limitCredit(queue)
      this.#serve(queue, nowMs, queue.isShort)
      this.#sparseMs = BUDGET_MS // no other queue was waiting for this run
    },
    spend: (ms) => {
      this.#deferredWorkMs += ms
    },
  }
}

/**
 * Inserts a queue into a list that is ordered by used time. It will run after all queues that have used less
 * time than it, or the same.
 */
function insert(list: Queue[], queue: Queue): void {
  let low = 0
  let high = list.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((list[middle] as Queue).usedMs > queue.usedMs) low = middle + 1
    else high = middle
  }
  list.splice(low, 0, queue)
}

/** The parts of the scheduler that only its queues use. */
interface QueueOwner {
  nowMs(): number
  enqueue(queue: Queue): void
  runOrEnqueue(queue: Queue): void
  spend(ms: number): void
}

class Queue implements WorkQueue {
  /**
   * The time that this queue has used, in the scheduler's virtual time. The queue with the lowest value runs
   * next.
   */
  usedMs: number
  lastRunMs = 0
  sliceEndMs = 0
  /**
   * When the first input since the last run began to wait for this queue to run. Each run resets it, so it is
   * not the age of a request that waits through several runs.
   */
  inputWaitsSinceMs: number | null = null
  isWaiting = false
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

  constructor(owner: QueueOwner, work: () => void, usedMs: number) {
    this.#owner = owner
    this.#work = work
    this.usedMs = usedMs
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
