import type { BoardRun } from '../../board/board-run.ts'
import { missingRule, type RuleName, rulesOfProtocol, ruleTitle } from '../../board/rules.ts'
import { exampleRun } from '../../what-if/examples.ts'
import { openBoard } from '../guide/navigation.ts'
import { Select } from '../parts/select.tsx'
import { usePageStore } from '../run/page-store.ts'

/** Replays the run without a rule. For the chosen rule, it also offers a run that goes wrong without it. */
export function RuleMenu({ run }: { readonly run: BoardRun }) {
  const page = usePageStore()
  const missing = missingRule(run.options)
  const chosen = missing ?? run.comparedRule
  return (
    <>
      <Select<RuleName | ''>
        name="leave out a rule"
        value={missing ?? ''}
        options={[null, ...rulesOfProtocol(run.options)].map(
          (rule) => [rule ?? '', ruleTitle(rule)] as const,
        )}
        onChange={(rule) => void page.player.switchRule(rule === '' ? null : rule)}
      />
      {/* The example would give the solution of a challenge away. */}
      {chosen !== null && page.state.challenge === null && (
        <button type="button" onClick={() => void openBoard(page, exampleRun(chosen))}>
          Show a run that goes wrong
        </button>
      )}
    </>
  )
}
