import { SCENARIO_START_MS } from './actions.ts'
import type { BoardScenario, SlideshowScenario } from './chapter.ts'

/** Creates a slideshow without an expected verdict of the checker. */
export const createSlideshowScenario = (
  scenario: Omit<SlideshowScenario, 'kind' | 'expect'>,
): SlideshowScenario => ({ kind: 'slideshow', expect: null, ...scenario })

/** Most scenarios begin with a write that only prepares them. It is done within this time. */
const PREPARATION_MS = 800

type FieldWithDefault = 'options' | 'fromMs' | 'expect'

/**
 * Creates a scenario that runs in a simulated cluster. By default its clients have sessions, and it is
 * expected to be linearizable. By default the display also begins after `PREPARATION_MS`.
 */
export const createBoardScenario = (
  scenario: Omit<BoardScenario, 'kind' | FieldWithDefault> & Partial<Pick<BoardScenario, FieldWithDefault>>,
): BoardScenario => ({
  kind: 'board',
  fromMs: SCENARIO_START_MS + PREPARATION_MS,
  expect: { verdict: 'linearizable' },
  ...scenario,
  options: { exactlyOnce: true, ...scenario.options },
})
