/**
 * A lane is a queue of unfinished writes that must be applied in the order of their calls
 * (docs/internals/sessions.md). Each slot is a lane, unless the caller chooses other lanes. A write with
 * keys in several slots is in several lanes.
 */
import { keysOfCommand } from '../../protocol/command-keys.ts'
import { ShortLivedMap } from '../../protocol/short-lived-map.ts'
import { SLOT_COUNT, slotOfKey } from '../../protocol/slots.ts'
import type { WriteOperation } from './events.ts'

/** One write's node in the linked list of a lane. */
export interface LanePosition<Write> {
  readonly lane: number
  readonly write: Write
  /** The unfinished write just before this one in the same lane, or null if there is none. */
  previous: LanePosition<Write> | null
  next: LanePosition<Write> | null
}

function lanesOf({ lanes, command, destination }: WriteOperation): readonly number[] {
  if (lanes !== undefined) return lanes
  if ('key' in command && destination.type === 'slot') return [destination.slot]
  return [...new Set(keysOfCommand(command).map(slotOfKey))]
}

export class Lanes<Write> {
  /**
   * The newest unfinished write of each hash slot, or null. This is an array because every write accesses it
   * twice, and a map is slower.
   */
  readonly #lastOfSlot = new Array<LanePosition<Write> | null>(SLOT_COUNT).fill(null)
  /** The newest unfinished write in each lane that a caller has defined. Empty lanes have no entry. */
  readonly #lastOfOther = new ShortLivedMap<number, LanePosition<Write>>()

  /**
   * Appends a write to its lanes. By default there is one lane for each hash slot of its keys. One lane per
   * key would not be enough, because a script may also write undeclared keys in the same slots.
   */
  join(operation: WriteOperation, write: Write): LanePosition<Write>[] {
    return lanesOf(operation).map((lane) => this.#append(lane, write))
  }

  #append(lane: number, write: Write): LanePosition<Write> {
    const previous = (lane < SLOT_COUNT ? this.#lastOfSlot[lane] : this.#lastOfOther.get(lane)) ?? null
    const position: LanePosition<Write> = { lane, write, previous, next: null }
    if (previous !== null) previous.next = position
    this.#setLast(lane, position)
    return position
  }

  /** Removes a finished write from one lane, and links its two neighbours. */
  leave({ lane, previous, next }: LanePosition<Write>): void {
    if (previous !== null) previous.next = next
    if (next !== null) next.previous = previous
    else this.#setLast(lane, previous)
  }

  #setLast(lane: number, position: LanePosition<Write> | null): void {
    if (lane < SLOT_COUNT) this.#lastOfSlot[lane] = position
    else if (position === null) this.#lastOfOther.delete(lane)
    else this.#lastOfOther.set(lane, position)
  }
}
