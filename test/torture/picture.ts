/**
 * Draws a run of the torture over time: the latencies of writes and reads, the faults, and one node's memory.
 */
import { type AxisScale, valueAxisScale } from '../../workbench/compare/report/scale.ts'
import {
  GRID_COLOUR,
  SERIES_STYLES,
  type SvgPoint,
  svgDocument,
  svgLine,
  svgRect,
  svgText,
  TEXT_COLOUR,
  WARNING_COLOUR,
} from '../../workbench/compare/report/svg.ts'
import { medianAndRange } from '../../workbench/compare/statistics.ts'
import type { HistoryEvent } from '../../workbench/sim/checker/operations.ts'
import type { InjectedFault } from './fault-impact.ts'
import { isRead } from './fault-impact.ts'
import type { UsageSample } from './growth.ts'
import { MACHINE_FAULTS } from './machine-faults.ts'

const [WIDTH, LEFT, RIGHT] = [900, 150, 885]
const PANEL_HEIGHT = 120
const GAP = 36
const LANE_HEIGHT = 14
/** Number of the intervals for which latencies are drawn. */
const INTERVALS = 540
const MINUTE_US = 60e6

export interface LongRunRecord {
  readonly events: readonly HistoryEvent[]
  readonly faults: readonly InjectedFault[]
  readonly usage: readonly UsageSample[]
  readonly fromUs: number
  readonly toUs: number
}

interface Series {
  readonly name: string
  readonly points: readonly (readonly [atUs: number, value: number])[]
}

export function drawLongRun(record: LongRunRecord): string {
  const { fromUs, toUs, usage } = record
  const x = (atUs: number) => LEFT + ((RIGHT - LEFT) * (atUs - fromUs)) / (toUs - fromUs)
  const kinds = Object.keys(MACHINE_FAULTS)
  const lanesTop = 3 * GAP + 2 * PANEL_HEIGHT
  const memoryTop = lanesTop + kinds.length * LANE_HEIGHT + GAP
  const bottom = memoryTop + PANEL_HEIGHT
  const memory = (['server', 'coordinator'] as const).map((name) => ({
    name,
    points: usage.map((sample) => [sample.atUs, sample[`${name} memory, MiB`]] as const),
  }))
  const minutes = valueAxisScale([(toUs - fromUs) / MINUTE_US], [0, 1])
    .ticks.map((minute) => ({ minute, at: x(fromUs + minute * MINUTE_US) }))
    .filter(({ at }) => at <= RIGHT)
  return svgDocument(
    'Latency over the time of the torture, with its faults',
    [WIDTH, bottom + 28],
    [
      ...panel('Writes, ms', GAP, latencies(record, false), x),
      ...panel('Reads, ms', 2 * GAP + PANEL_HEIGHT, latencies(record, true), x),
      heading('Faults', lanesTop),
      ...kinds.flatMap((kind, index) => {
        const top = lanesTop + index * LANE_HEIGHT
        const marks = record.faults
          .filter((fault) => fault.kind === kind)
          .map(({ fromUs, toUs }) =>
            svgRect([x(fromUs), top + 2], [Math.max(x(toUs), x(fromUs) + 1), top + LANE_HEIGHT - 2], {
              fill: WARNING_COLOUR,
            }),
          )
        return [...gridLine(kind.replace('-', ' '), top + LANE_HEIGHT / 2), ...marks]
      }),
      ...panel('Memory of the node that is not restarted, MiB', memoryTop, memory, x),
      ...minutes.map(({ minute, at }) =>
        svgText([at, bottom + 18], `${minute} min`, { 'text-anchor': 'middle' }),
      ),
    ],
  )
}

const heading = (words: string, top: number) =>
  svgText([LEFT, top - 10], words, { fill: TEXT_COLOUR, 'font-weight': 'bold' })

const gridLine = (label: string, y: number) => [
  svgLine(
    [
      [LEFT, y],
      [RIGHT, y],
    ],
    GRID_COLOUR,
  ),
  svgText([LEFT - 8, y + 4], label, { 'text-anchor': 'end' }),
]

function panel(title: string, top: number, series: readonly Series[], x: AxisScale['at']): string[] {
  const values = series.flatMap(({ points }) => points.map(([, value]) => value))
  const scale = valueAxisScale(values, [top + PANEL_HEIGHT, top])
  return [
    heading(title, top),
    ...scale.ticks.flatMap((tick) => gridLine(tick.toLocaleString('en'), scale.at(tick))),
    ...series.flatMap(({ name, points }, index) => {
      const colour = SERIES_STYLES[index]?.colour ?? TEXT_COLOUR
      const positions = points.map(([atUs, value]): SvgPoint => [x(atUs), scale.at(value)])
      return [
        svgLine(positions, colour),
        svgText([RIGHT - 160 + 80 * index, top - 10], name, { fill: colour }),
      ]
    }),
  ]
}

/**
 * Returns the median and the longest time of the operations that began in each interval, answered or not.
 * It leaves out the readers that are pinned to one server, and reads that a client's cache may have answered.
 */
function latencies({ events, fromUs, toUs }: LongRunRecord, wantsReads: boolean): Series[] {
  const stepUs = (toUs - fromUs) / INTERVALS
  const intervals = Array.from({ length: INTERVALS }, (): number[] => [])
  const open = new Map<number, number>()
  for (const event of events) {
    if (event.type === 'invoke') {
      if (isRead(event) === wantsReads && !(wantsReads && /^(pinned|caching)/.test(event.process)))
        open.set(event.op, event.time)
      continue
    }
    const beganUs = open.get(event.op)
    open.delete(event.op)
    if (beganUs !== undefined)
      intervals[Math.floor((beganUs - fromUs) / stepUs)]?.push((event.time - beganUs) / 1000)
  }
  const spreads = intervals.map(medianAndRange)
  const pointsOf = (field: 'median' | 'max') =>
    spreads.flatMap((spread, i) => (spread === null ? [] : [[fromUs + i * stepUs, spread[field]] as const]))
  return [
    { name: 'median', points: pointsOf('median') },
    { name: 'slowest', points: pointsOf('max') },
  ]
}
