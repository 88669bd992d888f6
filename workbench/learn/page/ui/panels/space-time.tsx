import { useState } from 'preact/hooks'
import {
  isCoordinatorMessage,
  type SimulatedClusterView,
  type SimulationCheckerVerdict,
  type SpaceTimeArrowView,
} from '../../board/view.ts'
import { Checkbox } from '../parts/checkbox.tsx'
import { useElementWidth } from '../parts/use-element-width.ts'
import { useAnimationPainter, usePageStore } from '../run/page-store.ts'
import {
  type DiagramColours,
  diagramHeightPx,
  drawSpaceTimeDiagram,
  readDiagramColours,
  type SpaceTimeProcessRow,
  type TimeSpan,
  timeAtCanvasX,
} from './space-time-drawing.ts'

/** The virtual time that the diagram shows from edge to edge, at each zoom level. */
const ZOOM_DURATIONS_MS = [50, 100, 250, 500, 1000, 3000, 10_000, 60_000]
const DEFAULT_DURATION_MS = 500
/** The share of the width that stays empty to the right of the present. */
const FUTURE_SHARE = 0.06
/** The speed of a guided run varies, so its zoom is chosen for this fixed speed. */
const GUIDED_RUN_ZOOM_SPEED = 0.2
const ARROWS_LISTED_MAX = 12
/** A key or a button scrolls by this share of the width. A positive share scrolls into the past. */
const SCROLL_SHARE_BY_KEY: Readonly<Record<string, number>> = { ArrowLeft: 0.2, ArrowRight: -0.2 }
const BUTTON_SCROLL_SHARE = 0.5

const SHOWN_REAL_MS = 5000

/** Chooses the zoom level that shows about `SHOWN_REAL_MS` of real time at this playback speed. */
const zoomFor = (speed: number): number => {
  const index = ZOOM_DURATIONS_MS.findIndex((durationMs) => durationMs >= speed * SHOWN_REAL_MS)
  return index < 0 ? ZOOM_DURATIONS_MS.length - 1 : index
}

const timeText = (ms: number): string => (ms < 1000 ? `${ms} ms` : `${ms / 1000} s`)

const rowsOf = ({ clients, servers, coordinators }: SimulatedClusterView): readonly SpaceTimeProcessRow[] => [
  ...clients.map(({ name, state, operations }) => ({ name, isDown: state === 'crashed', operations })),
  ...[...servers, ...coordinators].map(({ name, state }) => ({
    name,
    isDown: state === 'crashed',
    operations: [],
  })),
]

interface SpaceTimeProps {
  readonly view: SimulatedClusterView
  readonly verdict: SimulationCheckerVerdict
}

/** The part of the run that the diagram shows. */
interface VisibleRange {
  readonly durationMs: number
  /** How far the diagram is scrolled into the past: the time between its right edge and the present. */
  readonly scrollBackMs: number
}

function spanAt(nowMs: number, { durationMs, scrollBackMs }: VisibleRange): TimeSpan {
  const toMs = Math.max(durationMs, nowMs + durationMs * FUTURE_SHARE) - scrollBackMs
  return { fromMs: toMs - durationMs, toMs }
}

/**
 * Draws the space-time diagram of the messages, which grows with the run. The arrow buttons and the arrow
 * keys scroll through time.
 */
export function SpaceTimeDiagram({ view, verdict }: SpaceTimeProps) {
  const { player } = usePageStore()
  // Null means that the zoom follows the playback speed.
  const [chosenZoom, setChosenZoom] = useState<number | null>(null)
  const zoom = chosenZoom ?? zoomFor(player.guidedRun === null ? player.speed : GUIDED_RUN_ZOOM_SPEED)
  const [scrollBackMs, setScrollBackMs] = useState(0)
  const durationMs = ZOOM_DURATIONS_MS[zoom] ?? DEFAULT_DURATION_MS
  const { canvas, width, height } = useDiagram({ view, verdict, durationMs, scrollBackMs })
  const scrollBack = (ms: number) => setScrollBackMs(Math.max(0, Math.min(player.nowMs, scrollBackMs + ms)))
  const onKey = (event: KeyboardEvent) => {
    const share = SCROLL_SHARE_BY_KEY[event.key]
    if (share === undefined) return
    event.preventDefault()
    scrollBack(share * durationMs)
  }
  const onClick = (event: MouseEvent) => {
    const atMs = timeAtCanvasX(event.offsetX, width, spanAt(player.nowMs, { durationMs, scrollBackMs }))
    if (atMs === null) return
    setScrollBackMs(0)
    void player.goTo(atMs)
  }
  return (
    <div class="space-time">
      <Toolbar
        durationMs={durationMs}
        isAtPresent={scrollBackMs === 0}
        onZoom={(by) => setChosenZoom(Math.max(0, Math.min(ZOOM_DURATIONS_MS.length - 1, zoom + by)))}
        onScrollBack={(share) => scrollBack(share * durationMs)}
      />
      <canvas
        ref={canvas}
        style={{ height: `${height}px` }}
        tabIndex={0}
        role="img"
        aria-label="space-time diagram: a row for each process, an arrow for each message"
        onKeyDown={onKey}
        onClick={onClick}
      />
      {!player.playing && (
        <RecentMessages arrows={player.board?.arrows(player.nowMs - durationMs, player.nowMs) ?? []} />
      )}
    </div>
  )
}

