import type { SimulatedClusterView, SimulationCheckerVerdict } from './view.ts'

/** A predicate on one moment of a run. */
export type StopCondition = (view: SimulatedClusterView, verdict: SimulationCheckerVerdict) => boolean

/**
 * A stop is a point at which a guided run pauses and shows a sentence. It is defined by a condition on the
 * cluster's state and not by a time. So it stays valid when a code change shifts the events a little.
 */
export interface Stop {
  /** The sentence for the reader, in plain words. */
  readonly sentence: string
  /** The colour in which the essay shows a sentence that calls a read right or wrong. Default: plain. */
  readonly tone?: 'good' | 'bad'
  /**
   * The parts of the picture to highlight at this stop: processes (`n1`), the messages in one direction
   * (`n2>n1`), or `coordinators`. The coordinators' messages are drawn only if the next stop highlights
   * them.
   */
  readonly highlights: readonly string[]
  /** The run pauses at the first moment after the previous stop at which this predicate is true. */
  readonly when: StopCondition
  /**
   * Further conditions that must hold for the sentence to be true.
   * test/workbench/learn/page/chapters/stops.full.test.ts checks them at this stop.
   */
  readonly claims: readonly StopCondition[]
}

export const highlightsCoordinators = (stop: Stop | undefined): boolean =>
  stop?.highlights.includes('coordinators') === true
