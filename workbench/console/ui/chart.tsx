import { useEffect, useRef } from 'preact/hooks'
import uPlot from 'uplot'
import 'uplot/dist/uPlot.min.css'
import { formatTimeOfDay } from './words.ts'

interface ChartLine {
  readonly label: string
  /** The name of a CSS custom property that holds the colour. */
  readonly colour: string
  readonly dashed?: boolean
  readonly values: readonly (number | null)[]
}

interface ChartProps {
  readonly title: string
  readonly unit: string
  /** The times in seconds since 1970. */
  readonly times: readonly number[]
  readonly lines: readonly ChartLine[]
}

const HEIGHT_PX = 190
/** The width while the container has none yet. */
const FALLBACK_WIDTH_PX = 400
const TIME_LABEL_SPACING_PX_MIN = 70
const VALUE_AXIS_WIDTH_PX = 56
/** The value axis ends at this multiple of the highest value. */
const HEADROOM_FACTOR = 1.1
/** The possible intervals between labels on the time axis, in seconds. */
const TIME_LABEL_STEPS = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600]

/**
 * A line chart over time. Its `aria-label` gives the newest values to screen readers. The plot is created
 * once, so a later render may change only the times and the values.
 */
export function TimeSeriesChart({ title, unit, times, lines }: ChartProps) {
  const container = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot | null>(null)
  useEffect(() => {
    const element = container.current
    if (element === null) return
    const newPlot = new uPlot(
      plotOptions(element, unit, lines),
      [[]] as unknown as uPlot.AlignedData,
      element,
    )
    plot.current = newPlot
    const observer = new ResizeObserver(() =>
      newPlot.setSize({ width: element.clientWidth, height: HEIGHT_PX }),
    )
    observer.observe(element)
    return () => {
      observer.disconnect()
      newPlot.destroy()
      plot.current = null
    }
  }, [])
  useEffect(() => {
    const { current } = plot
    current?.setData([[...times], ...lines.map(({ values }) => [...values])] as uPlot.AlignedData)
    // The legend shows the newest values, unless the cursor points at another moment.
    if (current?.cursor.idx == null) current?.setLegend({ idx: times.length - 1 })
  }, [times, lines])
  return (
    <section class="live-chart">
      <h3>
        {title} <span class="unit">{unit}</span>
      </h3>
      <div
        ref={container}
        role="img"
        aria-label={`${title}: ${lines.map((line) => describeNewestValue(line, unit)).join(', ')}`}
      />
    </section>
  )
}

const timeText = (seconds: number) => formatTimeOfDay(seconds * 1000)

function plotOptions(element: HTMLElement, unit: string, lines: readonly ChartLine[]): uPlot.Options {
  const style = getComputedStyle(element)
  // uPlot calls these functions at each redraw, so the chart follows a change between light and dark.
  const colour = (name: string) => () => style.getPropertyValue(name).trim()
  const axis = {
    stroke: colour('--soft'),
    grid: { stroke: colour('--line'), width: 1 },
    ticks: { show: false },
  }
  return {
    width: element.clientWidth || FALLBACK_WIDTH_PX,
    height: HEIGHT_PX,
    cursor: { drag: { x: false, y: false } },
    // Series 0 is the time, so the lines begin at 1.
    legend: {
      markers: {
        stroke: (_, series) => `var(${lines[series - 1]?.colour})`,
        dash: (_, series) => (lines[series - 1]?.dashed === true ? 'dashed' : 'solid'),
      },
    },
    scales: { y: { range: (_, __, max) => [0, Math.max(1, (max ?? 0) * HEADROOM_FACTOR)] } },
    axes: [
      {
        ...axis,
        incrs: TIME_LABEL_STEPS,
        space: TIME_LABEL_SPACING_PX_MIN,
        values: (_, splits) => splits.map(timeText),
      },
      { ...axis, size: VALUE_AXIS_WIDTH_PX },
    ],
    series: [
      { label: 'at', value: (_, at) => (at === null ? '–' : timeText(at)) },
      ...lines.map(({ label, colour: name, dashed }) => ({
        label,
        stroke: colour(name),
        width: 2,
        points: { show: false },
        ...(dashed === true ? { dash: [6, 4] } : {}),
        value: (_: uPlot, value: number | null) => (value === null ? '–' : `${formatValue(value)} ${unit}`),
      })),
    ],
  }
}

function describeNewestValue({ label, values }: ChartLine, unit: string): string {
  const value = values.at(-1)
  return `${label} ${value === null || value === undefined ? 'unknown' : `${formatValue(value)} ${unit}`}`
}

const formatValue = (value: number) =>
  value >= 100 ? Math.round(value).toLocaleString('en') : value.toFixed(1)
