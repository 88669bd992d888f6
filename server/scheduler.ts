/**
 * Shares the event loop of a data server between its clients, of every protocol (ARCHITECTURE §8).
 *
 * Each connection has a `WorkQueue`. All queues together get a budget in each iteration of the event loop.
 * Replication, leases and timers do not pass through here, so they wait for one budget and one piece at most.
 * The queue that has used the least time goes first: this is start-time fair queueing (Goyal, Vin and Cheng,
 * 1996). The cost of a piece is not known before it runs, so it is measured.
 *
 * When hundreds of connections begin long pieces together, none of them has used any time yet, and a short
 * request would wait for all of them. So a queue that has been idle, and whose last run was short, goes to a
 * list of *sparse* queues first, as in FQ-CoDel (RFC 8290). That list gets at most half of the time.
 */

/** Clients begin no more work after this much of an iteration. */
const BUDGET_MS = 20
/** A queue begins no more pieces after it has run for this long. */
const SLICE_MS = 5
/** No piece of work may take longer. Its own limits must see to that, because nothing interrupts it here. */
export const PIECE_MS_MAX = 100
/** A queue that has been quiet goes before the busy ones until it has used this much. */
const CREDIT_MS = 10
/** After so many short runs, one long run is put down to the garbage collector or a busy machine. */
const SHORT_RUNS_TRUSTED = 8
/** Bytes that the end of an iteration encodes, checksums and writes in a millisecond; a cautious estimate. */
const BYTES_PER_MS = 256 * 1024

export interface SchedulerPorts {
  /** Reads a clock in milliseconds that only grow. */
  readonly nowMs: () => number
  /** Asks for one call of `runWaiting` and then `endIteration`, when this iteration ends. */
  readonly needsEnd: () => void
  /** Is called before a queue runs. Its requests may have waited, so the replicas must be told the time. */
  readonly beforeWork: () => void
}

/** The work of one connection, or of one background task. */
export interface WorkQueue {
  /** Whether the caller must stop and let others work. Ask this between any two pieces. */
  readonly isOver: boolean
  /** Whether the client has gone. Its writes still take effect, but its reads need not be carried out. */
  isAbandoned: boolean
  /** Runs the queue now if the budget allows it and nobody waits. Otherwise this is `wake`. */
  run(): void
  /** Lets the queue run later, never inside this call. */
  wake(): void
  /** Adds one piece, and wakes the queue. Pieces run in their order, and before the queue's own `work`. */
  add(piece: () => void): void
  /** Waits for the next slice, in an asynchronous task: `if (queue.isOver) await queue.pause()`. */
  pause(): Promise<void>
}

export class Scheduler {
  readonly #ports: SchedulerPorts
  /** The queues that have work. The last one of a list is next. */
  readonly #waiting: Queue[] = []
  readonly #sparse: Queue[] = []
  /** The time that sparse queues may still use before the others have their turn. */
  #sparseMs = BUDGET_MS
  #current: Queue | null = null
  /** The time that a queue would have used so far if it had always been busy. */
  #virtualMs = 0
  /** Work that was counted by `spend`. */
  #countedMs = 0
  /** When the budget of this iteration ends; null: no client has worked in it yet. */
  #budgetEndMs: number | null = null
  #isBehind = false

  constructor(ports: SchedulerPorts) {
    this.#ports = ports
  }

