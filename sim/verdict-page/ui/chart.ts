/** Draws what is in the window, and no more than a bounded number of shapes. */
import { drawTicks, type Tick } from './axis.ts'
import { drawBars, drawLabels, type Shown } from './bars.ts'
import { fitting, shape } from './elements.ts'
import {
  AXIS,
  barHeight,
  chartWidth,
  contentHeight,
  contentWidth,
  firstAtLeast,
  gutter,
  measure,
  pointYOf,
  type Window,
  xOf,
} from './scale.ts'
import { art, chart, count, data, find, state, view } from './state.ts'
import type { Bar, View } from './view.ts'

const POINTS_MAX = 350
const PRINTED_HEIGHT_MAX = 1400
const NO_FURTHER = 'this order gets no further'
const NO_FURTHER_WIDTH = 188

let isPending = false

export function redraw(): void {
  if (isPending) return
  isPending = true
  requestAnimationFrame(() => {
    isPending = false
    draw()
  })
}

export function draw(): void {
  const shown = view()
  measure()
  const [width, full] = [chartWidth(), contentHeight(shown)]
  const height = Math.min(full, state.printing ? PRINTED_HEIGHT_MAX : chart.clientHeight || full)
  const room = find('room')
  room.style.width = `${Math.max(width, contentWidth(shown))}px`
  room.style.height = `${full}px`
  art.setAttribute('width', String(width))
  art.setAttribute('height', String(height))
  art.setAttribute('viewBox', `0 0 ${width} ${height}`)
  const [left, top] = state.printing ? [0, 0] : [chart.scrollLeft, chart.scrollTop]
  const x = (step: number) => xOf(shown, step) - left
  const window: Window = { view: shown, width, height, left, top, gutter: gutter(shown), x }
  while (art.childNodes.length > 1) art.lastChild?.remove() // the first are the patterns
  drawLanes(window)
  const ticks = drawTicks(window, layer())
  const bars = drawBars(window, layer())
  drawThread(window)
  drawLabels(window, bars.single, layer())
  const hiddenPoints = drawPoints(window)
  drawFrame(window, ticks)
  find('note').textContent = noteText(shown, bars, hiddenPoints)
  const active = state.current === null ? null : document.getElementById(`op-${state.current.index}`)
  if (active === null) art.removeAttribute('aria-activedescendant')
  else art.setAttribute('aria-activedescendant', active.id)
}

const layer = () => shape('g', { role: 'presentation' }, art)

function drawLanes({ view: { lanes, laneRows, rowHeight }, width, height, top }: Window): void {
  const back = layer()
  lanes.forEach(({ rows }, i) => {
    const [y, h] = [AXIS + (laneRows[i] ?? 0) * rowHeight - top, rows * rowHeight]
    if (y > height || y + h < 0) return
    shape('rect', { x: 0, y, width, height: h, class: i % 2 === 1 ? 'lane-b' : 'lane-a' }, back)
  })
}

/** The bars whose points are in the window, with one on each side so that the thread leaves it. */
function pointsInside({ view: { order }, x, gutter: from, width }: Window, beyond = 0): readonly Bar[] {
  const at = (wanted: number) => firstAtLeast(order.length, (i) => x(order[i]?.point ?? 0), wanted)
  return order.slice(Math.max(0, at(from - 12) - beyond), at(width + 12) + beyond)
}

/** The order found, as a thread from point to point, and the line that it does not cross. */
function drawThread(window: Window): void {
  const { view: shown, width, height, top } = window
  const thread = layer()
  const down = (x: number, look: string) => {
    if (x > window.gutter && x < width)
      shape('line', { x1: x, x2: x, y1: AXIS, y2: height, class: look }, thread)
  }
  if (shown.firstEnd !== null) down(window.x(shown.firstEnd), 'end-line')
  const inside = pointsInside(window, 1)
  if (inside.length > 1 && inside.length <= POINTS_MAX + 2) {
    const corner = (bar: Bar) =>
      `${window.x(bar.point).toFixed(1)},${(pointYOf(shown, bar) - top).toFixed(1)}`
    shape('polyline', { points: inside.map(corner).join(' '), class: 'thread' }, thread)
  }
  const chosen = state.hover ?? state.current
  if (chosen !== null && chosen.place >= 0) down(window.x(chosen.point), 'guide')
}

