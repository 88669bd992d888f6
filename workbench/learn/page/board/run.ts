import type {
  CoordinatorMessage,
  CoordinatorMessageBatch,
} from '../../../../coordinator/process/peer-messages.ts'
import type { BreakableRule } from '../../../sim/broken/rule.ts'
import type { SimCluster } from '../../../sim/cluster.ts'
import { RAFT_PEER_LISTENER_NAME } from '../../../sim/coordinator/sim-coordinator.ts'
import type { InFlightMessageView } from '../../../sim/kernel/in-flight-message.ts'
import { SimProcess } from '../../../sim/kernel/process.ts'
import { Rng } from '../../../sim/kernel/rng.ts'
import type { SimulationFailure } from '../../../sim/result.ts'
import type { TimedVisitorAction, VisitorAction } from './action.ts'
import { describeVisitorAction } from './action-text.ts'
import { SpaceTimeArrowLog } from './arrow-log.ts'
import { findHandlerCaption, TIMER_AND_DISK_HANDLER_CAPTIONS } from './captions.ts'
import { IncrementalHistoryChecker } from './checker.ts'
import { createVisitorSimCluster } from './create-cluster.ts'
import { type ChangedProcessAndCause, TimelineMarkDetector } from './mark-detector.ts'
import type { MessageDescription } from './message-descriptions.ts'
import { PAGE_RULES } from './mutants.ts'
import { type NamedMessage, NamedMessages } from './named-messages.ts'
import type { BoardOptions } from './options.ts'
import { performVisitorAction } from './perform-action.ts'
import {
  type HandlerCaptionView,
  type InvariantViolationView,
  isCoordinatorMessage,
  type SimulationCheckerVerdict,
  type TimelineMarkKind,
  type TimelineMarkView,
} from './view.ts'
import { VisitorClient } from './visitor-client.ts'
import { VisitorCoordinatorSession } from './visitor-session.ts'

/**
 * A pause between the events of a long run, in which the page can draw. The function must not resolve or
 * reject any promise of the simulated cluster.
 */
export type YieldToBrowser = () => Promise<void>

interface HandledMessage {
  readonly inFlight: InFlightMessageView
  readonly description: MessageDescription
}

const BOOT_TIMEOUT_US = 120_000_000
/** The time that clients get to fetch the cluster map. */
const WARM_UP_US = 1_000_000
const EVENTS_PER_YIELD = 512
const MARKS_MAX = 5_000
const MARKS_DROPPED_AT_ONCE = MARKS_MAX / 4
/** Only the first violations are kept. Later ones mostly follow from them. */
const VIOLATIONS_MAX = 50
/** Linearizability is checked after every answer up to this count, and then once per this many answers. */
const ANSWERS_PER_CHECK = 50

/**
 * One simulated run, which only moves forward in time. It is deterministic: the same options, and the same
 * actions at the same times, give the same run on every machine. It never stops between two events of the
 * same microsecond, so a time names exactly one of its moments.
 */
export class SimulationRun {
  readonly options: BoardOptions
  readonly cluster: SimCluster
  readonly arrows = new SpaceTimeArrowLog()
  /** Each change creates a new array, so that `===` detects the change. */
  marks: readonly TimelineMarkView[] = []
  violations: readonly InvariantViolationView[] = []
  readonly visitorClients = new Map<string, VisitorClient>()
  readonly session: VisitorCoordinatorSession
  readonly checker: IncrementalHistoryChecker
  readonly messages: NamedMessages
  /** The virtual time at which the cluster was formed. The page displays it as 0. */
  startUs = 0
  /** The number of simulator events up to `startUs`. */
  startEventCount = 0
  /** The actions up to the present, including those that were skipped. */
  readonly actions: TimedVisitorAction[] = []
  /** The actions that are performed when the run reaches their time, earliest first. */
  readonly scheduledActions: TimedVisitorAction[] = []
  /** Counts the events that change the picture. Routine messages and skipped events do not count. */
  visibleChangeCount = 0
  /** Is told of each message after the boot, except routine ones. */
  onMessageSent: ((message: NamedMessage) => void) | null = null
  /**
   * The number of client operations that have ended. The visitor's operations count at once. Those of the
   * workload are added only when the history is checked, so the number may lag by `ANSWERS_PER_CHECK`.
   */
  answers = 0
  /** Describes the newest significant event, and names the function that has handled it. */
  caption: HandlerCaptionView | null = null
  /** If true, stepping does not stop at events of the coordinators, and no caption describes them. */
  skipsCoordinatorEvents = false
  /** Is set by an event that adds a mark, changes the caption or ends an operation. Stepping resets it. */
  hasSeenSignificantEvent = false
  readonly #yieldToBrowser: YieldToBrowser | null
  readonly #markDetector: TimelineMarkDetector
  #weakReadCount = 0
  #hasBooted = false
  /** The message that the current event has delivered, if any. */
  #handled: HandledMessage | null = null
  #isHistoryViolated = false

