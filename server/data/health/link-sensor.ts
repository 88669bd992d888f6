/**
 * Decides when to probe one other server, and what the answers say about the link to it.
 *
 * Silence is counted in ticks, and not on the clock. A process that was paused gets one tick for the whole
 * pause, so it does not blame the others for the time in which it could not hear them.
 */
import type { LinkHealth } from '../../../protocol/health.ts'
import type { Incarnation } from '../../../protocol/ids.ts'
import { HEALTH_LIMITS } from './limits.ts'
import { RecentDurationSamples } from './recent-samples.ts'

export interface LinkSensorTick {
  /** The interval of the ticks. */
  readonly stepMs: number
  /** The cluster's timeout after which a server that sends nothing counts as silent. */
  readonly silenceMs: number
  /** True if the two servers share a chain, or this one is a spare and the other one a head. */
  readonly isProbedOften: boolean
}

/** The reported round trip is the median of this many samples. */
const SAMPLES = 5
/** Jitter needs a longer window, because even an unsteady link has a few steady round trips in a row. */
const JITTER_SAMPLES = 31
/** The first samples may include the opening of connections, so only the shortest of them counts. */
const FIRST_SAMPLES = 3
/**
 * A broken link is probed again at once, up to this many times in a row. A dying process closes its sockets
 * one after the other, so the first new connection may still reach its listener.
 */
const REDIALS_MAX = 3
/**
 * A link counts as silent only once a probe has been unanswered for this many ticks. After a pause, the first
 * tick may run before the process has read the answer, or even before it has sent the probe.
 */
const UNANSWERED_TICKS = 2

export class LinkSensor {
  readonly incarnation: Incarnation
  #state: LinkHealth['state'] = 'answers'
  /** Whether anything has arrived since the last tick. */
  #wasHeard = false
  /** Whether the other server says that it does not hear this one. */
  #isUnheard = false
  /** The time for which nothing has arrived. It grows beyond `quietMs` only while a probe is unanswered. */
  #quietMs = 0
  /** The ticks since the oldest probe after which nothing has arrived, or null if there is no such probe. */
  #unansweredTicks: number | null = null
  #sinceProbeMs = Number.POSITIVE_INFINITY
  /** How often the link has broken since the last answer. */
  #redials = 0
  /** Answers to probes that were sent before this time are ignored. */
  #countsFromMs: number
  #sampleCount = 0
  #shortestMs = Number.POSITIVE_INFINITY
  /** The latest round trips. Null until `FIRST_SAMPLES` have been measured. */
  #roundTrips: RecentDurationSamples | null = null
  /**
   * The amounts by which round trips were shorter than the one before. Jitter causes many such decreases, and
   * the end of a fault causes only one. So the second largest decrease measures the jitter.
   */
  readonly #roundTripDecreases = new RecentDurationSamples(JITTER_SAMPLES)

  constructor(incarnation: Incarnation, nowMs: number) {
    this.incarnation = incarnation
    this.#countsFromMs = nowMs
  }

  /** Notes that something has arrived from the other server. Any traffic is a sign of life. */
  onHeard(): void {
    this.#wasHeard = true
  }

  /** Notes whether the other server hears this one, as its newest probe says. */
  onProbe(isUnheard: boolean): void {
    this.#isUnheard = isUnheard
  }

  /** Whether this server does not hear the other one. */
  get isSilent(): boolean {
    return this.#state === 'silent'
  }

  /** Whether nobody listens at the other server's address. */
  get refuses(): boolean {
    return this.#state === 'refuses'
  }

