import { BEGIN_MS } from './actions.ts'
import type { BoardScenario, StageScenario } from './chapter.ts'

/** Creates a scenario of precomputed pictures, without a history for the checker. */
export const scene = (
  id: string,
  title: string,
  outcome: string,
  frames: StageScenario['frames'],
  watch: readonly string[],
): StageScenario => ({
  kind: 'stage',
  id,
  title,
  watch,
  outcome,
  frames,
  expect: null,
})

type Usual = 'options' | 'fromMs' | 'expect'

/**
 * Creates a scenario that runs on the board. By default it has the usual options, is displayed from just
 * before the first second of its story, and is expected to be linearizable.
 */
export const board = (
  scenario: Omit<BoardScenario, 'kind' | Usual> & Partial<Pick<BoardScenario, Usual>>,
): BoardScenario => ({
  kind: 'board',
  options: {},
  fromMs: BEGIN_MS + 800,
  expect: { verdict: 'linearizable' },
  ...scenario,
})
