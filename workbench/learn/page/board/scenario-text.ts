/**
 * Writes a run as lines of text, for a test or a bug report: its options, its actions, and the observed
 * results.
 */

import { type BoardOptions, DEFAULT_BOARD_OPTIONS } from './options.ts'
import type { RunRecording } from './validate.ts'
import type { SimulationCheckerVerdict } from './view.ts'

export const SCENARIO_TEXT_HEADER = 'catenary scenario 1'

/** Returns the names of the violated invariants in order. A violation without a name is called `bug`. */
export const violatedInvariantNames = ({ violations }: SimulationCheckerVerdict): readonly string[] =>
  violations.map(({ invariant }) => invariant ?? 'bug')

export function serializeScenario(
  { options, actions, untilMs }: RunRecording,
  observed: { readonly verdict: SimulationCheckerVerdict; readonly hash: string },
): string {
  const changedOptions = Object.entries(options).filter(
    ([name, value]) => name === 'seed' || DEFAULT_BOARD_OPTIONS[name as keyof BoardOptions] !== value,
  )
  const violations = violatedInvariantNames(observed.verdict)
  return [
    SCENARIO_TEXT_HEADER,
    ...changedOptions.map(([name, value]) => `option ${name} ${JSON.stringify(value)}`),
    ...actions.map(({ atMs, action }) => `at ${atMs} ${JSON.stringify(action)}`),
    `until ${untilMs}`,
    `expect conclusion ${observed.verdict.conclusion}`,
    `expect violations ${violations.length === 0 ? 'none' : violations.join(' ')}`,
    `expect hash ${observed.hash}`,
    '',
  ].join('\n')
}
