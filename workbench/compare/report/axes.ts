/** Draws the axes and the grid of a line chart. */
import type { AxisScale } from './scale.ts'
import { DIM_TEXT_COLOUR, GRID_COLOUR, SVG_CHARACTER_WIDTH_PX, svgLine, svgText } from './svg.ts'

// All lengths in this file are in pixels.
export const PLOT = { left: 54, top: 8, bottom: 228, marginRight: 16 }
export const PLOT_HEIGHT = PLOT.bottom + 44
/** A text looks vertically centred on a point if its baseline is this many pixels lower. */
export const CENTRED_BASELINE = 4
const AXIS = { labelGap: 5, labelsBelow: 16, titleBelow: 33 }

export function renderAxes(options: {
  readonly x: AxisScale
  readonly y: AxisScale
  readonly width: number
  readonly title: string
  xText(value: number): string
  yText(value: number): string
}): string[] {
  const { x, y, title, xText, yText } = options
  const right = options.width - PLOT.marginRight
  const horizontalLine = (yPx: number, colour: string) =>
    svgLine(
      [
        [PLOT.left, yPx],
        [right, yPx],
      ],
      colour,
    )
  const centred = { 'text-anchor': 'middle' }
  // A label is left out if it would overlap the previous one.
  let lastLabelRight = 0
  const labels = x.ticks.flatMap((tick) => {
    const halfWidth = (xText(tick).length * SVG_CHARACTER_WIDTH_PX) / 2
    if (x.at(tick) - halfWidth < lastLabelRight) return []
    lastLabelRight = x.at(tick) + halfWidth
    return [svgText([x.at(tick), PLOT.bottom + AXIS.labelsBelow], xText(tick), centred)]
  })
  return [
    ...y.ticks.flatMap((tick) => [
      horizontalLine(y.at(tick), GRID_COLOUR),
      svgText([PLOT.left - AXIS.labelGap, y.at(tick) + CENTRED_BASELINE], tickText(yText, tick), {
        'text-anchor': 'end',
      }),
    ]),
    horizontalLine(PLOT.bottom, DIM_TEXT_COLOUR),
    ...labels,
    svgText([(PLOT.left + right) / 2, PLOT.bottom + AXIS.titleBelow], title, centred),
  ]
}

/** Formats the value of a tick without trailing zeros after the decimal point. */
export const tickText = (format: (value: number) => string, tick: number): string =>
  tick === 0 ? '0' : format(tick).replace(/\.0+(?!\d)|(?<=\.[1-9])0+(?!\d)/, '')
