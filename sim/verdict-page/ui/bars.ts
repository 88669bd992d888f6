/** The operations: bars with a label, or blocks where there are too many. */
import { fitting, shape } from './elements.ts'
import { factsOf } from './facts.ts'
import { AXIS, barHeight, endOf, startOf, type Window, yOf } from './scale.ts'
import { state } from './state.ts'
import type { Bar } from './view.ts'

const BARS_MAX = 450
/** A bar that is narrower than this has no label that could be read. */
const NARROW = 30

export interface Shown {
  /** Operations in the window, and how many of them are only parts of blocks. */
  readonly inside: number
  readonly merged: number
  readonly single: readonly Bar[]
}

export function drawBars(window: Window, layer: Element): Shown {
  const { view, width, height, left, top } = window
  const inside = view.bars.filter((bar) => {
    const y = yOf(view, bar) - top
    if (y > height || y + view.rowHeight < AXIS) return false
    return startOf(view, bar) - left <= width && endOf(view, bar) - left >= window.gutter
  })
  const isCrowded = inside.length > BARS_MAX
  const mustShow = (bar: Bar) =>
    bar === state.current ||
    ['stuck', 'involved'].includes(bar.placement) ||
    endOf(view, bar) - startOf(view, bar) >= NARROW
  const single = isCrowded ? inside.filter(mustShow).slice(0, BARS_MAX) : inside
  const alone = new Set(single)
  const merged = isCrowded ? inside.filter((bar) => !alone.has(bar)) : []
  drawBlocks(window, merged, layer)
  if (state.current !== null && !alone.has(state.current)) single.push(state.current)
  for (const bar of single) drawBar(window, bar, layer)
  return { inside: inside.length, merged: merged.length, single }
}

/** One path for each row and colour, however many operations are in it. */
function drawBlocks({ view, left, top, width }: Window, bars: readonly Bar[], layer: Element): void {
  const paths = new Map<string, { look: string; d: string[]; end: number }>()
  const half = (x: number) => Math.round(x * 2) / 2
  for (const bar of bars) {
    const look = bar.placement === 'beyond' || bar.placement === 'stuck' ? bar.placement : bar.kind
    const key = `${look} ${bar.rowsAbove}`
    const path = paths.get(key) ?? { look, d: [], end: -Infinity }
    paths.set(key, path)
    const from = Math.max(0, half(startOf(view, bar) - left))
    const to = Math.min(width, Math.max(from + 1, half(endOf(view, bar) - left)))
    if (to <= path.end) continue
    const begin = Math.max(from, path.end)
    path.d.push(`M${begin} ${yOf(view, bar) - top + 7}h${to - begin}v${barHeight(view)}h${begin - to}z`)
    path.end = to
  }
  for (const { look, d } of paths.values()) shape('path', { d: d.join(''), class: `block ${look}` }, layer)
}

function drawBar({ view, left, top, width }: Window, bar: Bar, layer: Element): void {
  const isCurrent = bar === state.current
  const [x, end] = [Math.max(startOf(view, bar) - left, -40), Math.min(endOf(view, bar) - left, width + 40)]
  const [y, w, h] = [yOf(view, bar) - top + 7, Math.max(2, end - x), barHeight(view)]
  const looks = ['op', bar.kind, bar.placement, bar.return === null && 'pending', isCurrent && 'current']
  const option = {
    id: `op-${bar.index}`,
    'data-op': bar.index,
    role: 'option',
    'aria-selected': isCurrent,
    'aria-setsize': view.bars.length,
    'aria-posinset': bar.index + 1,
    'aria-label': `${bar.label}; ${factsOf(view, bar).join('; ')}`,
    class: looks.filter((look) => look !== false).join(' '),
  }
  const group = shape('g', option, layer)
  if (isCurrent)
    shape('rect', { x: x - 4, y: y - 4, width: w + 8, height: h + 8, rx: 8, class: 'ring' }, group)
  if (bar.return === null) {
    const d = `M${end} ${y}H${x + 4}q-4 0 -4 4v${h - 8}q0 4 4 4H${end}`
    shape('path', { d, class: 'body' }, group)
  } else shape('rect', { x, y, width: w, height: h, rx: Math.min(5, w / 2), class: 'body' }, group)
  if (w > 12) shape('path', { d: edgeOf(bar.kind, x, y, h), class: 'edge' }, group)
}

/** The left edge tells kinds apart without colour: one line reads, two write, a wedge is conditional. */
function edgeOf(kind: Bar['kind'], x: number, y: number, h: number): string {
  if (kind === 'read') return `M${x + 2} ${y + 3}v${h - 6}`
  if (kind === 'write') return `M${x + 2} ${y + 2}v${h - 4}m4 0v${4 - h}`
  return `M${x + 2} ${y + 3}l4 ${h / 2 - 3}l-4 ${h / 2 - 3}`
}

/**
 * Labels lie over the thread, so that no line strikes one out. A label may run past the end of its bar where
 * nothing follows in the row.
 */
export function drawLabels(window: Window, bars: readonly Bar[], layer: Element): void {
  const { view, left, top, width } = window
  for (const bar of bars) {
    const [from, end] = [Math.max(startOf(view, bar) - left, window.gutter), endOf(view, bar) - left]
    const next = bar.next === null ? width : startOf(view, bar.next) - left - 4
    const y = yOf(view, bar) - top + 7 + barHeight(view) / 2
    const look = bar.placement === 'placed' || bar.placement === 'involved' ? bar.kind : bar.placement
    const isPast = end - from < bar.labelWidth + 14
    const group = shape('g', { 'aria-hidden': true, class: `label ${look}${isPast ? ' past' : ''}` }, layer)
    let x = from + 10
    if (bar.placement === 'stuck' && next - from > 22) {
      shape('circle', { cx: from + 14, cy: y, r: 7.5, class: 'cross' }, group)
      shape('path', { d: `M${from + 11} ${y - 3}l6 6m0 -6l-6 6`, class: 'cross-line' }, group)
      x += 17
    }
    if (end < x + 12) continue
    const text = fitting(bar.label, bar.labelWidth, Math.min(next, width) - x - 4)
    if (text !== '') shape('text', { x, y: y + (bar.place >= 0 ? 2 : 4.2) }, group, text)
  }
}
