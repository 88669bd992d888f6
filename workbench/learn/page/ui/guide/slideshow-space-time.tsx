import { useLayoutEffect, useMemo } from 'preact/hooks'
import type { SpaceTimeArrowView } from '../../board/view.ts'
import { assignWavesToMessages, type SlideshowFrame, type SlideshowNode } from '../../slideshow/frame.ts'
import {
  diagramHeightPx,
  drawSpaceTimeDiagram,
  readDiagramColours,
  type SpaceTimeDiagramData,
  type SpaceTimeProcessRow,
  type TimeSpan,
  timeAtCanvasX,
} from '../panels/space-time-drawing.ts'
import { useElementWidth } from '../parts/use-element-width.ts'
import { usePageStore } from '../run/page-store.ts'

/** How many frames of a scenario fit side by side in the space-time diagram, with their labels. */
const FRAMES_SHOWN = 10
/** The diagram's right edge lies at least this many frames after the start of the current frame. */
const FRAMES_AHEAD = 1.5
/** Each frame has this many ids for its arrows, so that the ids of different frames do not collide. */
const ARROW_IDS_PER_FRAME = 1000
/** The arrows of one frame together take this share of the frame's width. */
const ARROW_SHARE_OF_FRAME = 0.8

/**
 * Draws the current frame and those just before it as a space-time diagram. The drawing code is shared with
 * simulated runs, and measures time in milliseconds. Here, each frame counts as one millisecond.
 */
export function SlideshowSpaceTimeDiagram(props: {
  readonly frames: readonly SlideshowFrame[]
  readonly currentIndex: number
  /** Receives the index of the frame that was clicked. It may lie after the last frame. */
  readonly onGo: (to: number) => void
}) {
  const { frames, currentIndex, onGo } = props
  const { effectiveTheme } = usePageStore().state
  const { element: canvas, width } = useElementWidth<HTMLCanvasElement>()
  const arrows = useMemo(() => arrowsOf(frames), [frames])
  const nodes = frames[currentIndex]?.nodes ?? []
  const height = diagramHeightPx(nodes.length)
  const toMs = Math.max(FRAMES_SHOWN, currentIndex + FRAMES_AHEAD)
  const span: TimeSpan = { fromMs: toMs - FRAMES_SHOWN, toMs }
  useLayoutEffect(() => {
    if (canvas.current === null || width === 0) return
    const diagram: SpaceTimeDiagramData = {
      width,
      height,
      span,
      marks: [],
      showsRoutine: true,
      culprits: new Set(),
      rows: nodes.map(rowOf),
      // The arrows of the frame before the left edge may reach into the visible span.
      arrows: arrows.filter(({ sentMs }) => sentMs >= span.fromMs - 1),
      nowMs: currentIndex + ARROW_SHARE_OF_FRAME,
      timeText: (frameIndex) =>
        Number.isInteger(frameIndex) && frameIndex < frames.length ? String(frameIndex + 1) : '',
    }
    drawSpaceTimeDiagram(canvas.current, diagram, readDiagramColours(canvas.current))
  }, [arrows, currentIndex, width, height, effectiveTheme])
  if (arrows.length === 0) return null
  const onClick = (event: MouseEvent) => {
    const frameIndex = timeAtCanvasX(event.offsetX, width, span)
    if (frameIndex !== null) onGo(Math.floor(frameIndex))
  }
  return (
    <div class="space-time">
      <canvas
        ref={canvas}
        style={{ height: `${height}px` }}
        role="img"
        aria-label="space-time diagram: a row for each machine, an arrow for each message; the captions above describe the same events"
        onClick={onClick}
      />
      <p class="hint">
        Time runs to the right, with one step for each picture. Click a step to see its picture.
      </p>
    </div>
  )
}

const rowOf = ({ id, state }: SlideshowNode): SpaceTimeProcessRow => ({
  name: id,
  isDown: state === 'down',
  operations: [],
})

/** Places the messages of all frames on the time axis. Within a frame, a reply follows its request. */
function arrowsOf(frames: readonly SlideshowFrame[]): readonly SpaceTimeArrowView[] {
  return frames.flatMap(({ arrows }, frameIndex) => {
    const waveIndexes = assignWavesToMessages(arrows)
    const waveWidth = ARROW_SHARE_OF_FRAME / (Math.max(0, ...waveIndexes) + 1)
    return arrows.map(({ from, to, label, tone, outcome }, i): SpaceTimeArrowView => {
      const sentMs = frameIndex + (waveIndexes[i] ?? 0) * waveWidth
      return {
        id: frameIndex * ARROW_IDS_PER_FRAME + i,
        from,
        to,
        label,
        // The type requires `kind` and `plane`, but the drawing does not use them.
        kind: label,
        plane: 'chain',
        tone,
        sentMs,
        receivedMs: sentMs + waveWidth,
        lost: outcome === 'lost',
        routine: false,
      }
    })
  })
}
