/** Places on the chart, in pixels from its beginning. */
import { chart, data, state } from './state.ts'
import type { Bar, View } from './view.ts'

export const AXIS = 30
export const ZOOM_MAX = 240
const PADDING = 26
const PRINTED_WIDTH = 1180

/** The part of the chart that is in the window. */
export interface Window {
  readonly view: View
  readonly width: number
  readonly height: number
  readonly left: number
  readonly top: number
  readonly gutter: number
  /** The place of a step in the window. */
  x(step: number): number
}

let measured = 0

/** Asking the browser for a width in the middle of a drawing would make it lay the page out each time. */
export function measure(): void {
  measured = chart.clientWidth
}

export const chartWidth = () => (state.printing ? PRINTED_WIDTH : measured)

/** Room for the names of processes. */
export function gutter({ lanes }: View): number {
  const longest = Math.max(64, ...lanes.map(({ name }) => 26 + name.length * 7.4))
  return Math.min(longest, chartWidth() < 560 ? 84 : 150)
}

/** How far a step is along the time line, in steps or by the clock. */
function along({ times, places }: View, step: number): number {
  if (state.scale === 'order') return step
  const last = times.length - 1
  if (step >= last) return (places[last] ?? 0) + (step - last)
  const whole = Math.floor(step)
  const [from = 0, to = from] = [places[whole], places[whole + 1]]
  return from + (to - from) * (step - whole)
}

export const xOf = (view: View, step: number) => gutter(view) + PADDING + along(view, step) * state.zoom
export const startOf = (view: View, bar: Bar) => xOf(view, bar.call)
export const endOf = (view: View, bar: Bar) => xOf(view, bar.return ?? view.times.length)
export const yOf = (view: View, bar: Bar) => AXIS + bar.rowsAbove * view.rowHeight
export const barHeight = ({ rowHeight }: View) => rowHeight - 23
export const pointYOf = (view: View, bar: Bar) =>
  yOf(view, bar) + (view.rowHeight < 50 ? 10 : 7) + barHeight(view)
export const contentWidth = (view: View) => xOf(view, view.times.length) + PADDING
export const contentHeight = ({ rows, rowHeight }: View) => AXIS + rows * rowHeight + 8

/** The zoom at which all of it fits into the window. */
export function fitZoom(view: View): number {
  const room = chartWidth() - gutter(view) - 2 * PADDING - 2
  return Math.max(0.002, room / Math.max(1, along(view, view.times.length)))
}

/** Wide enough for four labels of five, where that is not absurd; and never narrower than the window. */
export function goodZoom(view: View): number {
  const needs = view.bars
    .map((bar) => {
      const end = bar.next?.call ?? view.times.length + 2
      const room = Math.max(0.2, along(view, end) - along(view, bar.call))
      return (bar.labelWidth + (bar.placement === 'stuck' ? 40 : 20)) / room
    })
    .sort((a, b) => a - b)
  const need = needs[Math.floor(needs.length * 0.8)] ?? 40
  const least = state.scale === 'order' ? 26 : 14
  return Math.min(ZOOM_MAX, Math.max(fitZoom(view), Math.min(Math.max(need, least), 72)))
}

/** The first number below `length` whose value, in a rising row of values, is at least what is wanted. */
export function firstAtLeast(length: number, value: (i: number) => number, wanted: number): number {
  let [low, high] = [0, length]
  while (low < high) {
    const middle = (low + high) >> 1
    if (value(middle) < wanted) low = middle + 1
    else high = middle
  }
  return low
}

export const timeAt = ({ times }: View, step: number) => times[step] ?? 0

const UNITS = [
  ['s', 1],
  ['ms', 1e-3],
  ['µs', 1e-6],
  ['ns', 1e-9],
] as const

const secondsOf = (span: number) => span * (UNITS.find(([name]) => name === data.unit)?.[1] ?? 1)

/**
 * A time since the start of the history.
 *
 * @param precision - the least difference that must show.
 * @param largest - the time that decides the unit. Default: this one.
 */
export function timeText(time: number, precision?: number, largest = time): string {
  if (data.unit === 'event') return `#${time}`
  const size = Math.abs(secondsOf(largest - data.start))
  const [name, worth] = UNITS.find(([, one]) => size >= one) ?? UNITS[size === 0 ? 1 : 3]
  const value = secondsOf(time - data.start) / worth
  const decimals =
    precision === undefined
      ? 2 - Math.floor(Math.log10(Math.abs(value) + 1e-12))
      : Math.ceil(-Math.log10(secondsOf(precision) / worth) - 1e-9)
  return `${Number(value.toFixed(Math.min(9, Math.max(0, decimals))))} ${name}`
}
