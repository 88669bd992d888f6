/** Draws a history as bars on a time axis, for the exported guide. */
import { type Bar, type BarVerdict, checkBars, nameOf, TIME_END } from '../../chapters/bars.ts'
import { type DrawnStop, drawVerdict, percent, span } from './parts.ts'

/** Draws the history twice: as a question, and with the checker's answer. */
export function drawHistory(bars: readonly Bar[]): DrawnStop[] {
  const verdict = checkBars(bars)
  return [
    { say: 'Is this history linearizable? Time runs from left to right.', picture: drawBars(bars, null) },
    {
      say: `The checker says: ${verdict.why}.`,
      picture: drawBars(bars, verdict) + drawVerdict(verdict.isLinearizable),
    },
  ]
}

function drawBars(bars: readonly Bar[], verdict: BarVerdict | null): string {
  const rows = bars.map((bar, i) => {
    const { client, kind, value, from, to } = bar
    const classes = `bar ${kind}${verdict?.culprits.includes(i) ? ' culprit' : ''}`
    const style = `margin-left:${percent(from / TIME_END)};width:${percent((to - from) / TIME_END)}`
    const at = verdict?.points.find(({ index }) => index === i)?.at
    const point = at === undefined ? '' : `<i class="point" style="left:${percent(at / TIME_END)}"></i>`
    const text = span('name', nameOf(bar)) + span('spoken', `, from time ${from} to time ${to}`)
    const drawn = `<div class="${classes}" style="${style}">${text}</div>`
    return `${span('soft', `${client} ${kind}s ${value}`)}<div class="track">${drawn}${point}</div>`
  })
  return `<div class="history">${rows.join('')}</div>`
}
