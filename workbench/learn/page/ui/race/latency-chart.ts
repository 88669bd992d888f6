/** Draws the chart of a race: the latency of each answer over time. */

import type { Point } from '../../drawing/layout.ts'
import { raceDurationMs } from '../../race/conditions.ts'
import type { MessagePurpose, RaceLane } from '../../race/record.ts'

/** A canvas. Sizes are in CSS pixels. */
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
const GRID = [
  [20, '20 ms'],
  [200, '200 ms'],
  [2000, '2 s'],
] as const

/** Writes are squares, so that they differ from reads by more than their colour. */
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
 * Draws a mark for each answer, with its arrival time on the x axis and its latency on the y axis. Answers up
 * to `drawnMs` are on the canvas already. If `drawnMs` is null, the whole chart is redrawn.
 */
export function drawLatencyMarks(
  surface: CanvasSurface,
  { record, conditions }: RaceLane,
  { drawnMs, nowMs }: { readonly drawnMs: number | null; readonly nowMs: number },
): void {
  const { context, width, height, colours, em } = surface
  const left = context.measureText('200 ms ').width
  const x = (atMs: number) => left + ((width - left - 3) * atMs) / raceDurationMs(conditions)
  const y = (ms: number) =>
    em / 4 +
    ((height - em / 2) * Math.log(SLOWEST_MS / Math.min(ms, SLOWEST_MS))) / Math.log(SLOWEST_MS / FASTEST_MS)
  if (drawnMs === null) {
    context.clearRect(0, 0, width, height)
    context.textAlign = 'right'
    context.textBaseline = 'middle'
    for (const [ms, text] of GRID) {
      context.fillStyle = colours.other
      context.fillText(`${text} `, left, y(ms))
      context.fillStyle = colours.line
      context.fillRect(left, y(ms), width, 0.5)
    }
    context.fillStyle = colours.bad
    if (conditions.crash !== null) context.fillRect(x(conditions.crash.atMs), 0, em / 10, height)
  }
  context.fillStyle = colours.line
  context.fillRect(left, height - em / 8, x(nowMs) - left, em / 8)
  for (const { request, atMs, tookMs } of record.answers) {
    if (atMs > nowMs) break
    if (atMs > (drawnMs ?? 0)) drawMark(surface, { x: x(atMs), y: y(tookMs) }, request.kind, em / 9)
  }
}
