/** Renders a verdict as one self-contained HTML page without scripts. */
import { operationLabel } from '../checker/explain/labels.ts'
import { escapeUnprintable, formatCountWithNoun, truncateText } from '../checker/explain/text.ts'
import type { CheckerModelName } from '../checker/operations.ts'
import type {
  HistoryPartVerdict,
  LinearizabilityConclusion,
  LinearizabilityVerdict,
} from '../checker/verdict.ts'
import { layOutOperations, selectExcerpt } from './excerpt.ts'
import { renderHistoryChart } from './history-chart.ts'
import { type EscapedHtml, htmlElement } from './html.ts'
import { type ExplanationStep, explainFullHistory, explainShrunkHistory } from './steps.ts'

interface PageOptions {
  readonly title: string
  /** The origin of the history: a file, or the command that reproduces it. */
  readonly source?: string
}

const PARTS_MAX = 10
const NAME_LENGTH_MAX = 80
const LABEL_LENGTH_MAX = 200
const HEADLINES: Record<LinearizabilityConclusion, string> = {
  linearizable: 'Linearizable',
  'not-linearizable': 'Not linearizable',
  unknown: 'Not decided',
}
const LEGEND =
  'Each bar runs from a call to its answer; a grey one had no answer. Numbers give an order that explains the answers as far as it goes, and red marks the contradiction. The chart keeps the order of all calls and answers, but not their distances.'

const STYLE = `
:root { color-scheme: light dark; --bad: light-dark(#b3202c, #ff8b84); --line: #8884 }
body { font: 15px/1.5 system-ui, sans-serif; margin: 2em }
p { max-width: 60em }
section { border-top: 1px solid var(--line); margin-top: 2em }
figure { margin: 1em 0; overflow-x: auto }
table { border-collapse: collapse }
th, td { padding: 0 1.5em 0 0; text-align: left; vertical-align: top }
.bad, h1.not-linearizable { color: var(--bad) }
.history-chart text { font-size: 12px; fill: currentColor }
.history-chart line { stroke: var(--line) }
.history-chart rect { fill: light-dark(#1f65a6, #78b4ea) }
.history-chart .open rect { fill: #888; opacity: 0.5 }
.history-chart .bad rect { fill: var(--bad) }
`

/**
 * Renders the checker's verdict as a page, with charts for the parts of the history (such as single keys)
 * that decided it. A part that failed is shown twice: shrunk to the fewest operations that still fail, and as
 * the original operations around the failure.
 *
 * @returns the whole text of an HTML file.
 *
 * @example
 * writeFileSync('verdict.html', renderVerdictPage(checkLinearizability(history), { title: 'Run 42' }))
 */
export function renderVerdictPage(verdict: LinearizabilityVerdict, { title, source }: PageOptions): string {
  const { conclusion, model } = verdict
  const parts = verdict.parts.filter((part) => part.conclusion === conclusion && part.operations.length > 0)
  const facts = [title, source, formatCountWithNoun(verdict.operations, 'operation'), `model: ${model}`]
  const body = htmlElement(
    'body',
    {},
    htmlElement('h1', { class: conclusion }, HEADLINES[conclusion]),
    htmlElement(
      'p',
      {},
      facts.flatMap((fact) => (fact === undefined ? [] : escapeUnprintable(fact))).join(' · '),
    ),
    htmlElement('p', {}, LEGEND),
    parts.length > PARTS_MAX
      ? htmlElement('p', {}, `${PARTS_MAX} of ${parts.length} such parts are shown.`)
      : '',
    ...parts.slice(0, PARTS_MAX).map((part) => partSection(model, part)),
  )
  return `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<link rel="icon" href="data:,">${htmlElement('title', {}, `${escapeUnprintable(title)}: ${HEADLINES[conclusion]}`).markup}
<style>${STYLE}</style></head>
${body.markup}</html>
`
}

function partSection(model: CheckerModelName, part: HistoryPartVerdict): EscapedHtml {
  const { name, reason, smallest } = part
  return htmlElement(
    'section',
    {},
    htmlElement('h2', {}, truncateText(escapeUnprintable(name), NAME_LENGTH_MAX)),
    reason === null ? '' : htmlElement('p', {}, escapeUnprintable(reason)),
    smallest === null
      ? ''
      : historySection('The smallest failing history', explainShrunkHistory(model, smallest)),
    historySection('The whole history', explainFullHistory(model, part)),
  )
}

/** Draws an excerpt of a history, and lists its operations in the order that was found. */
function historySection(title: string, steps: readonly ExplanationStep[]): EscapedHtml {
  const excerpt = selectExcerpt(steps)
  const { operations, width } = layOutOperations(excerpt)
  const culprits = new Set(excerpt.flatMap(({ operation, isCulprit }) => (isCulprit ? operation.id : [])))
  const shownOf = excerpt.length < steps.length ? `${excerpt.length} of ` : ''
  const headers = ['', 'client', 'operation', 'call', 'answer', ''].map((text) => htmlElement('th', {}, text))
  return htmlElement(
    'div',
    {},
    htmlElement('h3', {}, `${title}: ${shownOf}${formatCountWithNoun(steps.length, 'operation')}`),
    htmlElement(
      'figure',
      { tabindex: 0 },
      renderHistoryChart(htmlElement, { operations, culprits, width, until: width }),
    ),
    htmlElement('table', {}, htmlElement('tr', {}, ...headers), ...excerpt.map(stepRow)),
  )
}

function stepRow({ operation, position, isCulprit, remark }: ExplanationStep): EscapedHtml {
  const cells = [
    position ?? (isCulprit ? '✗' : ''),
    escapeUnprintable(operation.process),
    truncateText(operationLabel(operation), LABEL_LENGTH_MAX),
    operation.call,
    operation.return === Infinity ? 'none' : operation.return,
    remark,
  ]
  return htmlElement(
    'tr',
    isCulprit ? { class: 'bad' } : {},
    ...cells.map((cell) => htmlElement('td', {}, String(cell))),
  )
}
