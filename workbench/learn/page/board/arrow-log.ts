import type { InFlightMessageView } from '../../../sim/kernel/in-flight-message.ts'
import type { MessageDescription } from './message-descriptions.ts'
import type { SpaceTimeArrowView } from './view.ts'

const ARROWS_MAX = 40_000
const ARROWS_DROPPED_AT_ONCE = ARROWS_MAX / 4
/** The longest time that a message is in flight, unless the page's visitor holds it back. */
const FLIGHT_MS_MAX = 30_000

/**
 * The arrows of the space-time diagram: one for each message, except routine ones such as heartbeats. In a
 * long run the oldest arrows are dropped.
 */
export class SpaceTimeArrowLog {
  #arrows: SpaceTimeArrowView[] = []
  #droppedCount = 0
  /**
   * Maps the id of each message in flight to the index of its arrow. The index counts from the first arrow of
   * the run, including old arrows that have been dropped from the array.
   */
  readonly #indexById = new Map<number, number>()

  sent({ id, from, to }: InFlightMessageView, description: MessageDescription, sentMs: number): void {
    if (this.#arrows.length >= ARROWS_MAX) this.#dropOldest()
    const { plane, tone, kind, label, routine } = description
    this.#indexById.set(id, this.#droppedCount + this.#arrows.length)
    this.#arrows.push({
      id,
      from,
      to,
      plane,
      tone,
      kind,
      label,
      sentMs,
      receivedMs: null,
      lost: false,
      routine,
    })
  }

  received(id: number, receivedMs: number): void {
    this.#endArrow(id, { receivedMs })
  }

  lost(id: number, lostMs: number): void {
    this.#endArrow(id, { receivedMs: lostMs, lost: true })
  }

  #endArrow(id: number, change: Partial<SpaceTimeArrowView>): void {
    const index = this.#indexById.get(id)
    if (index === undefined) return
    this.#indexById.delete(id)
    const arrow = this.#arrows[index - this.#droppedCount]
    if (arrow !== undefined) this.#arrows[index - this.#droppedCount] = { ...arrow, ...change }
  }

  #dropOldest(): void {
    this.#arrows = this.#arrows.slice(ARROWS_DROPPED_AT_ONCE)
    this.#droppedCount += ARROWS_DROPPED_AT_ONCE
  }

  /** Returns the arrows that overlap this time span, oldest first. */
  between(fromMs: number, toMs: number): readonly SpaceTimeArrowView[] {
    const found: SpaceTimeArrowView[] = []
    for (let i = this.#firstIndexSentFrom(fromMs - FLIGHT_MS_MAX); i < this.#arrows.length; i++) {
      const arrow = this.#arrows[i]
      if (arrow === undefined || arrow.sentMs > toMs) break
      if (arrow.receivedMs === null || arrow.receivedMs >= fromMs) found.push(arrow)
    }
    return found
  }

  #firstIndexSentFrom(ms: number): number {
    let low = 0
    let high = this.#arrows.length
    while (low < high) {
      const middle = (low + high) >> 1
      if ((this.#arrows[middle]?.sentMs ?? 0) < ms) low = middle + 1
      else high = middle
    }
    return low
  }
}
