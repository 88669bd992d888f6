/**
 * A lane is a queue of unfinished writes that must take effect in the order of their calls (PROTOCOL, "The
 * order of writes"). Each slot is a lane, unless the caller names others. A write with keys in several slots
 * stands in several lanes.
 */
import { keysOfCommand } from '../../protocol/command-keys.ts'
import { ShortLivedMap } from '../../protocol/short-lived-map.ts'
import { slotOf } from '../../protocol/slots.ts'
import type { WriteOperation } from './events.ts'

/** The position of one write in one lane. */
export interface LanePosition<Write> {
  readonly lane: number
  readonly write: Write
  /** The unfinished write right before this one; null: there is none. */
  previous: LanePosition<Write> | null
  next: LanePosition<Write> | null
}

export class Lanes<Write> {
  /** The newest write of each lane that is not empty. */
  readonly #last = new ShortLivedMap<number, LanePosition<Write>>()

  /** Puts a write at the end of a lane. */
  join(lane: number, write: Write): LanePosition<Write> {
    const previous = this.#last.get(lane) ?? null
    const position: LanePosition<Write> = { lane, write, previous, next: null }
    if (previous !== null) previous.next = position
    this.#last.set(lane, position)
    return position
  }

  /** Removes a write that has ended. The write behind it follows the one before it from now on. */
  leave({ lane, previous, next }: LanePosition<Write>): void {
    if (previous !== null) previous.next = next
    if (next !== null) next.previous = previous
    else if (previous !== null) this.#last.set(lane, previous)
    else this.#last.delete(lane)
  }
}

/**
 * Returns the lanes of a write. They go by slots and not by keys, because a script may also write keys of its
 * slots that it does not name.
 */
export function lanesOf({ lanes, command, destination }: WriteOperation): readonly number[] {
  if (lanes !== undefined) return lanes
  if ('key' in command && destination.type === 'slot') return [destination.slot]
  return [...new Set(keysOfCommand(command).map(slotOf))]
}
