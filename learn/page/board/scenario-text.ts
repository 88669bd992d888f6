/**
 * Writes a run as lines of text, for a test or a bug report: its options, its actions, and the observed
 * results.
 */
import type { Recording } from './link.ts'
import { type BoardOptions, DEFAULT_OPTIONS } from './options.ts'
import type { BoardVerdict } from './view.ts'

export const TITLE = 'catenary scenario 1'

/** Returns the names of the violated invariants in order. A violation without a name is called `bug`. */
export const violationsOf = ({ violations }: BoardVerdict): readonly string[] =>
  violations.map(({ invariant }) => invariant ?? 'bug')

export function scenarioText(
  { options, actions, untilMs }: Recording,
  seen: { readonly verdict: BoardVerdict; readonly hash: string },
): string {
  const said = Object.entries(options).filter(
    ([name, value]) => name === 'seed' || DEFAULT_OPTIONS[name as keyof BoardOptions] !== value,
  )
  const violations = violationsOf(seen.verdict)
  return [
    TITLE,
    ...said.map(([name, value]) => `option ${name} ${JSON.stringify(value)}`),
    ...actions.map(({ atMs, after, action }) => {
      const count = after === undefined ? '' : ` after ${after}`
      return `at ${atMs}${count} ${JSON.stringify(action)}`
    }),
    `until ${untilMs}`,
    `expect conclusion ${seen.verdict.conclusion}`,
    `expect violations ${violations.length === 0 ? 'none' : violations.join(' ')}`,
    `expect hash ${seen.hash}`,
    '',
  ].join('\n')
}
