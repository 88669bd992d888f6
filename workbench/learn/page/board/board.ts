import { type TimedVisitorAction, type VisitorAction, validateVisitorAction } from './action.ts'
import { type TimeSliderFrame, TimeSliderFrameStore } from './frames.ts'
import type { BoardOptions } from './options.ts'
import { SimulationRun, type YieldToBrowser } from './run.ts'
import { serializeScenario } from './scenario-text.ts'
import { decodeRunRecordingFromUrl, encodeRunRecordingForUrl, type RunRecording } from './share-link.ts'
import {
  isValidationFailure,
  parseBoardOptions,
  parseTimedVisitorActions,
  RUN_DURATION_MS_MAX,
  type ValidationFailure,
  VISITOR_ACTIONS_PER_RUN_MAX,
} from './validate.ts'
import type {
  SimulatedClusterView,
  SimulationCheckerVerdict,
  SimulationTimeline,
  SpaceTimeArrowView,
  TimelineMarkKind,
} from './view.ts'
import { SimulatedClusterViewBuilder } from './view-builder.ts'

/**
 * Events that `runUntil` can wait for. `violation` includes a history that is not linearizable. `answer`
 * means that a client receives the result of an operation.
 */
export type JumpTargetEventKind =
  'reconfiguration' | 'dirty-read' | 'election' | 'crash' | 'violation' | 'answer'

const STEP_AT_MOST_MS = 60_000
const VIOLATION_MARKS: readonly TimelineMarkKind[] = ['violation', 'not-linearizable']

/**
 * A board is a simulated cluster that runs the real protocol code, and that the page's visitor controls. The
 * options and actions fully determine the run, in Node and in every browser.
 *
 * @example
 * const board = await Board.open({ seed: 7 })
 * board.act({ type: 'client', client: 'client-1', op: { type: 'put', key: 'x', value: '5' } })
 * await board.runFor(500)
 * board.view.clients[0]?.operations // put x=5: ok
 */
export class Board {
  readonly options: BoardOptions
  #run: SimulationRun
  #viewBuilder: SimulatedClusterViewBuilder
  #frames = new TimeSliderFrameStore()
  #actions: TimedVisitorAction[] = []
  /** The past moment that is displayed after a call of `seek`, or null if the present is displayed. */
  #shownFrame: TimeSliderFrame | null = null
  /** Serializes calls: a second call waits until the first has finished. */
  #queue: Promise<unknown> = Promise.resolve()
  readonly #yieldToBrowser: YieldToBrowser | null
  /**
   * True if the time slider still needs a frame after the visitor's last action. The frame is recorded only
   * when time advances, because several actions may happen at the same moment.
   */
  #isFrameDue = false
  #isGuided = false

  private constructor(options: BoardOptions, yieldToBrowser: YieldToBrowser | null) {
    this.options = options
    this.#yieldToBrowser = yieldToBrowser
    this.#run = new SimulationRun(options, yieldToBrowser)
    this.#viewBuilder = new SimulatedClusterViewBuilder(this.#run)
  }

  /**
   * Boots a cluster and runs it until every chain is formed, which takes some virtual seconds. The page
   * displays that moment as time 0. Then it replays all actions, and runs on until `untilMs`.
   *
   * @param yieldToBrowser - called regularly during long runs, so that the page can draw. It may return a
   * promise of the next animation frame.
   * @param isGuided - true for a guided run. The run then starts with `skipsCoordinatorEvents` set, and the
   * checker's verdict is stored in each frame.
   * @throws {RangeError} the options or actions are invalid. `parseBoardOptions` and `fromLink` report this
   * without throwing.
   */
  static async open(
    givenOptions: Partial<BoardOptions>,
    actions: readonly TimedVisitorAction[] = [],
    {
      untilMs = 0,
      yieldToBrowser = null,
      isGuided = false,
    }: {
      readonly untilMs?: number
      readonly isGuided?: boolean
      readonly yieldToBrowser?: YieldToBrowser | null
    } = {},
  ): Promise<Board> {
    const options = parseBoardOptions(givenOptions)
    if (isValidationFailure(options)) throw new RangeError(options.error)
    const validActions = parseTimedVisitorActions(actions)
    if (isValidationFailure(validActions)) throw new RangeError(validActions.error)
    const board = new Board(options, yieldToBrowser)
    board.#isGuided = isGuided
    board.skipsCoordinatorEvents = isGuided
    await board.#replay(validActions, untilMs)
    return board
  }

  /** Decodes the text of `toLink`. Pass the recording to `open` to replay it. */
  static fromLink(text: string): RunRecording | ValidationFailure {
    return decodeRunRecordingFromUrl(text)
  }

  // The state that the page displays.

  get actions(): readonly TimedVisitorAction[] {
    return this.#actions
  }