/** Repaints the diagram whenever the shown moment moves. Returns the canvas's ref and its size in pixels. */
function useDiagram({ view, verdict, durationMs, scrollBackMs }: SpaceTimeProps & VisibleRange) {
  const page = usePageStore()
  const { player } = page
  const { element: canvas, width } = useElementWidth<HTMLCanvasElement>()
  const names = rowsOf(view).map(({ name }) => name)
  const height = diagramHeightPx(names.length)
  // The registered painter keeps these two variables across renders, until one of its dependencies changes.
  let colours: DiagramColours | null = null
  let isOddFrame = false
  useAnimationPainter(
    (nowMs) => {
      const { board } = player
      isOddFrame = !isOddFrame
      // During playback, redraw only every second frame. That is enough for a diagram.
      if (canvas.current === null || board === null || (player.playing && isOddFrame)) return
      colours ??= readDiagramColours(canvas.current)
      const span = spanAt(nowMs, { durationMs, scrollBackMs })
      const showsCoordinatorMessages = player.guidedRun === null || page.state.routine
      const arrows = board
        .arrows(span.fromMs, Math.min(span.toMs, nowMs))
        .filter((arrow) => showsCoordinatorMessages || !isCoordinatorMessage(arrow))
      const marks = board.timeline.marks.filter(({ atMs }) => atMs >= span.fromMs && atMs <= nowMs)
      drawSpaceTimeDiagram(
        canvas.current,
        {
          width,
          height,
          rows: rowsOf(board.view).filter(({ name }) => names.includes(name)),
          arrows,
          marks,
          span,
          nowMs,
          showsRoutine: page.state.routine,
          culprits: new Set(verdict.culprits),
          timeText,
        },
        colours,
      )
    },
    [
      names.join(),
      width,
      durationMs,
      scrollBackMs,
      page.state.effectiveTheme,
      verdict,
      page.state.routine,
      page.state.lecture,
    ],
  )
  return { canvas, width, height }
}

function Toolbar(props: {
  readonly durationMs: number
  readonly isAtPresent: boolean
  /** Receives -1 to zoom in by one level, and 1 to zoom out. */
  readonly onZoom: (by: -1 | 1) => void
  readonly onScrollBack: (share: number) => void
}) {
  const { durationMs, isAtPresent, onZoom, onScrollBack } = props
  const page = usePageStore()
  return (
    <div class="space-time-tools">
      <button type="button" onClick={() => onZoom(-1)} aria-label="closer">
        +
      </button>
      <button type="button" onClick={() => onZoom(1)} aria-label="farther">
        −
      </button>
      <button type="button" onClick={() => onScrollBack(BUTTON_SCROLL_SHARE)} aria-label="earlier">
        ←
      </button>
      <button
        type="button"
        onClick={() => onScrollBack(-BUTTON_SCROLL_SHARE)}
        aria-label="later"
        disabled={isAtPresent}
      >
        →
      </button>
      <span class="hint">{timeText(durationMs)} across; click to go to a moment</span>
      <Checkbox
        text="heartbeats, too"
        on={page.state.routine}
        onChange={(routine) => page.set({ routine })}
      />
    </div>
  )
}

/** Lists the latest messages in words, for those who cannot see the diagram. */
function RecentMessages({ arrows }: { readonly arrows: readonly SpaceTimeArrowView[] }) {
  const recent = arrows.filter(({ routine }) => !routine).slice(-ARROWS_LISTED_MAX)
  return (
    <ol class="sr" aria-label="latest messages">
      {recent.map(({ id, label, from, to, sentMs, lost }) => (
        <li key={id}>
          {sentMs.toFixed(1)} ms: {label}, {from} to {to}
          {lost ? ', lost' : ''}
        </li>
      ))}
    </ol>
  )
}
