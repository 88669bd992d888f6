/**
 * Tells the other servers and the coordinators that this server is alive, while long work holds its event loop
 * (docs/internals/health.md#long-work). Long work reports its progress to `advance`, which sends the signs.
 * A second thread (the carrier) repeats a sign only while the process uses CPU time, so a frozen process
 * falls silent.
 */

import type { ServerId } from '../../../protocol/ids.ts'
import { NO_CHAIN_ID, type WorkSign } from '../../../protocol/peer-messages.ts'
import type { ServerContext } from '../context.ts'
import type { CurrentIteration } from '../current-iteration.ts'
import type { HostedReplicas } from '../hosting/hosted-replicas.ts'
import type { OutgoingMessageBatcher } from '../network/outgoing.ts'
import type { Interruptions } from './interruptions.ts'

/** The clock is read after this many units of work, each of which takes about a microsecond. */
const UNITS_PER_CLOCK_READ = 500
/** The least time between two signs of life that work causes. */
const SIGN_EVERY_MS = 100
/** Work is long if it has held one iteration of the event loop for this long. */
const LONG_WORK_MS = 50
/** An iteration with this many units, or with long work, counts as bulk work. */
const BULK_UNITS = 8000
/** Syncs are not measured for this long after bulk work, because they are then large, or wait for CPU. */
const AFTER_BULK_MS = 2000
/** The messages that long work has delayed are handled within this many ticks after it. */
const DELAYED_TICKS = 2
/** An event loop counts as held if it has not ticked for this long. */
export const HELD_AFTER_MS = 1000

export interface DataServerForWorkSigns extends ServerContext {
  readonly iteration: Pick<CurrentIteration, 'schedule'>
  readonly outgoing: Pick<OutgoingMessageBatcher, 'sender'>
  readonly replicas: Pick<HostedReplicas, 'incarnation'>
  readonly interruptions: Pick<Interruptions, 'noticePause'>
  /** Returns the servers that this one probes. They probe it too, so they get its signs of life. */
  readonly probedServers: () => Iterable<ServerId>
}

export class WorkSigns {
  readonly #server: DataServerForWorkSigns
  /** The units of work in this iteration, and how many of them were done when the clock was last read. */
  #units = 0
  #unitsAtClockRead = 0
  /** When bulk work was last seen. This is a time of `environment.clock`, like the start of a sync. */
  #bulkAtMs = Number.NEGATIVE_INFINITY
  /** When the clock was first read in this iteration, or null. */
  #beganMs: number | null = null
  #sentAtMs = Number.NEGATIVE_INFINITY
  #ticksSinceLongWork = DELAYED_TICKS
  #tickedAtMs = Number.NEGATIVE_INFINITY

  constructor(server: DataServerForWorkSigns) {
    this.#server = server
  }

  /** Whether long work has just delayed this server. Durations that end now then include that delay. */
  get hasDelayed(): boolean {
    return this.#ticksSinceLongWork < DELAYED_TICKS
  }

  /** Whether bulk work may have slowed a sync that began at this time, so that it must not be measured. */
  mayHaveSlowedSync(beganMs: number): boolean {
    return this.hasDelayed || this.#bulkAtMs > beganMs - AFTER_BULK_MS
  }

  /**
   * Notes that work has advanced, and sends a sign if one is due. It may be called in the middle of any
   * step, except while a message is being encoded.
   */
  readonly advance = (units: number): void => {
    this.#units += units
    if (this.#units - this.#unitsAtClockRead < UNITS_PER_CLOCK_READ) return
    if (this.#beganMs === null) this.#server.iteration.schedule()
    this.#readClockAndSendSign()
  }

  /** Sends a sign between two steps of an iteration, if one is due and `advance` has read the clock in it. */
  nextStep(): void {
    if (this.#beganMs !== null) this.#readClockAndSendSign()
  }

  endIteration(): void {
    this.nextStep()
    this.#units = 0
    this.#unitsAtClockRead = 0
    this.#beganMs = null
  }

  onTick(): void {
    this.#ticksSinceLongWork++
    this.#tickedAtMs = this.#nowMs
    this.#server.options.workSignCarrier?.onTick?.()
  }

  get #nowMs(): number {
    const { environment } = this.#server
    return environment.stopwatchMs?.() ?? environment.clock.nowMs()
  }

  #readClockAndSendSign(): void {
    const { environment, options, probedServers } = this.#server
    const nowMs = this.#nowMs
    this.#unitsAtClockRead = this.#units
    // Without this, the CPU time of long work could hide a pause in the middle of it.
    this.#server.interruptions.noticePause()
    this.#beganMs ??= nowMs
    if (nowMs - this.#beganMs >= LONG_WORK_MS) this.#ticksSinceLongWork = 0
    if (this.hasDelayed || this.#units >= BULK_UNITS) this.#bulkAtMs = environment.clock.nowMs()
    if (nowMs - this.#sentAtMs < SIGN_EVERY_MS || options.onWorkSign === undefined) return
    this.#sentAtMs = nowMs
    // Mutant: work-is-silent
    this.send(probedServers())
    options.onWorkSign()
  }

  /** Sends a sign at once, and not at the end of the iteration. */
  send(servers: Iterable<ServerId>): void {
    const { id, options, outgoing, replicas } = this.#server
    // The carrier costs a thread. So if the usual links can send, it is used only after the first bulk work.
    const usesCarrier = options.workSignCarrier?.replacesUsualLinks || Number.isFinite(this.#bulkAtMs)
    const carrier = usesCarrier ? options.workSignCarrier : undefined
    const usualSender = carrier?.replacesUsualLinks ? null : outgoing.sender
    const message: WorkSign = {
      type: 'work-sign',
      server: id,
      incarnation: replicas.incarnation,
      ...(this.#nowMs - this.#tickedAtMs < HELD_AFTER_MS && { isResponsive: true }),
    }
    for (const server of servers) {
      usualSender?.toServer(server, [{ chain: NO_CHAIN_ID, message }])
      carrier?.send(server, message)
    }
    usualSender?.flush()
  }
}
