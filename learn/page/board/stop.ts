import type { BoardVerdict, BoardView } from './view.ts'

/** Something that is true or false of one moment of a run. */
export type Fact = (view: BoardView, verdict: BoardVerdict) => boolean

/**
 * A point at which a told run pauses. It names a state and no time, so it stays right when a change of the
 * cores moves the events a little.
 */
export interface Stop {
  /** The sentence for the reader, in plain words. */
  readonly say: string
  /**
   * The highlights: processes (`n1`), the messages on one way (`n2>n1`), or `coordinators`. The messages
   * of coordinators are drawn only on the way to a stop that looks at them.
   */
  readonly look: readonly string[]
  /** The stop is the first moment after the stop before at which this is true. */
  readonly when: Fact
  /** The other claims of `say`. test/page-chapters/stops.test.ts checks them at that moment. */
  readonly claims: readonly Fact[]
}

export const isAboutCoordinators = (stop: Stop | undefined): boolean =>
  stop?.look.includes('coordinators') === true
