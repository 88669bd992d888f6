import { useLayoutEffect, useMemo } from 'preact/hooks'
import { racePicture } from '../../drawing/race-picture.ts'
import { RACE_PROTOCOLS } from '../../race/conditions.ts'
import type { LaneLatencies, LaneStatistics, LaneView, RaceLane } from '../../race/record.ts'
import { Figure } from '../figure/figure.tsx'
import { useShownTime } from '../run/page-store.ts'
import { drawLatencyChart } from './latency-chart.ts'
import { useCanvasSurface } from './use-canvas-surface.ts'

interface Moment {
  readonly lane: RaceLane
  readonly view: LaneView
  readonly nowMs: number
}

interface LaneCardProps extends Moment {
  /** The statistics of all protocols in the race. */
  readonly allStatistics: readonly LaneStatistics[]
  /** Whether the current stop of the race points out this protocol. */
  readonly isHighlighted: boolean
}

type Columns = readonly (readonly [keyof LaneLatencies, string])[]
const ONE_SITE_COLUMNS: Columns = [
  ['median', 'median'],
  ['p99', 'p99'],
]
const TWO_SITE_COLUMNS: Columns = [
  ['medianAtA', 'at A'],
  ['medianAtB', 'at B'],
  ['p99', 'p99'],
]
/** Two latencies count as a tie if they differ by at most this factor, or by at most `TIE_MS`. */
const TIE_FACTOR = 1.15
const TIE_MS = 7

/** Displays one protocol: its replicas and clients, a chart of all answers so far, and the statistics. */
export function LaneCard(props: LaneCardProps) {
  const { lane, nowMs, view, isHighlighted } = props
  const { title } = RACE_PROTOCOLS[lane.protocol]
  const chartCanvas = useCanvasSurface()
  // The chart remembers how far it is drawn. A new surface, a new lane or a step back in time resets it.
  const chart = useMemo((): { drawnMs: number | null } => ({ drawnMs: null }), [chartCanvas.surface, lane])
  useLayoutEffect(() => {
    const drawnMs = chart.drawnMs !== null && chart.drawnMs <= nowMs ? chart.drawnMs : null
    if (chartCanvas.surface !== null) drawLatencyChart(chartCanvas.surface, lane, { drawnMs, nowMs })
    chart.drawnMs = nowMs
  }, [chartCanvas.surface, lane, nowMs, chart])
  return (
    <section class={`lane ${isHighlighted ? 'lane-highlighted' : ''}`} aria-label={title}>
      <h3>{title}</h3>
      <LaneFigure lane={lane} view={view} />
      <div class="lane-answers">
        <canvas ref={chartCanvas.canvasRef} role="img" aria-label="the time that each answer took" />
      </div>
      <StatisticsTable {...props} />
    </section>
  )
}

/** The machines and the messages between them. Only this part is redrawn in every frame. */
function LaneFigure({ lane, view }: Omit<Moment, 'nowMs'>) {
  const nowMs = useShownTime()
  const { protocol, conditions } = lane
  const picture = racePicture({ ...view, ...lane.trafficAt(nowMs), protocol, conditions, nowMs })
  return (
    <Figure
      key={JSON.stringify(conditions)}
      picture={picture}
      label="the replicas and the clients"
      isNarrow
    />
  )
}

/** Shows one protocol's statistics. A latency is marked if it is best or ties, unless all protocols tie. */
function StatisticsTable({ lane, view: { figures: statistics }, allStatistics }: LaneCardProps) {
  const columns = lane.conditions.distanceMs > 0 ? TWO_SITE_COLUMNS : ONE_SITE_COLUMNS
  const cell = (kind: 'read' | 'write', column: keyof LaneLatencies) => {
    const ms = statistics[kind][column]
    const everyLaneMs = allStatistics.map((each) => each[kind][column] ?? Infinity)
    const bestMs = Math.min(...everyLaneMs)
    const tieLimitMs = Math.max(bestMs * TIE_FACTOR, bestMs + TIE_MS)
    const hasLoser = Math.max(...everyLaneMs) > tieLimitMs
    const wins = ms !== null && ms <= tieLimitMs && hasLoser
    return <td key={column}>{wins ? <mark>{Math.round(ms)}</mark> : (ms?.toFixed(0) ?? '–')}</td>
  }
  return (
    <table>
      <tbody>
        <tr>
          <th>ms</th>
          {columns.map(([column, text]) => (
            <th key={column} scope="col">
              {text}
            </th>
          ))}
        </tr>
        {(['read', 'write'] as const).map((kind) => (
          <tr key={kind}>
            <th scope="row" class={`word is-${kind}`}>
              {kind === 'read' ? '●' : '■'} {kind}
            </th>
            {columns.map(([column]) => cell(kind, column))}
          </tr>
        ))}
        <tr>
          <th scope="row" colSpan={columns.length}>
            messages / answer
          </th>
          <td>{statistics.messagesPerAnswer?.toFixed(1) ?? '–'}</td>
        </tr>
        <tr>
          <th scope="row" colSpan={columns.length}>
            waiting requests
          </th>
          <td>{statistics.waiting}</td>
        </tr>
      </tbody>
    </table>
  )
}
