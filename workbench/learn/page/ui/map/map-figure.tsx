/**
 * Draws the chart that the page calls the *map* (map/choice.ts). The colour of a cell compares CRAQ and Raft by
 * the mean of all requests, and each dot is a published workload.
 */
import { useEffect, useState } from 'preact/hooks'
import { PUBLISHED_WORKLOAD_NAMES } from '../../../../compare/description/published-workloads.ts'
import {
  describeMapAssumptions,
  estimateMapCells,
  estimateMapDot,
  MAP_AXIS_TITLES,
  MAP_BANDS,
  MAP_TICKS,
  MAP_WINNERS,
  type MapCell,
  type MapDot,
  type MapGrid,
  type MapPosition,
  type MapSubject,
  type MapWinner,
  mergeMapCells,
} from '../../../../compare/report/map-estimates.ts'
import { yieldToBrowser } from '../parts/animation.ts'

interface MapContent {
  readonly grid: MapGrid
  readonly cells: readonly MapCell[]
  /** One dot for each of `PUBLISHED_WORKLOAD_NAMES`. */
  readonly dots: readonly MapDot[]
}

/** The size of the SVG, and the area between its axes, in the units of its `viewBox`. */
const SIZE = { width: 360, height: 270 }
const PLOT = { left: 42, top: 8, width: 297, height: 224 }
/** The distances from an axis to the labels of its ticks, and to its title. */
const TICK_LABEL_OFFSET = 16
const TITLE_OFFSET = { below: 31, left: 35 }
/** The radii of the invisible circle in which a click chooses a dot, and of the chosen dot's ring. */
const RADIUS = { clickArea: 6, ring: 9 }
/** The coarse grid is computed and shown first, because the fine one takes seconds on a slow machine. */
const GRIDS: readonly MapGrid[] = [
  { columns: 11, rows: 7 },
  { columns: 44, rows: 28 },
]
/** The SVG paths of the dots: a circle, a diamond and a triangle, as in docs/comparing/COMPARISON.md. */
const DOT_PATHS: Readonly<Record<MapWinner, string>> = {
  craq: 'M-3.2 0a3.2 3.2 0 1 0 6.4 0a3.2 3.2 0 1 0 -6.4 0',
  tie: 'M0 -4L4 0L0 4L-4 0Z',
  rival: 'M0 -4.6L4.2 3H-4.2Z',
}

interface MapFigureProps {
  /** The regions, and the kind of Raft that CRAQ is compared with. */
  readonly subject: MapSubject
  /** The dot of the chosen workload, which is drawn with a ring around it. */
  readonly chosen: MapDot
  /** Receives the name of the published workload whose dot was clicked. */
  readonly onChoose: (workload: string) => void
}

export function MapFigure({ subject, chosen, onChoose }: MapFigureProps) {
  const { content, isCurrent } = useMapContent(subject)
  const dots = content?.dots ?? []
  return (
    <>
      <div class="figure" aria-busy={!isCurrent} style={{ '--width': SIZE.width, '--height': SIZE.height }}>
        <svg
          class="drawing"
          viewBox={`0 0 ${SIZE.width} ${SIZE.height}`}
          role="img"
          aria-label="Which protocol is faster, by the share of reads and the share of reads that meet a write"
        >
          {content !== null && <Cells {...content} />}
          <Axes />
          {PUBLISHED_WORKLOAD_NAMES.map((workload, i) => {
            const dot = dots[i]
            return (
              dot && (
                // biome-ignore lint/a11y/noStaticElementInteractions: keyboard users have a drop-down list
                <g
                  key={workload}
                  class="workload"
                  transform={translationTo(dot)}
                  onClick={() => onChoose(workload)}
                >
                  <title>{workload}</title>
                  <circle class="reach" r={RADIUS.clickArea} />
                  <Dot winner={dot.winner} />
                </g>
              )
            )
          })}
          <g class="chosen" transform={translationTo(chosen)}>
            <circle r={RADIUS.ring} />
            <Dot winner={chosen.winner} />
          </g>
        </svg>
      </div>
      <Legend dots={dots} caption={describeMapAssumptions(subject)} />
    </>
  )
}

/**
 * Computes the map in the background. Until the first grid is done, it returns the previous map, or null, and
 * `isCurrent` is false. It throws if the computation fails, so that the page's error boundary shows why.
 */