  /** @returns whether the caller must send a probe now. */
  onTick(tick: LinkSensorTick): boolean {
    const before = this.#state
    this.#countSilence(tick)
    this.#sinceProbeMs += tick.stepMs
    if (this.#state === before && this.#sinceProbeMs < this.#probeEveryMs(tick)) return false
    this.#sinceProbeMs = 0
    this.#unansweredTicks ??= 0
    return true
  }

  #countSilence({ stepMs, silenceMs }: LinkSensorTick): void {
    if (this.#wasHeard) {
      this.#wasHeard = false
      this.#quietMs = 0
      this.#unansweredTicks = null
      if (this.#state === 'silent') this.#state = 'answers'
    } else if (this.#unansweredTicks === null) {
      // No probe is waiting for an answer, so the other server may just have nothing to send.
      this.#quietMs = Math.min(this.#quietMs + stepMs, HEALTH_LIMITS.quietMs)
    } else {
      this.#quietMs += stepMs
      const extraMs =
        this.#sampleCount === 0
          ? HEALTH_LIMITS.firstAnswerMs
          : HEALTH_LIMITS.silenceRoundTrips * this.#roundTripMs
      // Round to the nearest tick, so that a tiny round trip does not add a whole tick.
      const isLate = this.#quietMs + stepMs / 2 >= silenceMs + extraMs
      this.#unansweredTicks++
      if (this.#unansweredTicks >= UNANSWERED_TICKS && isLate && this.#state === 'answers')
        this.#state = 'silent'
    }
  }

  #probeEveryMs({ isProbedOften }: LinkSensorTick): number {
    if (this.#state !== 'answers')
      return isProbedOften ? HEALTH_LIMITS.probeRetryMs : HEALTH_LIMITS.spareProbeEveryMs
    const isQuiet = this.#quietMs >= HEALTH_LIMITS.quietMs
    const isSuspect = isQuiet && (isProbedOften || this.#unansweredTicks !== null)
    if (isSuspect || this.#sampleCount < FIRST_SAMPLES) return HEALTH_LIMITS.quietMs
    return isProbedOften ? HEALTH_LIMITS.probeEveryMs : HEALTH_LIMITS.spareProbeEveryMs
  }

  /**
   * Handles the answer to a probe.
   *
   * @param wasQueued - whether the probe or its answer waited behind bulk data or long work.
   */
  onAnswer(sentAtMs: number, nowMs: number, wasQueued: boolean): void {
    this.#wasHeard = true
    if (sentAtMs < this.#countsFromMs || sentAtMs > nowMs) return
    // All probes that were sent during one stall are answered together. They must count as one spike.
    this.#countsFromMs = nowMs
    this.#state = 'answers'
    this.#isUnheard = false
    this.#redials = 0
    if (wasQueued) return
    const ms = nowMs - sentAtMs
    this.#shortestMs = Math.min(this.#shortestMs, ms)
    this.#roundTripDecreases.add(Math.max(0, (this.#roundTrips?.newest ?? 0) - ms))
    this.#roundTrips?.add(ms)
    this.#sampleCount++
    if (this.#sampleCount === FIRST_SAMPLES)
      this.#roundTrips = new RecentDurationSamples(SAMPLES, this.#shortestMs)
  }

  /**
   * Handles a broken link.
   *
   * @param isRefused - whether nobody listens at the server's address.
   * @returns whether the caller must send a probe now, which opens a new connection.
   */
  onDown(isRefused: boolean, nowMs: number): boolean {
    // If no round trip to this incarnation is known, the refusal may come from the time before it started.
    if (this.#sampleCount === 0) return false
    if (!isRefused) return this.#state === 'answers' && this.#redials++ < REDIALS_MAX
    this.#state = 'refuses'
    this.#countsFromMs = nowMs // the last answers of the dead process may still arrive
    return false
  }

  get #roundTripMs(): number {
    return this.#roundTrips?.median ?? this.#shortestMs
  }

  /** The link's health, or null if too little is known yet. Silence in either direction makes it `silent`. */
  get health(): LinkHealth | null {
    const state = this.#state === 'answers' && this.#isUnheard ? 'silent' : this.#state
    if (state === 'answers' && this.#roundTrips === null) return null
    const isMeasured = this.#sampleCount > 0
    const jitterMs = Math.round(this.#roundTripDecreases.secondLongest)
    return {
      incarnation: this.incarnation,
      state,
      roundTripMs: isMeasured ? Math.round(this.#roundTripMs) : 0,
      shortestMs: isMeasured ? Math.round(this.#shortestMs) : 0,
      ...(jitterMs >= HEALTH_LIMITS.jitterMsMin && { jitterMs }),
    }
  }
}
