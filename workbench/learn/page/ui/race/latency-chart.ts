/** Draws the chart of a race: the latency of each answer over time. */

import type { Point } from '../../drawing/layout.ts'
import { raceDurationMs } from '../../race/conditions.ts'
import type { MessagePurpose, RaceLane } from '../../race/record.ts'

/** A canvas that is ready for drawing. Sizes are in CSS pixels, and `em` is the size of its font. */
export interface CanvasSurface {
  readonly context: CanvasRenderingContext2D
  readonly width: number
  readonly height: number
  readonly em: number
  readonly colours: Readonly<Record<MessagePurpose | 'line' | 'bad', string>>
}

/** The range of the chart, whose scale is logarithmic. */
const FASTEST_MS = 12
const SLOWEST_MS = 4000
/** The latency in ms, and the label, of each horizontal line. */
const GRID = [
  [20, '20 ms'],
  [200, '200 ms'],
  [2000, '2 s'],
] as const
const WIDEST_GRID_LABEL = '200 ms '
const GRID_LINE_WIDTH_PX = 0.5
const RIGHT_MARGIN_PX = 3

const shareFromTop = (latencyMs: number): number =>
  Math.log(SLOWEST_MS / Math.min(latencyMs, SLOWEST_MS)) / Math.log(SLOWEST_MS / FASTEST_MS)

/** Draws a circle for a read and a square for a write, so that they differ by more than their colour. */
function drawMark(
  { context, colours }: CanvasSurface,
  { x, y }: Point,
  purpose: MessagePurpose,
  radius: number,
): void {
  context.fillStyle = colours[purpose]
  context.beginPath()
  if (purpose === 'write') context.rect(x - radius, y - radius, 2 * radius, 2 * radius)
  else context.arc(x, y, radius, 0, 2 * Math.PI)
  context.fill()
}

/**
 * Draws a mark for each answer, with its arrival time on the x axis and its latency on the y axis, and a
 * progress bar up to `nowMs`. Answers up to `drawnMs` are on the canvas already. If `drawnMs` is null, the
 * whole chart is redrawn, with its grid and a vertical line at the time of the crash.
 */
export function drawLatencyChart(
  surface: CanvasSurface,
  { record, conditions }: RaceLane,
  { drawnMs, nowMs }: { readonly drawnMs: number | null; readonly nowMs: number },
): void {
  const { context, width, height, colours, em } = surface
  const left = context.measureText(WIDEST_GRID_LABEL).width
  const verticalMargin = em / 4
  const markRadius = em / 9
  const crashLineWidth = em / 10
  const progressBarHeight = em / 8
  const x = (atMs: number) => left + ((width - left - RIGHT_MARGIN_PX) * atMs) / raceDurationMs(conditions)
  const y = (ms: number) => verticalMargin + (height - 2 * verticalMargin) * shareFromTop(ms)
  if (drawnMs === null) {
    context.clearRect(0, 0, width, height)
    context.textAlign = 'right'
    context.textBaseline = 'middle'
    for (const [ms, text] of GRID) {
      context.fillStyle = colours.other
      context.fillText(`${text} `, left, y(ms))
      context.fillStyle = colours.line
      context.fillRect(left, y(ms), width, GRID_LINE_WIDTH_PX)
    }
    context.fillStyle = colours.bad
    if (conditions.crash !== null) context.fillRect(x(conditions.crash.atMs), 0, crashLineWidth, height)
  }
  context.fillStyle = colours.line
  context.fillRect(left, height - progressBarHeight, x(nowMs) - left, progressBarHeight)
  for (const { request, atMs, tookMs } of record.answers) {
    if (atMs > nowMs) break
    if (atMs > (drawnMs ?? 0)) drawMark(surface, { x: x(atMs), y: y(tookMs) }, request.kind, markRadius)
  }
}