  /** @param work - handles the input of a connection until `isOver`. If some is left, it calls `wake`. */
  queue(work: () => void = () => {}): WorkQueue {
    return new Queue(this.#forQueues, work, this.#virtualMs)
  }

  /** The queue that is running; null outside of client work. */
  get current(): WorkQueue | null {
    return this.#current
  }

  /** Whether the last iteration has left work undone. */
  get isBehind(): boolean {
    return this.#isBehind
  }

  /** Counts bytes that the running queue leaves for the end of the iteration, such as entries or replies. */
  spendBytes(bytes: number): void {
    if (this.#current !== null) this.#countedMs += bytes / BYTES_PER_MS
  }

  /** Runs queues while the budget lasts. The first one of an iteration always runs. */
  runWaiting(): void {
    while (this.#hasWaiting) {
      if (this.#waiting.length === 0) this.#sparseMs = BUDGET_MS
      const isSparse = this.#sparse.length > 0 && this.#sparseMs > 0
      const list = isSparse ? this.#sparse : this.#waiting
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
    if (this.#isBehind) this.#ports.needsEnd()
  }

  get #hasWaiting(): boolean {
    return this.#waiting.length > 0 || this.#sparse.length > 0
  }

  #nowMs(): number {
    return this.#ports.nowMs() + this.#countedMs
  }

  /** A queue whose last piece was long gets an iteration of its own, so the answers to others leave first. */
  #hasTimeFor(queue: Queue, nowMs: number): boolean {
    return this.#budgetEndMs === null || nowMs + queue.lastRunMs < this.#budgetEndMs
  }

  #serve(queue: Queue, beganMs: number, isSparse: boolean): void {
    if (this.#budgetEndMs === null) {
      this.#budgetEndMs = beganMs + BUDGET_MS
      this.#ports.needsEnd()
    }
    if (!isSparse) this.#virtualMs = Math.max(this.#virtualMs, queue.usedMs)
    queue.sliceEndMs = beganMs + SLICE_MS
    this.#current = queue
    try {
      this.#ports.beforeWork()
      queue.serve()
    } finally {
      this.#current = null
    }
    queue.noteRun(this.#nowMs() - beganMs)
    this.#charge(queue, isSparse)
  }

  /** Books the last run of a queue, and lets it wait again if it has more work. */
  #charge(queue: Queue, isSparse: boolean): void {
    const { lastRunMs } = queue
    if (!isSparse || !queue.isShort) queue.usedMs += lastRunMs
    this.#sparseMs = Math.min(BUDGET_MS, this.#sparseMs + (isSparse ? -lastRunMs : lastRunMs))
    // Those that came together with a long piece may be long, too. They must not keep later ones waiting.
    if (isSparse && this.#sparseMs <= 0)
      for (const other of this.#sparse.splice(0).reverse()) insert(this.#waiting, other)
    const shareMs = lastRunMs / (this.#waiting.length + 1)
    if (queue.hasWork) this.#enqueue(queue, this.#waiting)
    // The virtual time does not pass a queue that waits, or quiet queues would lose their lead over it.
    const nextMs = this.#waiting.at(-1)?.usedMs ?? Number.POSITIVE_INFINITY
    if (nextMs > this.#virtualMs) this.#virtualMs = Math.min(nextMs, this.#virtualMs + shareMs)
  }

  #enqueue(queue: Queue, list = queue.isShort ? this.#sparse : this.#waiting): void {
    if (queue.isWaiting || queue === this.#current) return
    queue.isWaiting = true
    this.#limitCredit(queue)
    insert(list, queue)
    this.#ports.needsEnd()
  }

  #limitCredit(queue: Queue): void {
    queue.usedMs = Math.max(queue.usedMs, this.#virtualMs - CREDIT_MS)
  }

  readonly #forQueues: QueueOwner = {
    nowMs: () => this.#nowMs(),
    enqueue: (queue) => this.#enqueue(queue),
    runOrEnqueue: (queue) => {
      if (this.#current !== null || this.#hasWaiting) return this.#enqueue(queue)
      const nowMs = this.#nowMs()
      if (!this.#hasTimeFor(queue, nowMs)) return this.#enqueue(queue)
      this.#limitCredit(queue)
      this.#serve(queue, nowMs, queue.isShort)
      this.#sparseMs = BUDGET_MS // nobody has had to wait for this run
    },
    spend: (ms) => {
      this.#countedMs += ms
    },
  }
}

/** Puts a queue behind all that have used no more time than it has. */
function insert(list: Queue[], queue: Queue): void {
  let [low, high] = [0, list.length]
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
  /** The time that it has used, on the scale of the scheduler's virtual time. */
  usedMs: number
  lastRunMs = 0
  sliceEndMs = 0
  isWaiting = false
  isAbandoned = false
  readonly #owner: QueueOwner
  readonly #work: () => void
  #isWoken = false
  /** The number of short runs since the last long one. */
  #shortRuns = 0
  /** Whether the last run, if it was long, followed many short ones. */
  #wasOutlier = false
  #pieces: (() => void)[] = []
  /** The index of the first piece that has not run. */
  #next = 0

  constructor(owner: QueueOwner, work: () => void, usedMs: number) {
    this.#owner = owner
    this.#work = work
    this.usedMs = usedMs
  }

  /** Whether its next run is likely to be short. */
  get isShort(): boolean {
    return this.lastRunMs < SLICE_MS || this.#wasOutlier
  }

  noteRun(ms: number): void {
    this.lastRunMs = ms
    this.#wasOutlier = this.#shortRuns >= SHORT_RUNS_TRUSTED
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
        // The task goes on after the scheduler has returned, so it pays for its slice in advance.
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

  /** @returns whether time is left. */
  #runPieces(): boolean {
    let isOver = false
    while (this.#next < this.#pieces.length && !isOver) {
      this.#pieces[this.#next++]?.()
      isOver = this.isOver
    }
    if (2 * this.#next >= this.#pieces.length) {
      this.#pieces = this.#pieces.slice(this.#next)
      this.#next = 0
    }
    return !isOver
  }
}
