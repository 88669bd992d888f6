import { SCENARIO_START_MS } from './actions.ts'
import type { BoardScenario, SlideshowScenario } from './chapter.ts'

/** Creates a scenario that is a series of precomputed pictures. It is not checked for linearizability. */
export const createSlideshowScenario = (
  id: string,
  title: string,
  outcome: string,
  frames: SlideshowScenario['frames'],
  watch: readonly string[],
): SlideshowScenario => ({
  kind: 'slideshow',
  id,
  title,
  watch,
  outcome,
  frames,
  expect: null,
})

type FieldWithDefault = 'options' | 'fromMs' | 'expect'

/**
 * Creates a scenario that runs in a simulated cluster. By default its clients have sessions, and it is
 * expected to be linearizable. By default the display also skips the first 800 ms of the scenario's actions.
 */
export const createBoardScenario = (
  scenario: Omit<BoardScenario, 'kind' | FieldWithDefault> & Partial<Pick<BoardScenario, FieldWithDefault>>,
): BoardScenario => ({
  kind: 'board',
  fromMs: SCENARIO_START_MS + 800,
  expect: { verdict: 'linearizable' },
  ...scenario,
  options: { exactlyOnce: true, ...scenario.options },
})