function useMapContent(subject: MapSubject): { content: MapContent | null; isCurrent: boolean } {
  // `subject` is a new object in each render, so the effect depends on its content instead.
  const key = `${subject.regions} ${subject.rival}`
  const [result, setResult] = useState<{ key: string; content: MapContent } | Error | null>(null)
  useEffect(() => {
    let isWanted = true
    const compute = async () => {
      const dots: MapDot[] = []
      for (const workload of PUBLISHED_WORKLOAD_NAMES) {
        dots.push(estimateMapDot(subject, { workload }))
        await yieldToBrowser()
        if (!isWanted) return
      }
      for (const grid of GRIDS) {
        const cells: MapCell[] = []
        for (const cell of estimateMapCells(subject, grid)) {
          cells.push(cell)
          await yieldToBrowser()
          if (!isWanted) return
        }
        setResult({ key, content: { grid, cells, dots } })
      }
    }
    compute().catch(setResult)
    return () => {
      isWanted = false
    }
  }, [key])
  if (result instanceof Error) throw result
  return { content: result?.content ?? null, isCurrent: result?.key === key }
}

const toSvg = ({ x, y }: MapPosition) => ({ x: PLOT.left + x * PLOT.width, y: PLOT.top + y * PLOT.height })

function translationTo(position: MapPosition): string {
  const { x, y } = toSvg(position)
  return `translate(${x} ${y})`
}

const Dot = ({ winner }: { readonly winner: MapWinner }) => (
  <path class={`dot winner-${winner}`} d={DOT_PATHS[winner]} />
)

/** Draws the coloured background. Neighbouring cells of one colour share a rectangle. */
function Cells({ grid: { columns, rows }, cells }: MapContent) {
  return (
    <g
      class="cells"
      transform={`${translationTo({ x: 0, y: 0 })} scale(${PLOT.width / columns} ${PLOT.height / rows})`}
    >
      {mergeMapCells(cells).map(({ first: { column, row, band }, count }) => (
        <rect key={`${row} ${column}`} class={`band-${band}`} x={column} y={row} width={count} height={1} />
      ))}
    </g>
  )
}

function Axes() {
  const centre = toSvg({ x: 0.5, y: 0.5 })
  const bottom = PLOT.top + PLOT.height
  return (
    <g class="is-soft">
      <rect class="frame" x={PLOT.left} y={PLOT.top} width={PLOT.width} height={PLOT.height} />
      {MAP_TICKS.map((share) => {
        const { x, y } = toSvg({ x: share, y: 1 - share })
        return (
          <g key={share}>
            <text x={x} y={bottom + TICK_LABEL_OFFSET}>
              {100 * share}
            </text>
            <text x={PLOT.left - TICK_LABEL_OFFSET} y={y}>
              {100 * share}
            </text>
          </g>
        )
      })}
      <text x={centre.x} y={bottom + TITLE_OFFSET.below}>
        {MAP_AXIS_TITLES.x} (%)
      </text>
      <text transform={`translate(${PLOT.left - TITLE_OFFSET.left} ${centre.y}) rotate(-90)`}>
        {MAP_AXIS_TITLES.y} (%)
      </text>
    </g>
  )
}

function Legend({ dots, caption }: { readonly dots: readonly MapDot[]; readonly caption: string }) {
  return (
    <div class="map-legend">
      <ul>
        <li>
          <b>Which is faster, by the mean of all requests</b>
        </li>
        {MAP_BANDS.map(({ text }, band) => (
          <li key={text}>
            <svg viewBox="-6 -6 12 12" aria-hidden="true">
              <rect class={`swatch band-${band}`} x={-5} y={-5} width={10} height={10} />
            </svg>
            {text}
          </li>
        ))}
      </ul>
      <ul>
        <li>
          <b>{PUBLISHED_WORKLOAD_NAMES.length} caches at Twitter</b>
        </li>
        {MAP_WINNERS.map(({ winner, text }) => (
          <li key={winner}>
            <svg viewBox="-6 -6 12 12" aria-hidden="true">
              <Dot winner={winner} />
            </svg>
            {text}
            {dots.length > 0 && `: ${dots.filter((dot) => dot.winner === winner).length}`}
          </li>
        ))}
      </ul>
      <p>{caption}</p>
    </div>
  )
}
