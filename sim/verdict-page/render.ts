/** Writes a verdict as one HTML page that needs nothing else: styles, drawing and script are inside. */
import { clip, escapeHtml, plural, scriptJson, visible } from '../checker/explain/text.ts'
import type { Conclusion, PartVerdict, Verdict } from '../checker/verdict.ts'
import { fillPage } from './fill-page.ts'
import { type PageData, type PartData, pageData, type ViewData } from './page-data.ts'
import type { TimeUnit } from './timeline.ts'

interface PageOptions {
  readonly title: string
  /** The origin of the history: a file, or the command that makes it again. */
  readonly source?: string
  /** The unit of the history's times. Default: `event` where they look like line numbers, else `ms`. */
  readonly timeUnit?: TimeUnit
}

/**
 * Draws a verdict: what was found and why, each part's operations on a time line, and the order that explains
 * the most of them.
 *
 * The page loads nothing from anywhere, follows the reader's choice of light or dark, and prints. Nothing
 * that a history holds can become markup or script in it. Thousands of operations are fine: only what is in
 * the window is drawn.
 *
 * @returns the whole text of an HTML file, in UTF-8 if it is written so.
 *
 * @example
 * writeFileSync('verdict.html', renderPage(check(history), { title: 'Run 42' }))
 */
export function renderPage(verdict: Verdict, options: PageOptions): string {
  const data = pageData(verdict, options.timeUnit)
  return fillPage('verdict-page', {
    title: `${escapeHtml(visible(options.title))}: ${WORDS[verdict.conclusion]}`,
    headline: headline(verdict, data, options),
    'without-script': withoutScript(data),
    data: scriptJson(data),
  })
}

const WORDS: Record<Conclusion, string> = {
  linearizable: 'linearizable',
  'not-linearizable': 'not linearizable',
  unknown: 'not decided',
}
const LOOKS: Record<Conclusion, string> = {
  linearizable: 'good',
  'not-linearizable': 'bad',
  unknown: 'unsure',
}
/** A tick in a circle, a cross in an octagon, a question in a diamond: told apart by shape alone. */
const ICONS: Record<Conclusion, string> = {
  linearizable: '<circle cx="24" cy="24" r="21"/><path d="M14 25l7 7 13-15"/>',
  'not-linearizable':
    '<path d="M15.5 4h17L44 15.5v17L32.5 44h-17L4 32.5v-17z"/><path d="M16 16l16 16M32 16L16 32"/>',
  unknown:
    '<path d="M24 3l21 21-21 21L3 24z"/><path d="M18.5 19.5c0-7 11-7 11 0 0 5-5.500 4.500-5.500 9M24 33.500v.5"/>',
}

function headline(verdict: Verdict, data: PageData, options: PageOptions): string {
  const chosen = verdict.parts[data.first]
  const visited = verdict.parts.reduce((sum, part) => sum + part.configurationsVisited, 0)
  const facts = [
    plural(verdict.operations, 'operation'),
    verdict.parts.length === 1 ? '' : plural(verdict.parts.length, 'part'),
    `model: ${verdict.model}`,
    `${plural(visited, 'configuration')} visited`,
  ]
  const source = options.source === undefined ? '' : `<span>${escapeHtml(visible(options.source))}</span>`
  return `<p class="over"><b>${escapeHtml(visible(options.title))}</b>${source}</p>
<header class="card verdict ${LOOKS[verdict.conclusion]}">
<svg viewBox="0 0 48 48" fill="none" stroke="currentColor" stroke-width="4" stroke-linecap="round" stroke-linejoin="round" aria-hidden="true">${ICONS[verdict.conclusion]}</svg>
<h1>${capital(WORDS[verdict.conclusion])}</h1>
<p id="reason">${escapeHtml(sentence(verdict, chosen))}</p>${longest(data)}
<p class="facts">${facts.filter((fact) => fact !== '').join(' · ')}</p>
</header>`
}

