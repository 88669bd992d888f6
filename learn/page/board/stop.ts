import type { BoardVerdict, BoardView } from './view.ts'

/** A predicate on one moment of a run. */
export type Fact = (view: BoardView, verdict: BoardVerdict) => boolean

/**
 * A stop is a point at which a scenario of the tutorial pauses and shows a sentence. It is defined by a
 * condition on the cluster's state and not by a time. So it stays valid when a code change shifts the events
 * a little.
 */
export interface Stop {
  /** The sentence for the reader, in plain words. */
  readonly say: string
  /**
   * What to highlight: processes (`n1`), the messages in one direction (`n2>n1`), or `coordinators`. Messages
   * of coordinators are normally hidden. They are drawn only while the run approaches a pause (a stop) that
   * highlights them.
   */
  readonly look: readonly string[]
  /** The run pauses at the first moment after the previous stop at which this predicate is true. */
  readonly when: Fact
  /**
   * The other facts that the sentence `say` asserts. test/page-chapters/stops.test.ts checks them at this
   * stop.
   */
  readonly claims: readonly Fact[]
}

export const isAboutCoordinators = (stop: Stop | undefined): boolean =>
  stop?.look.includes('coordinators') === true
