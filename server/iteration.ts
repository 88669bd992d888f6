/**
 * Drives a data server (ARCHITECTURE §8). Everything that arrives in one iteration of the event loop is fed
 * to the replicas first. Then `end` runs the phases once, in an order on which the durability of writes
 * rests. So each peer gets one payload, and the log gets one write: a group commit.
 */
import type { Timer } from '../protocol/timers.ts'
import type { ServerContext } from './context.ts'
import type { ReplicaHost } from './hosting/replica-host.ts'

/** No step of background work begins when the replicas have taken this long to end an iteration. */
const BACKGROUND_MS = 10
/** A server rests after this many ticks in which nothing was to do. */
const IDLE_TICKS = 8
/** Ticks are this many times rarer then. A heartbeat must still come within `4 * retryMs`. */
const RESTING_FACTOR = 4

export class Iteration {
  readonly #server: ServerContext
  /** The replicas that had events in this iteration. */
  #touched: ReplicaHost[] = []
  #isScheduled = false
  #isOver = false
  #flushingSinceMs = 0
  #ticker: Timer | null = null
  #idleTicks = 0

  constructor(server: ServerContext) {
    this.#server = server
  }

  /** Notes that a replica has handled events in this iteration. The caller names each replica once. */
  touch(hosted: ReplicaHost): void {
    this.#touched.push(hosted)
    this.schedule()
  }

  /**
   * Whether a replica that is being flushed may still do background work. One that may not goes first in
   * the next iteration. This work does not share the scheduler with the clients: a thousand connections would
   * leave it a thousandth of the time, and could write keys faster than it deletes them.
   */
  get hasTime(): boolean {
    return this.#server.ports.clock.nowMs() - this.#flushingSinceMs < BACKGROUND_MS
  }

  /** Makes this iteration end even if no replica was touched. */
  schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#server.ports.atIterationEnd(this.end)
  }

  /**
   * Runs the clients' work that waits, and carries out what the iteration has caused. If clients have more
   * work than time, the messages of replication leave before it, too.
   */
  readonly end = (): void => {
    if (this.#isOver) return
    const { scheduler } = this.#server
    if (scheduler.isBehind && this.#touched.length > 0) this.#carryOut()
    scheduler.runWaiting()
    this.#isScheduled = false
    this.#carryOut()
    scheduler.endIteration()
  }

  /** Ends this iteration at once. No other one follows, and no tick. */
  endLast(): void {
    this.#carryOut()
    this.#isOver = true
    this.#ticker?.cancel()
  }

  /**
   * The successor hears of an iteration's entries before our disk does, so that its fdatasync runs while ours
   * does (ARCHITECTURE §3.1). An answer to a write never rests on the records of its own iteration: the
   * replica gives it only after they are durable.
   */
  #carryOut(): void {
    const touched = this.#touched
    this.#touched = []
    const { durability, log, replicas, peers } = this.#server
    // Without fdatasync a record counts as durable once it is written, and the messages of this iteration may
    // say so.
    if (durability.policy === 'never') log.write()
    for (const { config } of touched) if (config !== null) replicas.remember(config)
    this.#flushReplicas(touched)
    this.#send()
    log.write()
    // Stores apply what has committed only now: the ack that says so to the predecessor has left already.
    for (const { store } of touched) store.endIteration()
    for (const { chain, config } of touched) if (config?.removed) replicas.remove(chain)
    peers.deliverOwn()
    if (this.#isResting && touched.some(({ isIdle }) => !isIdle)) this.#wake()
  }

  /** Lets each replica put what the iteration has caused into one message for each neighbour. */
  #flushReplicas(touched: readonly ReplicaHost[]): void {
    const { replicas, shares, ports } = this.#server
    this.#flushingSinceMs = ports.clock.nowMs()
    for (const hosted of touched) hosted.flush()
    for (let next = shares.next(); next !== null; next = shares.next()) replicas.get(next)?.flush()
  }

  #send(): void {
    const { outgoing, native, local, ports } = this.#server
    outgoing.flush()
    native.endIteration()
    if (local.times.hasAnswers) local.times.endIteration(ports.clock.nowMs())
    if (native.times.hasAnswers) native.times.endIteration(ports.clock.nowMs())
  }

  /**
   * Begins to give ticks, and fewer of them while nothing is to do. Each tick and each heartbeat wakes a
   * process, and that is nearly all that an idle server costs.
   */
  startTicks(): void {
    this.#tickEvery(1)
  }

  #tickEvery(factor: number): void {
    const { options, ports } = this.#server
    this.#ticker?.cancel()
    this.#ticker = ports.timers.every(factor * (options.tickMs ?? options.protocol.tickMs), this.#onTick)
  }

  readonly #onTick = (): void => {
    const { options, log, replicas, native } = this.#server
    log.writeHints()
    for (const { store } of replicas.values()) store.catchUp()
    if (native.mapHolders.tick()) this.schedule()
    replicas.confirmDurable() // also what was held back for a store that did not keep up
    replicas.stepAll({ type: 'tick' })
    if (options.rests === false || !replicas.areIdle) this.#wake()
    else if (++this.#idleTicks === IDLE_TICKS) this.#tickEvery(RESTING_FACTOR)
  }

  get #isResting(): boolean {
    return this.#idleTicks >= IDLE_TICKS
  }

  #wake(): void {
    if (this.#isResting) this.#tickEvery(1)
    this.#idleTicks = 0
  }
}
