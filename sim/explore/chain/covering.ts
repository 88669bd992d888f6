/**
 * Says which states of a chain are covered by another one, so that they need not be visited. Both states have
 * the same servers, links, coordinator and history. The covering state has more left of what may still
 * happen, so everything that can happen from the covered state can happen from it:
 *
 * - Rounds of time: more rounds that are left allow more orders. Nothing else uses up a round.
 * - Ended reads: a read that has ended is equal to one that was never sent. Its record is empty, and `floor`
 *   keeps the commit point that it showed. The next read has another number, which no core looks at.
 * - Holds: let `(s, H, l)` be a state in which the things H are held up and l holds are left. A state `(s, G,
 *   m)` can do the same where G is a part of H and m >= l + |H - G|. It holds up the rest of H as late as
 *   possible:
 *   1. A request or a fault does not look at H, so it is the same in both states.
 *   2. `release b`: if b is in G, both states do it. Otherwise the second state stays as it is.
 *   3. `hold b`: the second state stays as it is. H - G and m - l each grow by one.
 *   4. A step of the first thing that H does not hold: everything that comes before it and is not in G is in
 *      H - G. The second state first holds that up, which costs one of m and makes H - G smaller by one, and
 *      then takes the same step.
 *
 * After each step the second state can still do what the first can. However, the second state itself must not
 * be the reason to skip the state that its own hold in step 4 leads to. So a state *covers* another one only
 * where the same thing comes first in both. Then that hold leads to a state that was visited, or to one that
 * is covered by a state in which the same thing comes first, one position further on, so step 4 ends.
 *
 * Invariants do not look at holds, rounds or ended reads, and neither does the question of what heals. So
 * nothing that is checked is lost. Only the number of steps to it may grow, by the holds.
 */
import { type Row, TIMES, TIMES_MAX } from './row.ts'

interface CoveringOptions {
  readonly row: Row
  /** Number of holds in the scope. */
  readonly holds: number
  /** Returns the things that can go on by themselves, in the order in which they do. */
  readonly things: (state: Int32Array) => readonly number[]
  readonly withoutEndedReads: (checked: number) => number
}

const TIMES_MASK = 15 << TIMES

export class Covering {
  readonly #options: CoveringOptions
  #other = new Int32Array(0)

  constructor(options: CoveringOptions) {
    this.#options = options
  }

  isCovered(state: Int32Array, isVisited: (other: Int32Array) => boolean): boolean {
    const { row, things, withoutEndedReads } = this.#options
    const { checkAt, budgetAt, heldAt } = row
    if (this.#other.length !== state.length) this.#other = new Int32Array(state.length)
    const other = this.#other
    other.set(state)
    const [checked, budget, held] = [state[checkAt] ?? 0, state[budgetAt] ?? 0, state[heldAt] ?? 0]
    const readless = withoutEndedReads(checked)
    const order = held === 0 ? [] : things(state)
    const first = firstOf(order, held)
    for (const record of readless === checked ? [checked] : [checked, readless]) {
      other[checkAt] = record
      for (let times = (budget & TIMES_MASK) >> TIMES; times <= TIMES_MAX; times++) {
        other[budgetAt] = (budget & ~TIMES_MASK) | (times << TIMES)
        // Tries every subset of the held things, the whole set included.
        for (let part = held; ; part = (part - 1) & held) {
          if (firstOf(order, part) === first && this.#isHeldLess(state, part, isVisited)) return true
          if (part === 0) break
        }
      }
    }
    return false
  }

  /**
   * Looks for a visited state that holds `part` of the things, and has at least as many holds left as cover
   * the difference.
   */
  #isHeldLess(state: Int32Array, part: number, isVisited: (other: Int32Array) => boolean): boolean {
    const { row, holds } = this.#options
    const { heldAt, holdsLeftAt } = row
    const other = this.#other
    other[heldAt] = part
    const least = (state[holdsLeftAt] ?? 0) + bits((state[heldAt] ?? 0) & ~part)
    for (let left = least; left <= holds - bits(part); left++) {
      other[holdsLeftAt] = left
      if (isVisited(other)) return true
    }
    return false
  }
}

const firstOf = (things: readonly number[], held: number): number =>
  things.find((thing) => ((held >> thing) & 1) === 0) ?? -1

function bits(word: number): number {
  let count = 0
  for (let rest = word; rest !== 0; rest &= rest - 1) count++
  return count
}
