import { useEffect, useRef, useState } from 'preact/hooks'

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

const HEIGHT = 190
/** The edges of the plotted area, in pixels. `right` counts from the right edge of the chart. */
const AREA = { left: 56, right: 28, top: 10, bottom: HEIGHT - 26 }
/** The possible intervals between labels on the time axis, in seconds. */
const SECONDS = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600]
const TIME_LABEL_WIDTH = 70

/**
 * A line chart over time. Its title gives the newest values to screen readers. The legend shows the newest
 * values, unless the pointer is at another moment. A click on the legend hides a line, or shows it again.
 */
export function TimeSeriesChart({ title, unit, times, lines }: ChartProps) {
  const container = useRef<HTMLElement>(null)
  const [width, setWidth] = useState(400)
  const [pointerX, setPointerX] = useState<number | null>(null)
  const [hidden, setHidden] = useState<readonly string[]>([])
  useEffect(() => {
    const observer = new ResizeObserver(([entry]) => setWidth(entry?.contentRect.width || 400))
    if (container.current !== null) observer.observe(container.current)
    return () => observer.disconnect()
  }, [])

  const shown = lines.filter(({ label }) => !hidden.includes(label))
  const [first, last, right] = [times[0] ?? 0, times.at(-1) ?? -1, width - AREA.right]
  const pixelsPerSecond = (right - AREA.left) / Math.max(1, last - first)
  const top = Math.max(1, ...shown.flatMap(({ values }) => values.map((value) => (value ?? 0) * 1.1)))
  const x = (time: number) => AREA.left + (time - first) * pixelsPerSecond
  const y = (value: number) => AREA.bottom - (value / top) * (AREA.bottom - AREA.top)
  const xs = times.map(x)
  const at = pointerX === null ? times.length - 1 : nearestIndex(xs, pointerX)
  const timeStep = SECONDS.find((seconds) => seconds * pixelsPerSecond >= TIME_LABEL_WIDTH) ?? 3600
  const newest = lines.map(({ label, values }) => `${label} ${valueText(values.at(-1), unit) ?? 'unknown'}`)

  return (
    <section class="live-chart" ref={container}>
      <h3>
        {title} <span class="unit">{unit}</span>
      </h3>
      <svg
        height={HEIGHT}
        role="img"
        aria-label={`${title}: ${newest.join(', ')}`}
        onPointerMove={(event) =>
          setPointerX(event.clientX - event.currentTarget.getBoundingClientRect().left)
        }
        onPointerLeave={() => setPointerX(null)}
      >
        {multiples({ step: roundStep(top / 5), from: 0, to: top }).map((value) => (
          <g key={value}>
            <path class="grid" d={`M${AREA.left} ${y(value)}H${right}`} />
            <text x={AREA.left - 6} y={y(value) + 4} text-anchor="end">
              {value.toLocaleString('en')}
            </text>
          </g>
        ))}
        {multiples({ step: timeStep, from: first, to: last }).map((time) => (
          <g key={time}>
            <path class="grid" d={`M${x(time)} ${AREA.top}V${AREA.bottom}`} />
            <text x={x(time)} y={AREA.bottom + 17} text-anchor="middle">
              {timeText(time)}
            </text>
          </g>
        ))}
        {pointerX !== null && at >= 0 && <path class="pointer" d={`M${xs[at]} ${AREA.top}V${AREA.bottom}`} />}
        {shown.map(({ label, colour, dashed, values }) => (
          <path
            key={label}
            class="line"
            style={{ stroke: `var(${colour})`, strokeDasharray: dashed === true ? '6 4' : 'none' }}
            d={linePath(values.map((value, i) => (value === null ? null : `${xs[i]} ${y(value)}`)))}
          />
        ))}
      </svg>
      <p class="chart-legend">
        <span>at {times[at] === undefined ? '–' : timeText(times[at])}</span>
        {lines.map(({ label, colour, dashed, values }) => (
          <button
            key={label}
            type="button"
            aria-pressed={!hidden.includes(label)}
            onClick={() =>
              setHidden(
                hidden.includes(label) ? hidden.filter((other) => other !== label) : [...hidden, label],
              )
            }
          >
            <i style={{ borderTop: `2px ${dashed === true ? 'dashed' : 'solid'} var(${colour})` }} />
            {label}: {valueText(values[at], unit) ?? '–'}
          </button>
        ))}
      </p>
    </section>
  )
}

/** Joins the points to an SVG path. A missing point leaves a gap. */
const linePath = (points: readonly (string | null)[]) =>
  points
    .map((point, i) => (point === null ? '' : `${(points[i - 1] ?? null) === null ? 'M' : 'L'}${point}`))
    .join('')

function nearestIndex(positions: readonly number[], target: number): number {
  const distances = positions.map((position) => Math.abs(position - target))
  return distances.indexOf(Math.min(...distances))
}

/** Returns the smallest step of 1, 2 or 5 times a power of ten that is at least `least`. */
function roundStep(least: number): number {
  const power = 10 ** Math.floor(Math.log10(least))
  return power * ([1, 2, 5].find((factor) => factor * power >= least) ?? 10)
}

function multiples({ step, from, to }: Readonly<Record<'step' | 'from' | 'to', number>>): number[] {
  const first = Math.ceil(from / step)
  return Array.from({ length: Math.floor(to / step) - first + 1 }, (_, i) => (first + i) * step)
}

const timeText = (seconds: number) => new Date(seconds * 1000).toLocaleTimeString('en-GB')

function valueText(value: number | null | undefined, unit: string): string | null {
  if (value === null || value === undefined) return null
  return `${value >= 100 ? Math.round(value).toLocaleString('en') : value.toFixed(1)} ${unit}`
}