  /**
   * The view of the present, or of the moment that `seek` shows. It is the same object as long as nothing has
   * happened.
   */
  get view(): SimulatedClusterView {
    return this.#shownFrame?.view ?? this.#viewBuilder.build()
  }

  /**
   * True if the present is displayed. After a `seek` to the past, it is false until `resume` is called.
   * Meanwhile the run cannot advance or accept actions.
   */
  get isLive(): boolean {
    return this.#shownFrame === null
  }

  get timeline(): SimulationTimeline {
    return { spanMs: this.#run.atMs, marks: this.#run.marks }
  }

  /**
   * The linearizability checker's verdict on the whole run so far. In a guided run, it is the verdict at the
   * displayed moment.
   */
  get verdict(): SimulationCheckerVerdict {
    return this.#shownFrame?.verdict ?? this.#run.verdict
  }

  /** A hash of the run. It shows whether a replay is identical to the original run. */
  get hash(): string {
    return this.#run.hash
  }

  /** Returns the arrows of the space-time diagram that overlap this time span, oldest first. */
  arrows(fromMs: number, toMs: number): readonly SpaceTimeArrowView[] {
    return this.#run.arrows.between(fromMs, toMs)
  }

  // Advancing time.

  /**
   * If true, stepping does not stop at events of the coordinators, and no caption describes them. The run
   * itself does not change.
   */
  set skipsCoordinatorEvents(skipsCoordinatorEvents: boolean) {
    this.#run.skipsCoordinatorEvents = skipsCoordinatorEvents
  }

  /**
   * Runs until the next significant event, or until the next scheduled actions in `script` are due, and
   * records a frame of that moment. It performs the due actions and removes them from `script`.
   *
   * @returns false if nothing happened within `atMostMs`.
   */
  async recordNext(script: TimedVisitorAction[], atMostMs: number): Promise<boolean> {
    const run = this.#run
    const dueUs = () => Math.round(1000 * ((script[0]?.atMs ?? Infinity) - run.atMs))
    let happened = await run.step(false, Math.min(1000 * atMostMs, dueUs()))
    for (;;) {
      // Run all remaining events of this microsecond before recording the frame. `seek` selects frames by
      // time, so it could not tell two frames of the same microsecond apart.
      await run.advance(run.cluster.scheduler.nowUs)
      const due = dueUs() <= 0 ? script.shift() : undefined
      if (due === undefined) break
      this.act(due.action)
      happened = true
    }
    this.#recordFrame()
    return happened
  }

  /**
   * Runs to the next significant event: a message is handled, or a timer or a disk changes some state.
   *
   * @param options.everything - runs exactly one event, significant or not.
   * @param options.atMostMs - stops after this much virtual time, even without an event.
   */
  step({ everything = false, atMostMs = STEP_AT_MOST_MS } = {}): Promise<void> {
    return this.#runExclusively(async () => {
      if (this.#isFrameDue) this.#recordFrame()
      await this.#run.step(everything, Math.round(1000 * Math.min(atMostMs, STEP_AT_MOST_MS)))
      if (this.#frames.isDue(this.#run.atMs)) this.#recordFrame()
    })
  }

  /** Lets virtual time pass. */
  runFor(virtualMs: number): Promise<void> {
    return this.#runExclusively(async () => {
      const { nowUs } = this.#run.cluster.scheduler
      const ms = Math.min(virtualMs, RUN_DURATION_MS_MAX - this.#run.atMs)
      if (ms > 0) await this.#advance(Math.round(nowUs + ms * 1000), () => false)
    })
  }

