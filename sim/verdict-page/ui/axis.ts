/** Lines down the chart at times worth naming; where empty time is cut, a band. */
import { shape } from './elements.ts'
import { AXIS, firstAtLeast, timeAt, timeText, type Window } from './scale.ts'
import { data, state } from './state.ts'

const TICKS_MAX = 300
const CUTS_MAX = 60

/** A time that is written above the chart, once everything else is drawn. */
export interface Tick {
  readonly x: number
  readonly text: string
}

export function drawTicks(window: Window, layer: Element): readonly Tick[] {
  const { view, width, height, gutter, x } = window
  const stepAt = (wanted: number) => firstAtLeast(view.times.length, x, wanted)
  const [first, last] = [stepAt(gutter - 60), stepAt(width + 60)]
  const wanted: Tick[] = []
  if (state.scale === 'clock') {
    drawCuts(window, { first, last }, layer)
    wanted.push(...clockTicks(window, first, last))
  } else
    for (let step = first; step < last; step = Math.max(step + 1, stepAt(x(step) + 78)))
      wanted.push({ x: x(step), text: timeText(timeAt(view, step)) })
  const ticks: Tick[] = []
  for (const tick of wanted) {
    const before = ticks.at(-1)
    const room = 12 + (tick.text.length + (before?.text.length ?? 0)) * 3.4
    if (tick.x < gutter + 4 || tick.x > width - 10 || tick.x - (before?.x ?? -Infinity) < room) continue
    ticks.push(tick)
    shape('line', { x1: tick.x, x2: tick.x, y1: AXIS, y2: height, class: 'tick' }, layer)
  }
  return ticks
}

interface Steps {
  readonly first: number
  readonly last: number
}

function drawCuts({ view, height, x }: Window, { first, last }: Steps, layer: Element): void {
  const cuts = view.cuts.filter((step) => step >= first - 1 && step <= last)
  for (const step of cuts.slice(0, CUTS_MAX)) {
    const [from, to] = [x(step), x(step + 1)]
    if (to - from < 24) continue
    const band = { x: from + 4, y: AXIS, width: Math.max(0, to - from - 8), height, class: 'cut' }
    shape('rect', band, layer)
    for (const dx of [-6, 0])
      shape('path', { d: `M${(from + to) / 2 + dx} ${AXIS + 19}l5 -5l-3 -3l5 -5`, class: 'cut-mark' }, layer)
  }
}

/** Round times, and after each cut the time at which it ends: a reader needs it, however unround it is. */
function clockTicks({ view, width, x }: Window, first: number, last: number): readonly Tick[] {
  const at = (step: number) => timeAt(view, step)
  const end = Math.min(last, view.times.length - 1)
  const cut = new Set(view.cuts)
  let kept = 0
  for (let i = Math.max(1, first); i <= end; i++) if (!cut.has(i - 1)) kept += at(i) - at(i - 1)
  const apart = roundAbove(Math.max(kept, 1e-9) / Math.max(1, width / 105))
  const to = at(end)
  const nextRound = (time: number) => data.start + Math.ceil((time - data.start) / apart) * apart
  const round: Tick[] = []
  let time = nextRound(at(Math.max(0, first - 1)))
  for (let i = 0; time <= to && i < TICKS_MAX; i++) {
    const after = firstAtLeast(view.times.length, at, time)
    if (after > 0 && at(after) !== time && cut.has(after - 1)) {
      const edge = nextRound(at(after))
      time = edge > time ? edge : time + apart
      continue
    }
    const before = Math.max(0, after - 1)
    const gap = at(after) - at(before)
    const step = gap > 0 ? before + (time - at(before)) / gap : after
    round.push({ x: x(step), text: timeText(time, apart, to) })
    time += apart
  }
  const ends = view.cuts
    .filter((step) => step >= first - 1 && step < last)
    .slice(0, CUTS_MAX)
    .map((step): Tick => ({ x: x(step + 1), text: timeText(at(step + 1), apart / 10, to) }))
  const clear = round.filter((tick) => ends.every((other) => Math.abs(tick.x - other.x) > 55))
  return [...ends, ...clear].sort((a, b) => a.x - b.x)
}

/** The next 1, 2 or 5 of a power of ten; whole numbers where times only count events. */
function roundAbove(rough: number): number {
  if (data.unit === 'event') return Math.max(1, Math.round(rough))
  const ten = 10 ** Math.floor(Math.log10(rough))
  return ([1, 2, 5].find((n) => n * ten >= rough) ?? 10) * ten
}
