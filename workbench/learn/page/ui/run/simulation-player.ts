import type { VisitorAction } from '../../board/action.ts'
import { Board, type JumpTargetEventKind } from '../../board/board.ts'
import { allActions, type BoardRun, boardRunOfScript, switchRule } from '../../board/board-run.ts'
import {
  advancePlaybackTime,
  type GuidedRun,
  type GuidedRunScript,
  recordGuidedRun,
  stopIndexAt,
} from '../../board/guided-run.ts'
import type { RuleName } from '../../board/rules.ts'
import { RUN_DURATION_MS_MAX } from '../../board/validate.ts'
import type { SimulatedClusterView, SimulationTimeline } from '../../board/view.ts'
import { createPacer, type Pacer } from '../../touch/pacer.ts'
import { hasOpenOperation } from '../../touch/situation.ts'
import { FRAME_MAX_MS } from '../parts/animation.ts'

/**
 * The real time that the simulation may use in each animation frame. The rest of the frame's 16 ms is left
 * for drawing.
 */
const BUDGET_MS = 9
/** The virtual time that is simulated between two checks of the frame's time budget. */
const CHUNK_MS = 25
/** The playback speed of guided runs, relative to real time. It is slow enough to follow each message. */
const GUIDED_RUN_SPEED = 0.05
/** The number of cached guided runs: the displayed one, the previous one and the next one. */
const CACHED_RUNS_MAX = 3
/** A pacer is asked again after this much virtual time, so that no message passes unseen. */
const PACED_CHUNK_MS = 4
/** With a pacer, a frame ends once less than this much of its real time remains to be played. */
const PACED_REMAINDER_MS = 0.01
/** A step in the recorded past advances by this much virtual time, if no event time is known. */
const PAST_STEP_MS = 5
/** A jump ignores the marks within this time, so that it does not find the displayed one again. */
const SAME_MOMENT_MS = 0.001
/** A jump gives up after this much virtual time. It lets the browser draw after each chunk. */
const JUMP_MAX_MS = 60_000
const JUMP_CHUNK_MS = 500

const yieldToBrowser = () => new Promise<void>((resolve) => setTimeout(resolve))

/**
 * True if the newest violation of a protocol rule has not been reported before. A rule that stays broken is
 * reported again and again, but only the first report should pause the run.
 */
function isNewViolation({ marks }: SimulationTimeline): boolean {
  const last = marks.findLast(({ kind }) => kind === 'violation' || kind === 'not-linearizable')
  return marks.find(({ text }) => text === last?.text)?.atMs === last?.atMs
}

/** Called whenever the shown moment moves, up to once a frame. */
export type AnimationPainter = (nowMs: number) => void

/**
 * Advances a board through time, either automatically in each animation frame or on the visitor's commands.
 * Commands are executed one at a time.
 */
export class SimulationPlayer {
  board: Board | null = null
  /**
   * The guided run that is being played, with its stops. Null if there is none, or if the visitor has
   * changed the run.
   */
  guidedRun: GuidedRun | null = null
  /** The reason why something could not be done, in words for the visitor. */
  error: string | null = null
  playing = false
  /** The virtual time that passes in one unit of real time. */
  speed = 0.1
  /** The moment that is shown. */
  nowMs = 0
  /** Whether the visitor has paused a run that otherwise plays by itself after each action. */
  isPausedByVisitor = false
  /** Chooses the speed in place of `speed` after `playAtPace`. */
  #pacer: Pacer | null = null
  /** The run that `board` was opened with. */
  #opened: BoardRun | null = null
  /** The moment at which the pacer has last found that nothing more is due. */
  #restedAtMs: number | null = null
  #queue: Promise<void> = Promise.resolve()
  #pendingLoadCount = 0
  /** The guided runs that were most recently displayed or prepared, oldest first. */
  readonly #guidedRunCache = new Map<GuidedRunScript, Promise<GuidedRun>>()
  #isAdvancing = false
  #lastYieldMs = 0
  #lastFrameMs = 0
  #isFrameRequested = false
  #lastStatus: string | null = null
  #lastView: SimulatedClusterView | null = null
  readonly #listeners = new Set<() => void>()
  readonly #painters = new Set<AnimationPainter>()

  get view(): SimulatedClusterView | null {
    return this.board?.view ?? null
  }

  get timeline(): SimulationTimeline {
    return this.board?.timeline ?? { spanMs: 0, marks: [] }
  }

  get isLive(): boolean {
    return this.board?.isLive ?? true
  }