  /**
   * Runs until just after the next event of the given kind.
   * @returns false if none came within `atMostMs`.
   */
  async runUntil(eventKind: JumpTargetEventKind, atMostMs: number): Promise<boolean> {
    let found = false
    await this.#runExclusively(async () => {
      const run = this.#run
      const { answers } = run
      const lastMark = run.marks.at(-1) ?? null
      const ms = Math.max(0, Math.min(atMostMs, RUN_DURATION_MS_MAX - run.atMs))
      found = await this.#advance(Math.round(run.cluster.scheduler.nowUs + ms * 1000), () => {
        if (eventKind === 'answer') return run.answers > answers
        return hasMarkAfter(run.marks, lastMark, eventKind === 'violation' ? VIOLATION_MARKS : [eventKind])
      })
    })
    return found
  }

  /**
   * Performs an action now and records it.
   * @returns null on success, or else an error message for the visitor. After an error nothing has changed.
   */
  act(action: VisitorAction): string | null {
    if (!this.isLive) return 'This moment is in the past. Continue from here first.'
    if (this.#actions.length >= VISITOR_ACTIONS_PER_RUN_MAX)
      return `This run has ${VISITOR_ACTIONS_PER_RUN_MAX} actions, which is the limit.`
    const run = this.#run
    const refusal = validateVisitorAction(action) ?? run.act(action)
    if (refusal !== null) return refusal
    this.#actions.push({ atMs: run.atMs, after: run.events, action })
    this.#isFrameDue = true
    return null
  }

  /**
   * Displays the newest recorded frame at or before `atMs`. At or after the end of the run, it displays the
   * present.
   */
  seek(atMs: number): void {
    this.#recordFrame()
    this.#shownFrame = atMs >= this.#run.atMs ? null : this.#frames.at(Number.isFinite(atMs) ? atMs : 0)
  }

  /**
   * Continues the run from the displayed moment: replays the run up to there, and discards everything after
   * it.
   */
  resume(): Promise<void> {
    const shown = this.#shownFrame
    if (shown === null) return Promise.resolve()
    return this.#runExclusively(
      async () => {
        const { atMs, events } = shown.view
        const actions = this.#actions.slice(0, shown.actions)
        const frames = this.#frames
        // Do not record frames during the replay, because the original run has recorded them.
        this.#frames = new TimeSliderFrameStore({ isRecording: false })
        this.#run = new SimulationRun(this.options, this.#yieldToBrowser)
        this.skipsCoordinatorEvents = this.#isGuided
        this.#viewBuilder = new SimulatedClusterViewBuilder(this.#run)
        this.#actions = []
        await this.#replay(actions, 0)
        await this.#runToMoment(atMs, events)
        frames.cutAfter(shown)
        this.#frames = frames
        this.#shownFrame = null
        this.#recordFrame()
      },
      { runsInPast: true },
    )
  }

  // Exporting the run.

  get recording(): RunRecording {
    return { options: this.options, actions: this.#actions, untilMs: this.#run.atMs }
  }

  toLink(): string {
    return encodeRunRecordingForUrl(this.recording)
  }

  /**
   * Returns the run as a text for `runScenario`. The text includes the observed results, which a replay must
   * reproduce.
   */
  toScenario(): string {
    return serializeScenario(this.recording, { verdict: this.#run.verdict, hash: this.hash })
  }

  // Helpers.

  /** Boots the run, performs each action at its moment, and runs on until `untilMs`. */
  async #replay(actions: readonly TimedVisitorAction[], untilMs: number): Promise<void> {
    await this.#run.boot()
    this.#recordFrame()
    for (const timed of actions) {
      await this.#runToMoment(timed.atMs, timed.after ?? null)
      // Skip an action that is impossible now. A link that was saved by another version of the code may name
      // a message that does not exist in this run.
      if (this.#run.act(timed.action) !== null) continue
      this.#actions.push({ atMs: this.#run.atMs, after: this.#run.events, action: timed.action })
      this.#isFrameDue = true
    }
    const untilUs = this.#run.startUs + Math.round(untilMs * 1000)
    if (untilUs > this.#run.cluster.scheduler.nowUs) await this.#advance(untilUs, () => false)
    this.#recordFrame()
  }

  /** Runs until the event count is `events`, and sets the clock to `atMs`. With null, runs until `atMs`. */
  async #runToMoment(atMs: number, events: number | null): Promise<void> {
    const run = this.#run
    const atUs = run.startUs + Math.round(atMs * 1000)
    // Stop at `atMs` even if fewer than `events` events have run. That can happen if the run was recorded by
    // another version of the code.
    if (events !== null && run.events < events) await this.#advance(atUs, () => run.events >= events)
    const { scheduler } = run.cluster
    if (events === null) await this.#advance(atUs, () => false)
    else await run.advanceClock(Math.max(atUs, scheduler.nowUs))
  }

  /** Advances the run, and records the frames that become due. @returns whether `stop` has ended it. */
  #advance(untilUs: number, stop: () => boolean): Promise<boolean> {
    const run = this.#run
    if (this.#isFrameDue) this.#recordFrame()
    return run.advance(untilUs, () => {
      if (this.#frames.isDue(run.atMs)) this.#recordFrame()
      return stop()
    })
  }

  #recordFrame(): void {
    this.#isFrameDue = false
    if (!this.#frames.isRecording) return
    const verdict = this.#isGuided ? this.#run.verdict : null
    this.#frames.add({ view: this.#viewBuilder.build(), actions: this.#actions.length, verdict })
  }

  /** Runs `work` after all earlier calls. While the past is displayed, it is skipped unless `runsInPast`. */
  #runExclusively(work: () => Promise<unknown>, { runsInPast = false } = {}): Promise<void> {
    const done = this.#queue.then(async () => {
      if (this.isLive || runsInPast) await work()
    })
    this.#queue = done.catch(() => null)
    return done
  }
}

/** Returns whether a mark of one of these kinds was added after `lastSeen`. */
function hasMarkAfter<Mark extends { readonly kind: TimelineMarkKind }>(
  marks: readonly Mark[],
  lastSeen: Mark | null,
  kinds: readonly TimelineMarkKind[],
): boolean {
  const found = marks.findLast((mark) => mark === lastSeen || kinds.includes(mark.kind))
  return found !== undefined && found !== lastSeen
}