/** @returns how many points are in the window but not drawn. */
function drawPoints(window: Window): number {
  const inside = pointsInside(window)
  if (inside.length > POINTS_MAX) return inside.length
  const points = layer()
  const h = window.view.rowHeight < 50 ? 14 : 17
  for (const bar of inside) {
    const [x, y] = [window.x(bar.point), pointYOf(window.view, bar) - window.top]
    if (y < AXIS - 10 || y > window.height + 10) continue
    const label = String(bar.place + 1)
    const w = 11 + label.length * 6.4
    const look = bar === (state.hover ?? state.current) ? 'point current' : 'point'
    const point = shape('g', { class: look, 'aria-hidden': true, 'data-place': label }, points)
    shape('rect', { x: x - w / 2, y: y - h / 2, width: w, height: h, rx: h / 2 }, point)
    shape('text', { x, y: y + 3.7 }, point, label)
  }
  return 0
}

/** Axis and names of processes stay in sight, over everything else. */
function drawFrame(window: Window, ticks: readonly Tick[]): void {
  const { view: shown, width, height, top, gutter: side } = window
  const { lanes, laneRows, rowHeight } = shown
  const frame = shape('g', { role: 'presentation', 'aria-hidden': true }, art)
  shape('rect', { x: 0, y: 0, width: side, height, class: 'gutter' }, frame)
  lanes.forEach(({ name, rows }, i) => {
    const [y, h] = [AXIS + (laneRows[i] ?? 0) * rowHeight - top, rows * rowHeight]
    if (y > height || y + h < 0) return
    if (i % 2 === 1) shape('rect', { x: 0, y, width: side, height: h, class: 'lane-b' }, frame)
    const anchor = { x: 14, y: y + 7 + barHeight(shown) / 2 + 4.5, class: 'lane-text' }
    const text = shape('text', anchor, frame, fitting(name, name.length * 7.4, side - 20))
    shape('title', {}, text, name)
  })
  shape('rect', { x: 0, y: 0, width, height: AXIS, class: 'axis-back' }, frame)
  shape('line', { x1: 0, x2: width, y1: AXIS, y2: AXIS, class: 'rule' }, frame)
  shape('line', { x1: side, x2: side, y1: 0, y2: height, class: 'rule' }, frame)
  shape('text', { x: 14, y: 19, class: 'axis-text' }, frame, 'process')
  drawTimes(window, ticks, frame)
}

/** The times above the chart, and where the order found ends. */
function drawTimes(
  { view: { firstEnd }, width, gutter: side, x }: Window,
  ticks: readonly Tick[],
  frame: Element,
) {
  const end = firstEnd === null ? -1 : x(firstEnd)
  const isTold = end > side && end < width
  const isOnLeft = end + NO_FURTHER_WIDTH > width
  const [before, after] = isOnLeft ? [NO_FURTHER_WIDTH + 40, 40] : [40, NO_FURTHER_WIDTH + 40]
  for (const tick of ticks) {
    if (isTold && tick.x > end - before && tick.x < end + after) continue
    shape('text', { x: tick.x, y: 19, 'text-anchor': 'middle', class: 'axis-text' }, frame, tick.text)
  }
  if (!isTold) return
  const anchor = isOnLeft ? { x: end - 6, 'text-anchor': 'end' } : { x: end, 'text-anchor': 'start' }
  shape('text', { ...anchor, y: 19, class: 'end-text' }, frame, NO_FURTHER)
}

function noteText({ bars, cuts }: View, { inside, merged }: Shown, hiddenPoints: number): string {
  const words = [
    inside < bars.length
      ? `${count(inside)} of ${count(bars.length)} operations are in view; scroll for the others.`
      : bars.length === 1
        ? 'The one operation is in view.'
        : `All ${count(bars.length)} operations are in view.`,
  ]
  if (merged > 0)
    words.push(
      `${count(merged)} are too narrow here to be drawn one by one and appear as blocks; zoom in for their labels.`,
    )
  if (hiddenPoints > 0) words.push(`The ${count(hiddenPoints)} points of the order in view are left out.`)
  if (state.scale === 'clock' && cuts.length > 0)
    words.push(`Empty time is cut short ${cuts.length === 1 ? 'once' : `in ${count(cuts.length)} places`}.`)
  if (state.scale === 'order' && data.unit !== 'event')
    words.push('Every call and return is one step apart: widths are no durations.')
  return words.join(' ')
}
