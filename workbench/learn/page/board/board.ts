import { type TimedVisitorAction, type VisitorAction, validateVisitorAction } from './action.ts'
import { type TimeSliderFrame, TimeSliderFrameStore } from './frames.ts'
import type { BoardOptions } from './options.ts'
import { SimulationRun, type YieldToBrowser } from './run.ts'
import { serializeScenario } from './scenario-text.ts'
import {
  isValidationFailure,
  parseBoardOptions,
  parseTimedVisitorActions,
  RUN_DURATION_MS_MAX,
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
 * await board.act({ type: 'client', client: 'client-1', op: { type: 'put', key: 'x', value: '5' } })
 * await board.runFor(500)
 * board.view.clients[0]?.operations // put x=5: ok
 */
export class Board {
  readonly options: BoardOptions
  readonly #run: SimulationRun
  readonly #viewBuilder: SimulatedClusterViewBuilder
  readonly #frames = new TimeSliderFrameStore()
  /** The past moment that is displayed after a call of `seek`, or null if the present is displayed. */
  #shownFrame: TimeSliderFrame | null = null
  /** Serializes calls: a second call waits until the first has finished. */
  #queue: Promise<unknown> = Promise.resolve()
  /** The run's `visibleChangeCount` at the newest frame. */
  #recordedChangeCount = 0

  private constructor(options: BoardOptions, yieldToBrowser: YieldToBrowser | null) {
    this.options = options
    this.#run = new SimulationRun(options, yieldToBrowser)
    this.#viewBuilder = new SimulatedClusterViewBuilder(this.#run)
  }

  /**
   * Boots a cluster and runs it until every chain is formed, which takes some virtual seconds. The page
   * displays that moment as time 0. Then it runs until `untilMs`, by default up to the last action. Each
   * action is performed when the run reaches its time, now or later. One that does not apply then is skipped.
   *
   * @param yieldToBrowser - called regularly during long runs, so that the page can draw. It may return a
   * promise of the next animation frame.
   * @throws {RangeError} the options or actions are invalid.
   */
  static async open(
    givenOptions: Partial<BoardOptions>,
    actions: readonly TimedVisitorAction[] = [],
    {
      untilMs = actions.at(-1)?.atMs ?? 0,
      yieldToBrowser = null,
      skipsCoordinatorEvents = false,
    }: {
      readonly untilMs?: number
      readonly skipsCoordinatorEvents?: boolean
      readonly yieldToBrowser?: YieldToBrowser | null
    } = {},
  ): Promise<Board> {
    const options = parseBoardOptions(givenOptions)
    if (isValidationFailure(options)) throw new RangeError(options.error)
    const validActions = parseTimedVisitorActions(actions)
    if (isValidationFailure(validActions)) throw new RangeError(validActions.error)
    const board = new Board(options, yieldToBrowser)
    board.skipsCoordinatorEvents = skipsCoordinatorEvents
    await board.#run.boot(validActions)
    board.#recordFrame()
    await board.runTo(untilMs)
    return board
  }

  // The state that the page displays.

  /** The actions up to the present, including those that were skipped. */
  get actions(): readonly TimedVisitorAction[] {
    return this.#run.actions
  }

  /** The actions whose time has not come yet. */
  get scheduledActions(): readonly TimedVisitorAction[] {
    return this.#run.scheduledActions
  }

  /**
   * The view of the present, or of the moment that `seek` shows. It is the same object as long as nothing has
   * happened.
   */
  get view(): SimulatedClusterView {
    return this.#shownFrame?.view ?? this.#viewBuilder.build()
  }

  /** True if the present is displayed. While the past is, the run cannot advance or accept actions. */
  get isLive(): boolean {
    return this.#shownFrame === null
  }

  get timeline(): SimulationTimeline {
    return { spanMs: this.#run.atMs, marks: this.#run.marks }
  }

  /** The checker's verdict at the displayed moment. With a workload, it is the verdict on the whole run. */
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
   * Runs to the next significant event: a message is handled, or a timer or a disk changes some state.
   *
   * @param options.everything - stops after any event, significant or not.
   * @param options.atMostMs - stops after this much virtual time, even without an event.
   * @returns false if no event came within `atMostMs`.
   */
  async step({ everything = false, atMostMs = STEP_AT_MOST_MS } = {}): Promise<boolean> {
    let found = false
    await this.#runExclusively(async () => {
      const run = this.#run
      run.hasSeenSignificantEvent = false
      found = await this.#advance(run.atMs + atMostMs, () => everything || run.hasSeenSignificantEvent)
      this.#recordFrame()
    })
    return found
  }

  /** Lets virtual time pass. */
  runFor(virtualMs: number): Promise<void> {
    return this.#runExclusively(() => this.#advance(this.#run.atMs + virtualMs))
  }

  /** Lets virtual time pass until `atMs`, unless the run is past that time. */
  runTo(atMs: number): Promise<void> {
    return this.#runExclusively(() => this.#advance(Math.max(atMs, this.#run.atMs)))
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
      found = await this.#advance(run.atMs + atMostMs, () => {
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
  async act(action: VisitorAction): Promise<string | null> {
    if (!this.isLive) return 'This moment is in the past.'
    if (this.actions.length + this.scheduledActions.length >= VISITOR_ACTIONS_PER_RUN_MAX)
      return `This run has ${VISITOR_ACTIONS_PER_RUN_MAX} actions, which is the limit.`
    let refusal = validateVisitorAction(action)
    await this.#runExclusively(async () => {
      refusal ??= await this.#run.act(action)
      this.#recordFrame()
    })
    return refusal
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
   * Returns the run as a text for `runScenario`. The text includes the observed results, which a replay must
   * reproduce.
   */
  toScenario(): string {
    const recording = { options: this.options, actions: this.actions, untilMs: this.#run.atMs }
    return serializeScenario(recording, { verdict: this.#run.verdict, hash: this.hash })
  }

  // Helpers.

  /** Advances the run, and records the frames that become due. @returns whether `stop` has ended it. */
  #advance(untilMs: number, stop: () => boolean = () => false): Promise<boolean> {
    const run = this.#run
    return run.advance(run.toSimulatorUs(Math.min(untilMs, RUN_DURATION_MS_MAX)), () => {
      // A workload changes the picture with almost every event. So many frames would slow the run down.
      const hasChanged = !this.options.workload && run.visibleChangeCount !== this.#recordedChangeCount
      if (hasChanged || this.#frames.isDue(run.atMs)) this.#recordFrame()
      return stop()
    })
  }

  #recordFrame(): void {
    this.#recordedChangeCount = this.#run.visibleChangeCount
    const verdict = this.options.workload ? null : this.#run.verdict
    this.#frames.add({ view: this.#viewBuilder.build(), verdict })
  }

  /** Runs `work` after all earlier calls. It is skipped while the past is displayed. */
  #runExclusively(work: () => Promise<unknown>): Promise<void> {
    const done = this.#queue.then(async () => {
      if (this.isLive) await work()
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