  constructor(options: BoardOptions, yieldToBrowser: YieldToBrowser | null) {
    this.options = options
    this.#yieldToBrowser = yieldToBrowser
    this.cluster = createVisitorSimCluster(
      options,
      (failure) => this.#onFailure(failure),
      () => this.#hasBooted,
    )
    this.messages = new NamedMessages(this.cluster.network, new Rng(options.seed).fork('delays'))
    this.cluster.network.chooseRng = (from, to, purpose) => this.messages.rngFor(from, to, purpose)
    this.checker = new IncrementalHistoryChecker(this.cluster.history.events)
    this.#markDetector = new TimelineMarkDetector(this.cluster, (kind, text) => this.mark(kind, text))
    this.cluster.network.watcher = {
      sent: (inFlight) => this.#onMessageSent(inFlight),
      handles: (inFlight) => this.#onMessageDelivered(inFlight),
      lost: (id) => {
        this.arrows.lost(id, this.atMs)
        this.messages.forget(id)
        this.visibleChangeCount++
      },
    }
    for (const client of this.cluster.clients)
      this.visitorClients.set(
        client.process.name,
        new VisitorClient({
          client,
          network: this.cluster.network,
          history: this.cluster.history,
          nowMs: () => this.atMs,
          nextWeakReadId: () => {
            this.#weakReadCount++
            return -this.#weakReadCount
          },
          onAnswer: (hasSucceeded) => this.#onAnswer(hasSucceeded),
        }),
      )
    this.session = this.#makeSession()
  }

