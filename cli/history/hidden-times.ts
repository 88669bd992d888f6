/**
 * Finds the times at which a chain's records do not tell what its keys held, although every change in the log
 * has a record. Such times lie at a *seam*: where the epoch changes, or the head's clock goes back.
 *
 * - A reset loses the writes between the last record before the seam and the first one after it.
 * - A new head whose clock is behind gives its changes times at which the old head still served.
 */
import type { ChainConfig } from '../../protocol/chain-config.ts'
import { CLOCK_OFFSET_MS_MAX } from '../../protocol/health.ts'
import { stampOfEpoch } from '../../protocol/history.ts'
import { type Epoch, NO_EPOCH } from '../../protocol/ids.ts'
import { formatTime } from './coverage.ts'
import { type LogEvent, timeOfEvent } from './log-reader.ts'

interface Seam {
  readonly epochBefore: Epoch
  /** The latest time of all records before the seam. */
  readonly beforeWallMs: number
  /** The time of the first record after the seam. Infinity while there is none. */
  afterWallMs: number
  /** The earliest time of all changes after the seam. Infinity while there is none. */
  changeWallMs: number
  mayHaveLostWrites: boolean
}

export class HiddenTimes {
  /** The latest time of all records so far. */
  latestWallMs = -Infinity
  #previousWallMs = -Infinity
  #epoch = NO_EPOCH
  readonly #seams: Seam[] = []
  readonly #config: ChainConfig | null
  readonly #clockLagMs: number

  /** @param clockLagMs - how far the clock of some server is known to be behind now. */
  constructor(config: ChainConfig | null, clockLagMs: number) {
    this.#config = config
    this.#clockLagMs = clockLagMs
  }

  /** Takes the next event of the log. */
  add(event: LogEvent): void {
    if (event.type === 'slot-move') return
    const epoch = event.type === 'change' ? event.change.epoch : event.epoch
    const atWallMs = timeOfEvent(event)
    const isSeam = epoch !== this.#epoch || (atWallMs ?? Infinity) < this.#previousWallMs
    if (isSeam && this.latestWallMs > -Infinity)
      this.#seams.push({
        epochBefore: this.#epoch,
        beforeWallMs: this.latestWallMs,
        afterWallMs: Infinity,
        changeWallMs: Infinity,
        mayHaveLostWrites: false,
      })
    this.#epoch = epoch
    this.#previousWallMs = atWallMs ?? this.#previousWallMs
    this.latestWallMs = Math.max(this.latestWallMs, this.#previousWallMs)
    const seam = this.#seams.at(-1)
    if (seam === undefined) return
    // A restore also raises the versions, but it begins no new history.
    if (event.type === 'versions-raised')
      seam.mayHaveLostWrites ||= this.#historyAt(seam.epochBefore) !== this.#historyAt(epoch)
    if (atWallMs === null) return
    if (seam.afterWallMs === Infinity)
      for (const open of this.#seams) if (open.afterWallMs === Infinity) open.afterWallMs = atWallMs
    if (event.type === 'change') seam.changeWallMs = Math.min(seam.changeWallMs, atWallMs)
  }

  #historyAt(epoch: Epoch): number {
    return stampOfEpoch(this.#config, epoch) - epoch
  }

  /** Says why the records do not tell what the keys held at that time, or returns null if they do. */
  whyHidden(wallMs: number): string | null {
    let changeWallMs = Infinity
    let reason: string | null = null
    // Go backwards, because a change counts for all seams before it. The earliest seam gives the advice.
    for (const seam of this.#seams.toReversed()) {
      changeWallMs = Math.min(changeWallMs, seam.changeWallMs)
      if (wallMs <= seam.beforeWallMs || wallMs >= this.#latestTimeOf(seam)) continue
      const before = formatTime(seam.beforeWallMs)
      const advice = `For the values before that, use --to ${before}`
      if (seam.mayHaveLostWrites) reason = `${describeLoss(seam)}. ${advice}`
      else if (changeWallMs <= wallMs)
        reason = `the changes after ${before} may be later than their times say, because a head's clock was behind. ${advice}`
    }
    return reason
  }

  /** Returns the latest time at which the seam can have happened. */
  #latestTimeOf({ beforeWallMs, afterWallMs }: Seam): number {
    // If the times go back, we see only a part of the lag, because the failover took an unknown time.
    return afterWallMs < beforeWallMs ? beforeWallMs + CLOCK_OFFSET_MS_MAX : afterWallMs + this.#clockLagMs
  }

  /** Returns a sentence for each time that the chain may have lost changes. */
  describeLosses(): string[] {
    return this.#seams.filter((seam) => seam.mayHaveLostWrites).map(describeLoss)
  }
}

const describeLoss = ({ beforeWallMs }: Seam): string =>
  `the chain went on from an older log, as by a reset, so changes after ${formatTime(beforeWallMs)} may be lost`
