/** Draws a bar chart. Each bar has a name, a value, and a whisker from the lowest to the highest round. */
import { clip, escapeHtml } from '../../sim/checker/explain/text.ts'
import type { Spread } from '../statistics.ts'
import type { Look } from './palette.ts'
import { CHARACTER, n, svg } from './svg.ts'

export interface Bar {
  readonly name: string
  readonly look: Look
  readonly value: Spread
  readonly isOurs?: boolean
  /** True for reads that may be stale. Their bar is drawn pale. */
  readonly isStale?: boolean
}

export interface BarChart {
  readonly about: string
  readonly bars: readonly Bar[]
  readonly text: (value: number) => string
}

const STALE_REMARK = 'may be stale'
const ROW = 42
const VALUE_WIDTH = 76

export function barChart({ about, bars, text }: BarChart, width: number): string {
  const greatest = Math.max(...bars.map(({ value }) => value.max), 1e-9)
  const room = width - VALUE_WIDTH
  const height = bars.length * ROW + 4
  const rows = bars.map((bar, i) =>
    drawBar(bar, { y: i * ROW, scale: room / greatest, text, lettersMax: Math.floor(width / CHARACTER) }),
  )
  return svg(about, { width, height }, rows)
}

function drawBar(
  bar: Bar,
  layout: { y: number; scale: number; text: (value: number) => string; lettersMax: number },
): string {
  const { y, scale, text, lettersMax } = layout
  const { median, min, max } = bar.value
  const length = Math.max(2, median * scale)
  const whisker =
    min === max
      ? ''
      : `<path class="spread" d="M${n(min * scale)} ${y + 25}H${n(max * scale)}M${n(min * scale)} ${y + 21}v8M${n(max * scale)} ${y + 21}v8"/>`
  const remark =
    !bar.isStale || bar.name.length + STALE_REMARK.length + 2 > lettersMax
      ? ''
      : `<tspan dx="8" style="font-weight:400" fill="currentColor" opacity=".62">${STALE_REMARK}</tspan>`
  const names = [bar.look.className, ...(bar.isOurs ? ['ours'] : []), ...(bar.isStale ? ['stale'] : [])]
  const title = `${bar.name}: ${text(median)}, from ${text(min)} to ${text(max)}`
  return `<g class="${names.join(' ')}"><title>${escapeHtml(title)}</title><text class="${bar.isOurs ? 'strong' : 'value'}" x="0" y="${y + 13}">${escapeHtml(clip(bar.name, lettersMax))}${remark}</text><rect class="bar" x="0" y="${y + 18}" width="${n(length)}" height="14" rx="2.5"/>${whisker}<text class="strong" x="${n(Math.max(length, max * scale) + 8)}" y="${y + 30}">${escapeHtml(text(median))}</text></g>`
}