  #makeSession(): VisitorCoordinatorSession {
    const { kernel } = this.cluster.operator.process
    return new VisitorCoordinatorSession({
      process: new SimProcess(kernel, 'visitor', new Rng(this.options.seed).fork('visitor')),
      network: this.cluster.network,
      coordinators: this.cluster.coordinators.map(({ name }) => name),
      sessionTimeoutMs: this.options.sessionTimeoutMs,
      nowMs: () => this.atMs,
    })
  }

  get atMs(): number {
    return (this.cluster.scheduler.nowUs - this.startUs) / 1000
  }

  /** The number of simulator events since `startUs`. */
  get events(): number {
    return this.cluster.scheduler.count - this.startEventCount
  }

  get hash(): string {
    return this.cluster.trace.hash
  }

  get verdict(): SimulationCheckerVerdict {
    return this.checker.verdict(this.violations, this.startUs)
  }

  // Advancing time.

  /**
   * Runs until every chain is formed and the clients know the chains' members. With extreme options this may
   * not finish in time. The page then shows the unfinished cluster, so that the visitor can see why.
   *
   * @param actions - are scheduled, to be performed at their times.
   */
  async boot(actions: readonly TimedVisitorAction[]): Promise<void> {
    const { cluster } = this
    const { scheduler } = cluster
    cluster.boot()
    await this.advance(BOOT_TIMEOUT_US, () => cluster.isWhole)
    for (const name of this.visitorClients.keys()) this.startClient(name)
    if (this.options.exactlyOnce)
      for (const visitorClient of this.visitorClients.values()) visitorClient.openSession()
    await this.advance(scheduler.nowUs + WARM_UP_US)
    this.startUs = scheduler.nowUs
    this.startEventCount = scheduler.count
    this.#hasBooted = true
    this.marks = []
    this.scheduledActions.push(...actions)
  }

  startClient(name: string): void {
    const visitorClient = this.visitorClients.get(name)
    if (visitorClient === undefined) return
    if (this.options.workload) this.cluster.start(name)
    else visitorClient.client.boot()
    visitorClient.begin()
  }

  /** Converts a time of the page to one of the simulator. */
  toSimulatorUs(atMs: number): number {
    return this.startUs + Math.round(atMs * 1000)
  }

  /**
   * Runs up to `untilUs`, and performs the actions that become due. It stops early if `stop` returns true
   * after a microsecond in which something has happened.
   * @returns whether it stopped early.
   */
  async advance(untilUs: number, stop: () => boolean = () => false): Promise<boolean> {
    const { scheduler } = this.cluster
    const dueUs = () => this.toSimulatorUs(this.scheduledActions[0]?.atMs ?? Infinity)
    if (scheduler.hasPromises) await scheduler.runPromises()
    for (;;) {
      const limitUs = Math.min(untilUs, dueUs())
      if (scheduler.step(limitUs)) await this.#finishMicrosecond()
      else {
        await scheduler.runUntil(limitUs)
        if (dueUs() > untilUs) return false
      }
      while (dueUs() <= scheduler.nowUs)
        for (const due of this.scheduledActions.splice(0, 1)) await this.#performOrSkip(due)
      if (stop()) return true
    }
  }

  /** Completes the event or action that has just run, and runs the other events of the same microsecond. */
  async #finishMicrosecond(): Promise<void> {
    const { scheduler } = this.cluster
    do {
      if (scheduler.hasPromises) await scheduler.runPromises()
      this.#afterEvent()
      if (this.#yieldToBrowser !== null && scheduler.count % EVENTS_PER_YIELD === 0)
        await this.#yieldToBrowser()
    } while (scheduler.step(scheduler.nowUs))
  }

  /** Performs an action now. @returns why it cannot be done, or null. A refused action is not recorded. */
  act(action: VisitorAction): Promise<string | null> {
    return this.#perform({ atMs: this.atMs, action })
  }

  async #perform(timed: TimedVisitorAction): Promise<string | null> {
    const { cluster } = this
    const refusal = performVisitorAction(this, timed.action)
    if (refusal !== null) return refusal
    this.actions.push(timed)
    const text = describeVisitorAction(timed.action)
    cluster.trace.add(cluster.scheduler.nowUs, 'visitor', text)
    this.mark('action', text)
    await this.#finishMicrosecond()
    return null
  }

  /** An action that does not apply stays a part of the run, because it may apply again under other rules. */
  async #performOrSkip(timed: TimedVisitorAction): Promise<void> {
    const refusal = await this.#perform(timed)
    if (refusal === null) return
    this.actions.push(timed)
    this.mark('skipped', `${describeVisitorAction(timed.action)}: ${refusal}`)
  }

  // The state that the page displays.

  /** Adds a mark to the timeline. This makes the current event significant. */
  mark(kind: TimelineMarkKind, text: string): void {
    if (!this.#hasBooted) return
    this.hasSeenSignificantEvent = true
    this.visibleChangeCount++
    const kept = this.marks.length >= MARKS_MAX ? this.marks.slice(MARKS_DROPPED_AT_ONCE) : this.marks
    this.marks = [...kept, { atMs: this.atMs, kind, text }]
  }

  #afterEvent(): void {
    // A store applies its delayed entries when it is read. A view must not change the run by doing that.
    for (const server of this.cluster.servers)
      for (const chain of this.cluster.chains) server.hosted(chain)?.store.catchUp()
    const changed = this.#markDetector.detectChanges()
    const handled = this.#handled
    this.#handled = null
    const isCoordinatorEvent =
      changed === null
        ? handled !== null && isCoordinatorMessage(handled.description)
        : changed.cause === 'coordinator'
    if (!this.skipsCoordinatorEvents || !isCoordinatorEvent) this.#updateCaption(changed, handled)
    if (this.options.workload) this.#checkWorkloadIfDue()
  }

  /** The workload does not report its answers, so they are counted in the history. */
  #checkWorkloadIfDue(): void {
    const { counts } = this.cluster.history
    const ended = counts.ok + counts.failed + counts.unknown
    if (ended < this.answers + ANSWERS_PER_CHECK) return
    this.answers = ended
    this.#checkHistory()
  }

  #updateCaption(changed: ChangedProcessAndCause | null, handled: HandledMessage | null): void {
    if (handled !== null && (changed !== null || !handled.description.routine))
      this.caption = captionOf(handled)
    else if (changed !== null) this.caption = captionOfChange(changed)
    else return
    this.hasSeenSignificantEvent = true
    this.visibleChangeCount++
  }

  #onMessageSent(inFlight: InFlightMessageView): void {
    const description = this.messages.describe(inFlight)
    // Stepping must stop at this message even if a skipped event of the coordinators has caused it.
    if (this.skipsCoordinatorEvents && !description.routine && !isCoordinatorMessage(description))
      this.hasSeenSignificantEvent = true
    if (!this.#hasBooted || description.routine) return
    if (!this.skipsCoordinatorEvents || !isCoordinatorMessage(description)) this.visibleChangeCount++
    this.arrows.sent(inFlight, description, this.atMs)
    this.onMessageSent?.(description)
  }

  /** Records the delivery, and returns the payload that the receiver gets. */
  #onMessageDelivered(inFlight: InFlightMessageView): unknown {
    const description = this.messages.describe(inFlight)
    this.messages.forget(inFlight.id)
    this.arrows.received(inFlight.id, this.atMs)
    this.#handled = { inFlight, description }
    return inFlight.listener === RAFT_PEER_LISTENER_NAME ? this.#applyRaftMutant(inFlight) : inFlight.payload
  }

  /**
   * Returns a message as the receiving coordinator sees it. If a Raft rule is switched off, this may differ
   * from the message that was sent.
   */
  #applyRaftMutant({ to, payload }: InFlightMessageView): unknown {
    const { mutant } = this.options
    const broken: BreakableRule | null = mutant === null ? null : PAGE_RULES[mutant]
    const raft = this.cluster.coordinators.find(({ name }) => name === to)?.member?.raft
    const hears = broken?.raft?.hears
    if (!this.#hasBooted || hears === undefined || raft === undefined) return payload
    const { messages, ...rest } = payload as CoordinatorMessageBatch
    const asReceived = (one: CoordinatorMessage) =>
      one.type === 'raft' ? { ...one, message: hears(raft, one.message) } : one
    return { ...rest, messages: messages.map(asReceived) }
  }

  /** Counts an operation of the visitor that has ended. Only one that has succeeded can start a check. */
  #onAnswer(hasSucceeded: boolean): void {
    this.answers++
    this.visibleChangeCount++
    this.hasSeenSignificantEvent = true
    if (hasSucceeded && (this.answers < ANSWERS_PER_CHECK || this.answers % ANSWERS_PER_CHECK === 0))
      this.#checkHistory()
  }

  #checkHistory(): void {
    if (this.#isHistoryViolated || this.verdict.conclusion !== 'not-linearizable') return
    this.#isHistoryViolated = true
    this.mark(
      'not-linearizable',
      this.verdict.reason ?? 'no order of the operations explains what the clients saw',
    )
  }

  #onFailure({ what, kind }: SimulationFailure): void {
    // The text of a violated invariant has the form `process: invariant: details`.
    const [processName = '', invariant = '', ...details] = what.split(': ')
    const text = kind === 'invariant' && details.length > 0 ? [processName, ...details].join(': ') : what
    const name = kind === 'invariant' ? invariant : null
    this.violations = [...this.violations, { atMs: this.atMs, invariant: name, text }].slice(
      0,
      VIOLATIONS_MAX,
    )
    this.mark('violation', name === null ? text : `${processName} breaks ${name}`)
  }
}

function captionOf({
  inFlight: { from, to },
  description: { plane, kind, label },
}: HandledMessage): HandlerCaptionView {
  return {
    text: `${to} handles ${label} from ${from}`,
    ...(findHandlerCaption(plane, kind) ?? TIMER_AND_DISK_HANDLER_CAPTIONS.server),
  }
}

function captionOfChange({ processName, cause }: ChangedProcessAndCause): HandlerCaptionView {
  const text = cause === 'disk' ? `the disk of ${processName} is done` : `${processName} is woken by a timer`
  return { text, ...TIMER_AND_DISK_HANDLER_CAPTIONS[cause] }
}
