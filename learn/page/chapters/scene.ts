import { BEGIN_MS } from './actions.ts'
import type { BoardScenario, StageScenario } from './chapter.ts'

/** A story in pictures, of which no run is checked. */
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
 * A run on the board. Unless the scenario says otherwise, it has the usual options, is watched from just
 * before the first second of its story on, and ends linearizable.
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
