/** Draws a history as bars on a time axis, for the exported guide. */
import {
  checkBarsLinearizable,
  formatOperationBarLabel,
  type OperationBarsVerdict,
  type OperationTimeBar,
  TIME_AXIS_END,
} from '../../chapters/bars.ts'
import { cssPercent, htmlSpan, type RenderedStop, renderCheckerVerdict } from './parts.ts'

/** Draws the history twice: as a question, and with the checker's answer. */
export function renderOperationHistoryPictures(bars: readonly OperationTimeBar[]): RenderedStop[] {
  const verdict = checkBarsLinearizable(bars)
  return [
    {
      sentence: 'Is this history linearizable? Time runs from left to right.',
      picture: drawBars(bars, null),
    },
    {
      sentence: `The checker says: ${verdict.why}.`,
      picture: drawBars(bars, verdict) + renderCheckerVerdict(verdict.isLinearizable),
    },
  ]
}

/**
 * Draws a row for each operation. With a verdict, it also marks the operations at fault, and the moments at
 * which operations took effect.
 */
function drawBars(bars: readonly OperationTimeBar[], verdict: OperationBarsVerdict | null): string {
  const rows = bars.map((bar, i) => {
    const { client, kind, value, from, to } = bar
    const classes = `span is-${verdict?.culprits.includes(i) ? 'bad' : kind}`
    const style = `margin-left:${cssPercent(from / TIME_AXIS_END)};width:${cssPercent((to - from) / TIME_AXIS_END)}`
    const pointTime = verdict?.points.find(({ index }) => index === i)?.at
    const point =
      pointTime === undefined
        ? ''
        : `<i class="point" style="left:${cssPercent(pointTime / TIME_AXIS_END)}"></i>`
    const text =
      htmlSpan('name', formatOperationBarLabel(bar)) + htmlSpan('spoken', `, from time ${from} to time ${to}`)
    const barHtml = `<div class="${classes}" style="${style}">${text}</div>`
    return `${htmlSpan('soft', `${client} ${kind}s ${value}`)}<div class="track">${barHtml}${point}</div>`
  })
  return `<div class="history">${rows.join('')}</div>`
}
