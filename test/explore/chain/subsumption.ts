/**
 * Prunes the search: a state need not be visited if another state covers it. Both states have the same
 * servers, links, coordinator and history. The covering state has more budget left, so every run from the
 * covered state is also possible from it. There are three cases.
 *
 * Rounds of time: more remaining rounds allow more orders. Only passing time uses up a round.
 *
 * Completed reads: a completed read is equivalent to one that was never sent. Its record is empty, and
 * `floor` keeps the commit point that it returned. The next read has another number, which no core looks at.
 *
 * Holds: a hold delays one component ("thing"), such as a link or a disk. Let `(s,H,l)` be a state in which
 * the set H is held and l holds are left. A second state `(s,G,m)` can simulate it if G is a subset of H and
 * m >= l + |H - G|. It holds the rest of H as late as possible:
 * 1. A request or a fault does not depend on H, so it is the same in both states.
 * 2. `release b`: if b is in G, both states do it. Otherwise the second state stays as it is.
 * 3. `hold b`: the second state stays as it is. H - G and m - l each grow by one.
 * 4. A step of the first component that is not in H: each earlier component that is not in G is in H - G. The
 *    second state first holds each of those, which lowers both m and |H - G| by one. Then it takes the same
 *    step.
 *
 * After each step the second state can still simulate the first. But the second state must not cause the
 * search to skip the state that its own hold in step 4 leads to. So a state *covers* another only if the same
 * component is next in both. That hold then leads to a visited state, or to one that is covered by a state
 * with the same next component, one position further on. So step 4 terminates.
 *
 * Neither the invariants nor the liveness check depend on holds, rounds or completed reads. So no violation
 * is missed. Only the path to it may be longer, by the number of holds.
 */
import { type StateLayout, TIME_STEP_BUDGET_SHIFT, TIME_STEPS_MAX } from './state-layout.ts'

interface CoveringOptions {
  readonly row: StateLayout
  /** Number of times that the search may hold (delay) a component, such as a link or a disk. */
  readonly holds: number
  /** Returns the components that can take a step by themselves, in their fixed order. */
  readonly things: (state: Int32Array) => readonly number[]
  readonly withoutEndedReads: (checked: number) => number
}

const TIMES_MASK = 15 << TIME_STEP_BUDGET_SHIFT

export class SubsumptionPruner {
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
      for (let times = (budget & TIMES_MASK) >> TIME_STEP_BUDGET_SHIFT; times <= TIME_STEPS_MAX; times++) {
        other[budgetAt] = (budget & ~TIMES_MASK) | (times << TIME_STEP_BUDGET_SHIFT)
        // Tries every subset of the held (delayed) components, including the whole set. `held` is a bit set.
        for (let part = held; ; part = (part - 1) & held) {
          if (firstOf(order, part) === first && this.#isHeldLess(state, part, isVisited)) return true
          if (part === 0) break
        }
      }
    }
    return false
  }

  /**
   * Whether the search has visited a state that equals `state`, except that it holds (delays) only the
   * components in `part`. The visited state must have enough budget left to delay the other components too.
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