function sentence(verdict: Verdict, chosen: PartVerdict | undefined): string {
  const others = verdict.parts.filter(({ conclusion }) => conclusion === verdict.conclusion).length - 1
  const where =
    verdict.parts.length > 1 && chosen !== undefined ? `Key ${clip(visible(chosen.name), 80)}: ` : ''
  const fate = verdict.conclusion === 'unknown' ? 'undecided' : 'not linearizable'
  const more = others > 0 ? ` ${plural(others, 'other part is', 'other parts are')} ${fate}, too.` : ''
  switch (verdict.conclusion) {
    case 'linearizable':
      if (verdict.operations === 0) return 'The history is empty, and nothing contradicts it.'
      return 'Every answer is explained by one order of the operations in which each takes effect at one moment between its call and its return.'
    case 'not-linearizable':
      return `${where}${full(where, chosen?.reason ?? 'no order of the operations explains all answers')}${more}`
    case 'unknown':
      return `${where}${full(where, chosen?.reason ?? 'a limit ended the search')}${more} What follows is as far as the search came; it proves nothing either way.`
  }
}

/** Says how far the longest order came, and what stopped it. */
function longest(data: PageData): string {
  const part = data.parts[data.first]
  if (part === undefined || part.conclusion !== 'not-linearizable') return ''
  const view = part.smallest ?? part.whole
  const index = view.operations.findIndex(({ placement, why }) => placement === 'stuck' && why !== null)
  const stuck = view.operations[index]
  if (stuck === undefined) return ''
  const these = part.smallest === null ? 'the' : 'the smallest history’s'
  const who = clip(view.lanes[stuck.lane]?.name ?? '', 40)
  return `\n<p id="longest">The longest order found explains ${view.order.length} of ${these} ${plural(view.operations.length, 'operation')}, and then meets <code>${escapeHtml(clip(stuck.label, 80))}</code> of ${escapeHtml(who)} (${escapeHtml(stuck.why ?? '')}).</p>`
}

const LISTED_MAX = 200

/** Writes the order, and what cannot come next, as text for readers without scripts. */
function withoutScript(data: PageData): string {
  const part = data.parts[data.first]
  if (part === undefined) return ''
  const view = part.smallest ?? part.whole
  const rest = view.order.length - LISTED_MAX
  const steps = view.order.slice(0, LISTED_MAX).map((index, i) => {
    const state = view.states[i]
    return `<li><code>${lineText(view, index)}</code>${state ? ` ⇒ ${escapeHtml(state)}` : ''}</li>`
  })
  const stuck = view.operations.flatMap((operation, index) =>
    operation.placement === 'stuck'
      ? [
          `<li><code>${lineText(view, index)}</code>${operation.why === null ? '' : `: ${escapeHtml(operation.why)}`}</li>`,
        ]
      : [],
  )
  return `<noscript><section class="card"><h2>${heading(part)}</h2><p>The time line needs JavaScript; this is the order found.</p><ol>${steps.join('')}</ol>${rest > 0 ? `<p>and ${rest} more</p>` : ''}${
    stuck.length === 0 ? '' : `<h3>Cannot come next</h3><ul>${stuck.slice(0, LISTED_MAX).join('')}</ul>`
  }</section></noscript>`
}

function heading(part: PartData): string {
  return `${escapeHtml(clip(part.name, 80))}: ${WORDS[part.conclusion]}`
}

function lineText(view: ViewData, index: number): string {
  const operation = view.operations[index]
  return escapeHtml(`${view.lanes[operation?.lane ?? 0]?.name ?? ''}: ${operation?.label ?? ''}`)
}

/** A reason as a sentence, or as the end of one. */
function full(before: string, text: string): string {
  const trimmed = before === '' ? capital(visible(text).trim()) : visible(text).trim()
  return /[.!?…]$/.test(trimmed) ? trimmed : `${trimmed}.`
}

function capital(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1)
}
