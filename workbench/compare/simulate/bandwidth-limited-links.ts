/** Runs a `BandwidthLimiter` in virtual time. The relay of real processes uses the same model. */
import type { TimerHandle } from '../../../protocol/timers.ts'
import type { VirtualTimeScheduler } from '../../sim/kernel/scheduler.ts'
import type { NetworkConditions } from '../description/network.ts'
import { BandwidthLimiter } from '../links/bandwidth.ts'

/** One direction between two hosts. Its messages pass in order. */
export interface BandwidthLimitedLink {
  /** Calls `onPassed` when the last byte of a message has passed. */
  send(bytes: number, onPassed: () => void): void
  waitingBytes(): number
  /** Also counts the part of a message that has passed so far. */
  passedBytes(): number
}

/** The model is advanced a little further than the scheduler's time, so that rounding cannot stall it. */
const ROUNDING_MS = 1e-6

export class BandwidthLimitedLinks {
  readonly #scheduler: VirtualTimeScheduler
  readonly #limiter = new BandwidthLimiter<() => void>((onPassed) => onPassed())
  #timer: TimerHandle | null = null

  constructor(scheduler: VirtualTimeScheduler, network: NetworkConditions) {
    this.#scheduler = scheduler
    this.#limiter.setNetwork(network, this.#nowMs)
  }

  /** Returns null if nothing limits the bandwidth between the two hosts. */
  open(ends: { readonly from: string; readonly to: string }): BandwidthLimitedLink | null {
    const flow = this.#limiter.open(ends)
    if (this.#limiter.bytesPerMsMax(flow) === Number.POSITIVE_INFINITY) return null
    let sentBytes = 0
    const waitingBytes = () => {
      this.#advance()
      return flow.queue.reduce((bytes, { bytesLeft }) => bytes + bytesLeft, 0)
    }
    return {
      send: (bytes, onPassed) => {
        sentBytes += bytes
        this.#limiter.send(flow, { item: onPassed, bytes }, this.#nowMs)
        this.#advance()
      },
      waitingBytes,
      passedBytes: () => sentBytes - waitingBytes(),
    }
  }

  get #nowMs(): number {
    return this.#scheduler.nowUs / 1000 + ROUNDING_MS
  }

  /** Brings the model up to the present, and sets the timer for the next message that will have passed. */
  readonly #advance = (): void => {
    this.#limiter.advance(this.#nowMs)
    this.#timer?.cancel()
    const nextMs = this.#limiter.nextSentAtMs
    this.#timer = Number.isFinite(nextMs) ? this.#scheduler.at(Math.ceil(nextMs * 1000), this.#advance) : null
  }
}
