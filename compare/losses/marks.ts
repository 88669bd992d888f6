/** Counts what became of writes, each of which had a mark of its own. */

/** How a write ended, as its client saw it. `open`: it never ended. */
export type Ending = 'answered' | 'failed' | 'open'

export interface Losses {
  readonly answered: number
  /** Answered, and not there in the end. */
  readonly lost: number
  /** There more than once, although the client was told of one write. Null: this store cannot show it. */
  readonly doubled: number | null
  readonly failed: number
  /** Writes that failed, and are there all the same. */
  readonly failedButDone: number
}

/**
 * Compares what clients were told with what is there.
 *
 * @param endings - by mark.
 * @param found - the marks that were read back, each as often as it was there.
 */
export function countLosses(
  endings: ReadonlyMap<string, Ending>,
  found: readonly string[],
  showsDoubles: boolean,
): Losses {
  const times = new Map<string, number>()
  for (const mark of found) times.set(mark, (times.get(mark) ?? 0) + 1)
  const count = (holds: (ending: Ending, times: number) => boolean): number => {
    let sum = 0
    for (const [mark, ending] of endings) if (holds(ending, times.get(mark) ?? 0)) sum++
    return sum
  }
  return {
    answered: count((ending) => ending === 'answered'),
    lost: count((ending, there) => ending === 'answered' && there === 0),
    doubled: showsDoubles ? count((_, there) => there > 1) : null,
    failed: count((ending) => ending !== 'answered'),
    failedButDone: count((ending, there) => ending !== 'answered' && there > 0),
  }
}

/** The longest time without an answer in a span, in ms. `answeredAtMs` is sorted. */
export function longestStall(answeredAtMs: readonly number[], fromMs: number, toMs: number): number {
  let [longest, before] = [0, fromMs]
  for (const atMs of answeredAtMs) {
    if (atMs <= fromMs) continue
    if (atMs >= toMs) break
    longest = Math.max(longest, atMs - before)
    before = atMs
  }
  return Math.max(longest, toMs - before)
}
