/** Shows the same run with and without a rule: both verdicts, and the first step at which they differ. */
import { useEffect, useState } from 'preact/hooks'
import { allActions, type BoardRun } from '../../board/board-run.ts'
import { leaveOutRule, missingRule, RULES, type RuleName, ruleTitle } from '../../board/rules.ts'
import type { SimulationCheckerVerdict } from '../../board/view.ts'
import { compareRuns, comparisonEndMs, type RuleComparison } from '../../what-if/comparison.ts'
import { VERDICT_HEADINGS } from '../panels/verdict.tsx'
import { yieldToBrowser } from '../parts/animation.ts'
import { usePageStore } from '../run/page-store.ts'
import './what-if.css'

interface Props {
  readonly run: BoardRun
  readonly rule: RuleName
  /** Maps a client's name to the word that stands for it in the figure, such as `reader`. */
  readonly titles?: Readonly<Record<string, string>>
}

const SKIPPED_SHOWN_MAX = 3

const inSeconds = (ms: number): string => `${(ms / 1000).toFixed(3)} s`

export function RuleComparisonPanel({ run, rule, titles = {} }: Props) {
  const { player } = usePageStore()
  const comparison = useComparison({ run, rule })
  const shownRule = missingRule(run.options)
  const withTitles = (text: string) =>
    text.replace(/client-\d+/g, (name) => (name in titles ? `the ${titles[name]}` : name))
  const sides = [
    { leftOut: null, side: 'withRule' },
    { leftOut: rule, side: 'withoutRule' },
  ] as const
  const skipped = comparison?.[shownRule === null ? 'withRule' : 'withoutRule'].skipped ?? []
  return (
    <section class="comparison" aria-label="with and without the rule" aria-busy={comparison === null}>
      <div class="both-runs">
        {sides.map(({ leftOut, side }) => (
          <button
            key={side}
            type="button"
            aria-pressed={leftOut === shownRule}
            onClick={() => leftOut !== shownRule && void player.switchRule(leftOut)}
          >
            <b>{ruleTitle(leftOut)}</b>
            {comparison && <FinalVerdict verdict={comparison[side].verdict} />}
            {comparison?.difference && (
              <span>
                {withTitles(comparison.difference[side] ?? 'This run does not take that step then.')}
              </span>
            )}
          </button>
        ))}
      </div>
      <p role="status">
        {comparison === null ? (
          'The page replays your actions with and without the rule…'
        ) : (
          <Explanation comparison={comparison} rule={rule} />
        )}
      </p>
      {skipped.slice(0, SKIPPED_SHOWN_MAX).map(({ atMs, text }) => (
        <p key={`${atMs} ${text}`} class="skipped">
          Skipped at {inSeconds(atMs)}: {withTitles(text)}.
        </p>
      ))}
      {skipped.length > SKIPPED_SHOWN_MAX && (
        <p class="skipped">{skipped.length - SKIPPED_SHOWN_MAX} more are skipped.</p>
      )}
    </section>
  )
}

function FinalVerdict({
  verdict: { conclusion, violations },
}: {
  readonly verdict: SimulationCheckerVerdict
}) {
  const [violation] = violations
  const [tone, heading] = VERDICT_HEADINGS[conclusion]
  if (violation === undefined || conclusion === 'not-linearizable')
    return <span class={`final-verdict is-${tone}`}>{heading.replace(' so far', '')}</span>
  return <span class="final-verdict is-bad">⚑ Broken invariant: {violation.invariant ?? 'a bug'}</span>
}

function Explanation({ comparison, rule }: { readonly comparison: RuleComparison; readonly rule: RuleName }) {
  const page = usePageStore()
  const { difference, untilMs } = comparison
  const { why, tryThis, source } = RULES[rule]
  const end = `${untilMs / 1000} s`
  if (difference === null)
    return (
      <>
        Up to {end}, both runs have the same messages and answers. {tryThis}
      </>
    )
  const show = () => {
    if (difference.isDetail) page.set({ details: true })
    page.player.pauseByVisitor()
    void page.player.goTo(difference.atMs)
  }
  return (
    <>
      <button type="button" class="link" onClick={show}>
        The runs first differ at {inSeconds(difference.atMs)}.
      </button>{' '}
      {why} <cite>({source})</cite> For the verdicts, both runs go on until {end}.
    </>
  )
}

/** Compares the runs in the background, while playback rests. Returns null until the result is up to date. */
function useComparison({ run, rule }: Props): RuleComparison | null {
  const { player } = usePageStore()
  const input = JSON.stringify([leaveOutRule(run.options, rule), allActions(run), comparisonEndMs(run)])
  const [result, setResult] = useState<{ input: string; comparison: RuleComparison } | null>(null)
  const isUpToDate = result?.input === input
  const isDue = !isUpToDate && !player.playing
  useEffect(() => {
    if (!isDue) return
    const work = new AbortController()
    const yieldOrStop = () => yieldToBrowser().then(() => work.signal.throwIfAborted())
    compareRuns(run, rule, yieldOrStop).then(
      (comparison) => work.signal.aborted || setResult({ input, comparison }),
      (error: Error) => work.signal.aborted || player.fail(`The runs cannot be compared: ${error.message}`),
    )
    return () => work.abort()
  }, [input, isDue])
  return isUpToDate ? result.comparison : null
}