  get loading(): boolean {
    return this.#pendingLoadCount > 0
  }

  /** The index of the last stop of the guided run that playback has reached. */
  get stopIndex(): number {
    return this.guidedRun === null ? 0 : stopIndexAt(this.guidedRun.stops, this.nowMs)
  }

  get isAtStop(): boolean {
    return this.guidedRun?.stops[this.stopIndex]?.atMs === this.nowMs
  }

  /** The run as data, with all that the visitor has done in it. Null if no run is loaded. */
  get run(): BoardRun | null {
    const { board, nowMs: atMs } = this
    if (board === null || this.#opened === null) return null
    const { script } = this.#opened
    const actions = [...board.actions, ...board.scheduledActions].filter((each) => !script.includes(each))
    return { ...this.#opened, actions, atMs, untilMs: board.timeline.spanMs }
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  onPaint(painter: AnimationPainter): () => void {
    this.#painters.add(painter)
    painter(this.nowMs)
    return () => this.#painters.delete(painter)
  }

  /** Replaces the run with one that is not guided, and pauses at its moment. */
  load(run: BoardRun): Promise<void> {
    this.#restedAtMs = null
    return this.#load(() => this.#openPaused(run))
  }

  /** Replays the same actions up to the same moment, without this rule. With null, all rules are kept. */
  switchRule(rule: RuleName | null): Promise<void> {
    const { isPausedByVisitor } = this
    const wasPaced = this.#pacer !== null && (this.playing || this.nowMs === this.#restedAtMs)
    return this.#load(async () => {
      const { run } = this
      if (run === null) return
      await this.#openPaused(switchRule(run, rule))
      this.isPausedByVisitor ||= isPausedByVisitor
      // Under other rules, an answer may take longer, so a run that plays by itself goes on.
      if (wasPaced && !isPausedByVisitor) this.playAtPace()
    })
  }

  /** Forgets the run. */
  close(): Promise<void> {
    return this.#load(async () => {
      this.board = null
      this.guidedRun = null
    })
  }

  /** A run that opens in the middle of something counts as paused, so that the visitor can go on with it. */
  async #openPaused(run: BoardRun): Promise<void> {
    const { isLive, view } = await this.#open(run)
    this.isPausedByVisitor = !isLive || hasOpenOperation(view)
  }

  async #open(run: BoardRun): Promise<Board> {
    const { options, script, atMs, untilMs } = run
    // A chapter steps over the events of the coordinators.
    const skipsCoordinatorEvents = script.length > 0
    const board = await Board.open(options, allActions(run), {
      untilMs,
      yieldToBrowser,
      skipsCoordinatorEvents,
    })
    this.board = board
    this.#opened = run
    this.guidedRun = null
    this.#seek(board, atMs)
    return board
  }

  /** Records a guided run in the background, so that it is ready when the visitor opens it. */
  prepare(runScript: GuidedRunScript): Promise<GuidedRun | null> {
    // If the recording fails, `loadGuidedRun` reports the reason.
    return this.#record(runScript).catch(() => null)
  }

  #record(runScript: GuidedRunScript): Promise<GuidedRun> {
    const run = this.#guidedRunCache.get(runScript) ?? recordGuidedRun(runScript, this.#yieldInBackground)
    // Setting the entry anew moves it to the end of the map, so the least recently used run is dropped.
    this.#guidedRunCache.delete(runScript)
    this.#guidedRunCache.set(runScript, run)
    for (const old of [...this.#guidedRunCache.keys()].slice(0, -CACHED_RUNS_MAX))
      this.#guidedRunCache.delete(old)
    return run.catch((error: unknown) => {
      if (this.#guidedRunCache.get(runScript) === run) this.#guidedRunCache.delete(runScript)
      throw error
    })
  }

  /**
   * Yields to the browser while a run is recorded in the background, so that the page stays responsive.
   * It does not yield if the visitor is waiting for a run to load.
   */
  readonly #yieldInBackground = async (): Promise<void> => {
    if (this.loading || performance.now() < this.#lastYieldMs + BUDGET_MS) return
    await yieldToBrowser()
    this.#lastYieldMs = performance.now()
  }

  /** Simulates and records a guided run, and displays one of its stops. */
  loadGuidedRun(runScript: GuidedRunScript, stopIndex: number): Promise<void> {
    this.#restedAtMs = null
    return this.#load(async () => {
      if (!this.#guidedRunCache.has(runScript)) await yieldToBrowser()
      this.guidedRun = await this.#record(runScript)
      this.board = this.guidedRun.board
      this.#opened = boardRunOfScript(runScript)
      this.speed = GUIDED_RUN_SPEED
      this.#seek(this.board, (this.guidedRun.stops[stopIndex] ?? this.guidedRun.stops.at(-1))?.atMs ?? 0)
    })
  }

  #load(open: () => Promise<void>): Promise<void> {
    this.playing = false
    this.isPausedByVisitor = false
    this.error = null
    this.#pendingLoadCount++
    this.#notify({ always: true })
    return this.#enqueue(open).finally(() => {
      this.#pendingLoadCount--
      this.#notify({ always: true })
    })
  }

  /** Plays until the guided run's next stop, or until the next violation of a rule. */
  play(): void {
    this.#pacer = null
    this.#start()
  }

  /** Plays at a speed that suits what happens, until nothing more is due. */
  playAtPace(): void {
    this.#pacer ??= createPacer()
    this.#start()
  }

  /** Performs an action, and plays what follows from it. Holding a message does not end a visitor's pause. */
  async actAndPlay(action: VisitorAction): Promise<void> {
    if (action.type !== 'message' || action.do !== 'hold') this.isPausedByVisitor = false
    await this.act(action)
    if (!this.isPausedByVisitor) this.playAtPace()
  }

  /** Pauses until the visitor resumes the run or acts. */
  pauseByVisitor(): void {
    this.isPausedByVisitor = true
    this.pause()
  }

  #start(): void {
    if (this.playing || this.board === null) return
    this.playing = true
    this.isPausedByVisitor = false
    this.#lastFrameMs = performance.now()
    this.#requestFrame()
    this.#notify({ always: true })
  }

  pause(): void {
    this.playing = false
    this.#notify({ always: true })
  }

  toggle(): void {
    if (this.playing) this.pause()
    else this.play()
  }

  setSpeed(speed: number): void {
    this.speed = speed
    this.#pacer = null
    this.#notify({ always: true })
  }

  /**
   * Advances to the next significant event. If the visitor has gone back in time, it advances by a fixed time
   * instead, because the times of past events are unknown. Guided runs are an exception: they record
   * those times.
   */
  step(): Promise<void> {
    this.playing = false
    return this.#enqueueOnBoard(async (board) => {
      if (board.isLive) {
        await board.step()
        this.nowMs = this.timeline.spanMs
      } else
        this.#seek(
          board,
          this.guidedRun?.eventsMs.find((atMs) => atMs > this.nowMs) ?? this.nowMs + PAST_STEP_MS,
        )
    })
  }

  /**
   * Runs to the next event of the given kind, or gives up after a time limit.
   * @returns whether the event came.
   */
  jump(target: JumpTargetEventKind): Promise<boolean> {
    this.playing = false
    let found = false
    return this.#enqueueOnBoard(async (board) => {
      const later = board.timeline.marks.find(
        ({ atMs, kind }) => atMs > this.nowMs + SAME_MOMENT_MS && kind === target,
      )
      if (!board.isLive && later !== undefined) {
        found = true
        return this.#seek(board, later.atMs)
      }
      if (!board.isLive) this.#seek(board, board.timeline.spanMs)
      const endMs = Math.min(RUN_DURATION_MS_MAX, this.timeline.spanMs + JUMP_MAX_MS)
      while (!found && this.timeline.spanMs < endMs) {
        found = await board.runUntil(target, JUMP_CHUNK_MS)
        this.nowMs = this.timeline.spanMs
        this.#notify({ always: false })
        await yieldToBrowser()
      }
    }).then(() => found)
  }

  seek(atMs: number): Promise<void> {
    return this.#enqueueOnBoard(async (board) => this.#seek(board, atMs))
  }

  /** Jumps to the given moment and pauses there. If the run has not reached it yet, it runs on first. */
  goTo(atMs: number): Promise<void> {
    this.playing = false
    return this.#enqueueOnBoard(async (board) => {
      if (atMs > board.timeline.spanMs) {
        board.seek(Infinity)
        await board.runTo(atMs)
      }
      this.#seek(board, atMs)
    })
  }

  /**
   * Performs a visitor's action at the displayed moment, and discards the visitor's later actions. The later
   * actions of a chapter's script still happen, but playback no longer pauses to explain them.
   */
  act(action: VisitorAction): Promise<void> {
    return this.#enqueueOnBoard(async (shown) => {
      const { run, nowMs } = this
      if (run === null) return
      const actions = run.actions.filter(({ atMs }) => atMs <= nowMs)
      // A run cannot go back, and the board of a guided run belongs to the cache. Both need a new board.
      const canContinue = shown.isLive && this.guidedRun === null && actions.length === run.actions.length
      const board = canContinue ? shown : await this.#open({ ...run, actions, untilMs: nowMs })
      this.error = await board.act(action)
    })
  }

  dismissError(): void {
    this.error = null
    this.#notify({ always: true })
  }

  /** Shows an error to the visitor. Playback is not affected. */
  fail(text: string): void {
    this.error = text
    this.#notify({ always: true })
  }

  /** Requests a frame, unless a request from before a pause is still open and would start a second loop. */
  #requestFrame(): void {
    if (!this.#isFrameRequested) requestAnimationFrame(this.#onFrame)
    this.#isFrameRequested = true
  }

  readonly #onFrame = (frameMs: number): void => {
    this.#isFrameRequested = false
    if (!this.playing) return
    this.#requestFrame()
    const passedMs = Math.max(0, Math.min(FRAME_MAX_MS, frameMs - this.#lastFrameMs))
    this.#lastFrameMs = frameMs
    if (this.#isAdvancing) return
    this.#isAdvancing = true
    void this.#enqueueOnBoard((board) => this.#advance(board, passedMs)).finally(() => {
      this.#isAdvancing = false
    })
  }

  /** Plays one frame: towards a guided run's next stop, at the pacer's speed, in the past, or live. */
  async #advance(board: Board, realMs: number): Promise<void> {
    const { guidedRun, nowMs, speed } = this
    if (!this.playing || realMs === 0) return
    if (guidedRun?.stops.some(({ atMs }) => atMs > nowMs)) {
      this.#seek(board, advancePlaybackTime(guidedRun, { nowMs, realMs, speed }))
      this.playing = !this.isAtStop
      return
    }
    if (this.#pacer !== null && board.isLive) return this.#advanceAtPace(board, this.#pacer, realMs)
    const virtualMs = realMs * speed
    if (!board.isLive) return this.#seek(board, this.nowMs + virtualMs)
    const deadlineMs = performance.now() + BUDGET_MS
    let leftMs = virtualMs
    while (leftMs > 0 && this.playing) {
      const chunkMs = Math.min(leftMs, CHUNK_MS)
      const hasViolation = await board.runUntil('violation', chunkMs)
      if (hasViolation && isNewViolation(board.timeline)) this.playing = false
      leftMs -= chunkMs
      if (performance.now() > deadlineMs) break
    }
    this.nowMs = this.timeline.spanMs
  }

  async #advanceAtPace(board: Board, pacer: Pacer, realMs: number): Promise<void> {
    const deadlineMs = performance.now() + BUDGET_MS
    let realMsLeft = realMs
    while (realMsLeft > PACED_REMAINDER_MS && this.playing && performance.now() <= deadlineMs) {
      const speed = pacer(board)
      if (speed === 0) {
        this.playing = false
        this.#restedAtMs = this.timeline.spanMs
      } else await board.runFor(Math.min(realMsLeft * speed, PACED_CHUNK_MS))
      realMsLeft -= PACED_CHUNK_MS / speed
    }
    this.nowMs = this.timeline.spanMs
  }

  #seek(board: Board, atMs: number): void {
    // The simulator counts whole microseconds.
    this.nowMs = Math.round(1000 * Math.max(0, Math.min(atMs, board.timeline.spanMs))) / 1000
    board.seek(this.nowMs)
  }

  /** Queues a task that needs the board. The task is skipped if no board has been loaded by then. */
  #enqueueOnBoard(task: (board: Board) => Promise<void>): Promise<void> {
    return this.#enqueue(async () => {
      if (this.board !== null) await task(this.board)
    })
  }

  #enqueue(task: () => Promise<void>): Promise<void> {
    const done = this.#queue.then(async () => {
      try {
        await task()
      } catch (error) {
        this.playing = false
        this.error = error instanceof Error ? error.message : String(error)
      }
      this.#notify({ always: false })
    })
    this.#queue = done
    return done
  }

  /**
   * Notifies the page of a change. Animations are always redrawn. Components are rerendered only if their
   * state has changed, or if `always` is set.
   */
  #notify({ always }: { readonly always: boolean }): void {
    const { view, error } = this
    const status = `${error} ${this.playing} ${this.isLive} ${this.isAtStop}`
    if (always || view !== this.#lastView || status !== this.#lastStatus) {
      this.#lastView = view
      this.#lastStatus = status
      for (const listener of this.#listeners) listener()
    }
    for (const painter of this.#painters) painter(this.nowMs)
  }
}
