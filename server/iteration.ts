/**
 * Drives a data server (docs/architecture/server.md). All input of one iteration of the event loop goes to
 * the replicas first. Then `end` performs the effects, in an order on which durability depends. So each peer
 * gets one payload, and the log gets one write (group commit).
 */
import type { TimerHandle } from '../protocol/timers.ts'
import type { DataServerComponents } from './context.ts'
import type { ReplicaHost } from './hosting/replica-host.ts'

/** No new background work starts once flushing the replicas has taken this long in an iteration. */
const BACKGROUND_MS = 10
/** After this many timer ticks in which no replica had anything to do, the server slows down its timer. */
const IDLE_TICKS = 8
/**
 * An idle server's timer runs this many times slower than usual. The factor must stay small enough that a
 * heartbeat is still sent within `4 * retryMs`.
 */
const RESTING_FACTOR = 4

export class ServerIterationDriver {
  readonly #server: DataServerComponents
  /** The replicas that had events in this iteration. */
  #touched: ReplicaHost[] = []
  #isScheduled = false
  #isOver = false
  #flushingSinceMs = 0
  #ticker: TimerHandle | null = null
  #tickMs = 0
  #idleTicks = 0

  constructor(server: DataServerComponents) {
    this.#server = server
  }

  /**
   * Marks a replica to be flushed at the end of this iteration. Call it at most once per replica and
   * iteration.
   */
  touch(hosted: ReplicaHost): void {
    this.#touched.push(hosted)
    this.schedule()
  }

  /**
   * Whether this event loop iteration still has time for background work, such as deleting expired keys. If
   * not, the replica that asks goes first in the next iteration.
   *
   * Background work has this time limit of its own, and does not use the fair scheduler. There, among a
   * thousand connections, it would get a thousandth of the time. Clients could then write keys faster than
   * the background work deletes them.
   */
  get hasTime(): boolean {
    return this.#server.ports.clock.nowMs() - this.#flushingSinceMs < BACKGROUND_MS
  }

  /** Makes sure that `end` runs at the end of this event loop iteration, even if no replica had an event. */
  schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#server.ports.atIterationEnd(this.end)
  }

  /**
   * Ends an event loop iteration. It runs the clients' queued requests, and then sends the messages and
   * writes the log. If requests are left over from the last iteration, there is an extra round of sending and
   * writing before they run, so that replication does not wait for that backlog.
   */
  readonly end = (): void => {
    if (this.#isOver) return
    const { scheduler } = this.#server
    if (scheduler.isBehind && this.#touched.length > 0) this.#carryOut()
    scheduler.runWaiting()
    this.#server.damage.tellReplicas()
    this.#server.space.lookIfDue()
    this.#isScheduled = false
    this.#carryOut()
    scheduler.endIteration()
    this.#server.work.endIteration()
  }

  /** Ends this iteration at once, and stops all further iterations and ticks. */
  endLast(): void {
    this.#carryOut()
    this.#isOver = true
    this.#ticker?.cancel()
  }

  /**
   * Sends the iteration's messages, and then writes the log. In this order, the successor's fdatasync
   * overlaps with ours (docs/architecture/chain.md). The order is safe, because a replica answers a write
   * only after its record is durable, never in the same iteration.
   */
  #carryOut(): void {
    const touched = this.#touched
    this.#touched = []
    const { durability, log, replicas, peers, work } = this.#server
    // With this policy the log is never synced, so a record counts as durable once it is written. The
    // messages that are sent below may already report records as durable. So write the log before sending
    // them.
    if (durability.policy === 'never') log.write()
    for (const { config } of touched) if (config !== null) replicas.remember(config)
    work.nextStep()
    this.#flushReplicas(touched)
    work.nextStep()
    this.#send()
    work.nextStep()
    log.write()
    // Apply committed entries to the stores only now, after the ack has been sent to the predecessor.
    for (const { store } of touched) store.endIteration()
    for (const { chain, config } of touched) if (config?.removed) replicas.remove(chain)
    peers.deliverOwn()
    if (this.#isResting && touched.some(({ isIdle }) => !isIdle)) this.#wake()
    if (touched.some(this.#needsShorterTicks)) this.#tickEvery(1)
  }

  /** Lets each replica batch this iteration's output into one message for each neighbour. */
  #flushReplicas(touched: readonly ReplicaHost[]): void {
    const { replicas, shares, ports } = this.#server
    this.#flushingSinceMs = ports.clock.nowMs()
    for (const hosted of touched) hosted.flush()
    for (let next = shares.next(); next !== null; next = shares.next()) replicas.get(next)?.flush()
  }

  #send(): void {
    const { outgoing, native, local, ports } = this.#server
    if (native.mapHolders.sendNews()) this.schedule()
    outgoing.flush()
    native.endIteration()
    if (local.times.hasAnswers) local.times.endIteration(ports.clock.nowMs())
    if (native.times.hasAnswers) native.times.endIteration(ports.clock.nowMs())
  }

  /**
   * Starts the tick timer, which slows down while the server is idle. Ticks and heartbeats wake the process,
   * and are nearly all the CPU cost of an idle server.
   */
  startTicks(): void {
    this.#tickEvery(1)
  }

  #tickEvery(factor: number): void {
    this.#ticker?.cancel()
    this.#tickMs = factor * this.#usualTickMs
    this.#ticker = this.#server.ports.timers.every(this.#tickMs, this.#onTick)
  }

  get #usualTickMs(): number {
    const { options, replicas } = this.#server
    let ms = options.tickMs ?? options.protocol.tickMs
    for (const { tickMsMax } of replicas.values()) ms = Math.min(ms, tickMsMax ?? ms)
    return ms
  }

  readonly #needsShorterTicks = ({ tickMsMax }: ReplicaHost): boolean =>
    tickMsMax !== undefined && tickMsMax < this.#tickMs && !this.#isResting

  readonly #onTick = (): void => {
    const { options, log, replicas, health, scrubs } = this.#server
    const stepMs = this.#tickMs
    log.writeHints()
    for (const { store } of replicas.values()) store.catchUp()
    replicas.confirmDurable() // catches up if a slow store has delayed a confirmation
    scrubs.onTick(stepMs)
    this.#server.space.look()
    replicas.stepAll({ type: 'tick' })
    replicas.forgetEntries()
    if (options.rests === false || !replicas.areIdle || scrubs.order !== null) this.#wake()
    else if (++this.#idleTicks === IDLE_TICKS) this.#tickEvery(RESTING_FACTOR)
    health.onTick(stepMs, this.#tickMs)
    this.#server.work.onTick()
    this.#server.local.onTick(stepMs)
    this.#server.peers.onTick(stepMs)
  }

  get #isResting(): boolean {
    return this.#idleTicks >= IDLE_TICKS
  }

  #wake(): void {
    if (this.#tickMs !== this.#usualTickMs) this.#tickEvery(1)
    this.#idleTicks = 0
  }
}
