/**
 * Draws the space-time diagram on a canvas. DOM elements would be too slow for thousands of arrows per frame.
 */

import type { ClientOperationView, SpaceTimeArrowView, TimelineMarkView } from '../../board/view.ts'
import type { Tone } from '../../drawing/picture.ts'

export interface TimeSpan {
  readonly fromMs: number
  readonly toMs: number
}

/** The row of a process: its name at the left, and its operations as bars. */
export interface SpaceTimeProcessRow {
  readonly name: string
  readonly isDown: boolean
  readonly operations: readonly ClientOperationView[]
}

export interface SpaceTimeDiagramData {
  /** The size of the canvas, in CSS pixels. */
  readonly width: number
  readonly height: number
  readonly rows: readonly SpaceTimeProcessRow[]
  readonly arrows: readonly SpaceTimeArrowView[]
  readonly marks: readonly TimelineMarkView[]
  readonly span: TimeSpan
  readonly nowMs: number
  /** Whether routine messages, such as heartbeats, are drawn. */
  readonly showsRoutine: boolean
  /** The ids of the operations that contradict each other. */
  readonly culprits: ReadonlySet<number>
  readonly timeText: (ms: number) => string
}

const LEFT_MARGIN_PX = 92
const RIGHT_MARGIN_PX = 8
const TOP_MARGIN_PX = 22
const ROW_HEIGHT_PX = 27
const BAR_HEIGHT_PX = 8
const BOTTOM_MARGIN_PX = 6

export const diagramHeightPx = (rows: number): number =>
  TOP_MARGIN_PX + ROW_HEIGHT_PX * rows + BOTTOM_MARGIN_PX

/** Returns the time at an x coordinate of the canvas, or null within the column of names. */
export function timeAtCanvasX(x: number, width: number, { fromMs, toMs }: TimeSpan): number | null {
  const share = (x - LEFT_MARGIN_PX) / (width - LEFT_MARGIN_PX - RIGHT_MARGIN_PX)
  return share < 0 ? null : fromMs + share * (toMs - fromMs)
}

export type DiagramColours = Readonly<
  Record<'ink' | 'soft' | 'line' | 'bad' | 'good' | 'paper', string> & Partial<Record<Tone, string>>
>

export function readDiagramColours(element: Element): DiagramColours {
  const style = getComputedStyle(element)
  const colour = (name: string) => style.getPropertyValue(`--${name}`).trim()
  return {
    ink: colour('ink'),
    soft: colour('soft'),
    line: colour('line'),
    bad: colour('bad'),
    good: colour('clean'),
    paper: colour('paper'),
    write: colour('dirty'),
    read: colour('good'),
    ack: colour('clean'),
    query: colour('query'),
    lease: colour('lease'),
  }
}

export function drawSpaceTimeDiagram(
  canvas: HTMLCanvasElement,
  diagram: SpaceTimeDiagramData,
  colours: DiagramColours,
): void {
  const context = canvas.getContext('2d')
  if (context === null) return
  const ratio = devicePixelRatio
  const { width, height } = diagram
  if (canvas.width !== Math.round(width * ratio) || canvas.height !== Math.round(height * ratio)) {
    canvas.width = Math.round(width * ratio)
    canvas.height = Math.round(height * ratio)
  }
  context.setTransform(ratio, 0, 0, ratio, 0, 0)
  context.clearRect(0, 0, width, height)
  context.font = '11px system-ui, sans-serif'
  const { fromMs, toMs } = diagram.span
  const x = (ms: number) =>
    LEFT_MARGIN_PX + ((ms - fromMs) / (toMs - fromMs)) * (width - LEFT_MARGIN_PX - RIGHT_MARGIN_PX)
  const y = (name: string) => {
    const row = diagram.rows.findIndex((each) => each.name === name)
    return row < 0 ? null : TOP_MARGIN_PX + ROW_HEIGHT_PX * (row + 0.5)
  }
  const drawing = { x, y, diagram, colours }
  drawGrid(context, drawing)
  context.save()
  context.beginPath()
  context.rect(LEFT_MARGIN_PX, 0, width - LEFT_MARGIN_PX, height)
  context.clip()
  drawArrows(context, drawing)
  drawOperations(context, drawing)
  drawMarksAndCursor(context, drawing)
  context.restore()
}

const ALPHA = { arrow: 0.85, routineArrow: 0.3, uncheckedOperation: 0.45, mark: 0.5 }
/** The arrow of a message in flight covers at most this share of the way between the two rows. */
const IN_FLIGHT_SHARE_MAX = 0.9
/** The arrow of a lost message ends after this share of the way. */
const LOST_SHARE = 0.5
const BAR_CHARACTER_WIDTH_PX = 5.4
const BAR_WIDTH_MIN_PX = 3
const BAR_LABEL_RISE_PX = 9
const ARROW_LABEL_RISE_PX = 7
const LABEL_PADDING_PX = 3
const LABEL_HEIGHT_PX = 12
const LABEL_SPACING_MIN_PX = 11
const TIP_LENGTH_PX = 7
const TIP_ANGLE_RADIANS = 2.7
const LABELLED_BAR_WIDTH_MIN_PX = 46
const GRID_STEPS_SHOWN_MAX = 7
const LABEL_CHARACTERS_MAX = 22
const LABELS_MAX = 80
/** The opacity of a label's background. Arrows stay visible through it, and the label stays readable. */
const LABEL_BACKGROUND_ALPHA = 0.7
/** The estimated width of a character in pixels. Measuring each label would take longer than drawing it. */
const CHARACTER_WIDTH_PX = 5.8
/** An arrow gets a label only if it spans this share of the label's width. Shorter arrows are ambiguous. */
const ARROW_TO_LABEL_RATIO_MIN = 0.25
/** The centre of a time label stays this far from the right edge, so that the label is not cut off. */
const TIME_LABEL_MARGIN_PX = 24
const GRID_STEPS_MS = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000, 20_000, 60_000]

function drawGrid(context: CanvasRenderingContext2D, { x, diagram, colours }: Drawing): void {
  const { width, rows, span, timeText } = diagram
  context.textAlign = 'left'
  context.textBaseline = 'middle'
  for (const [row, { name, isDown }] of rows.entries()) {
    const middle = TOP_MARGIN_PX + ROW_HEIGHT_PX * (row + 0.5)
    context.fillStyle = isDown ? colours.bad : colours.ink
    context.fillText(name.replace('coordinator-', 'Z').replace('client-', 'client '), 6, middle)
    context.strokeStyle = colours.line
    context.lineWidth = 1
    context.beginPath()
    context.moveTo(LEFT_MARGIN_PX, Math.round(middle) + 0.5)
    context.lineTo(width, Math.round(middle) + 0.5)
    context.stroke()
  }
  const wanted = (span.toMs - span.fromMs) / GRID_STEPS_SHOWN_MAX
  const step = GRID_STEPS_MS.find((each) => each >= wanted) ?? wanted
  context.textAlign = 'center'
  context.fillStyle = colours.soft
  for (let ms = Math.ceil(Math.max(0, span.fromMs) / step) * step; ms <= span.toMs; ms += step) {
    const at = Math.min(x(ms), width - TIME_LABEL_MARGIN_PX)
    if (at > LEFT_MARGIN_PX + 14) context.fillText(timeText(ms), at, 10)
  }
}

interface Drawing {
  readonly x: (ms: number) => number
  readonly y: (name: string) => number | null
  readonly diagram: SpaceTimeDiagramData
  readonly colours: DiagramColours
}

function drawArrows(context: CanvasRenderingContext2D, { x, y, diagram, colours }: Drawing): void {
  const { arrows, nowMs, showsRoutine } = diagram
  const shown = arrows.filter((arrow) => (showsRoutine || !arrow.routine) && arrow.sentMs <= nowMs)
  const labelBoxes: LabelBox[] = []
  for (const arrow of shown) {
    const startY = y(arrow.from)
    const endY = y(arrow.to)
    if (startY === null || endY === null) continue
    const arrived = arrow.receivedMs !== null && arrow.receivedMs <= nowMs
    // An unknown time of arrival counts as now.
    const arrivalMs = arrow.receivedMs ?? nowMs
    const isDrawnInFull = arrived || arrivalMs <= arrow.sentMs
    const share = isDrawnInFull
      ? 1
      : Math.min(IN_FLIGHT_SHARE_MAX, (nowMs - arrow.sentMs) / (arrivalMs - arrow.sentMs))
    const startX = x(arrow.sentMs)
    const endX = x(Math.min(arrivalMs, nowMs))
    const tipY = startY + (endY - startY) * (arrow.lost ? LOST_SHARE : share)
    context.globalAlpha = arrow.routine ? ALPHA.routineArrow : ALPHA.arrow
    context.strokeStyle = arrow.lost ? colours.bad : (colours[arrow.tone] ?? colours.soft)
    context.fillStyle = context.strokeStyle
    context.lineWidth = 1.3
    context.setLineDash(arrow.lost ? [3, 3] : [])
    context.beginPath()
    context.moveTo(startX, startY)
    context.lineTo(endX, tipY)
    context.stroke()
    if (arrived && !arrow.lost) drawTip(context, { fromX: startX, fromY: startY, x: endX, y: endY })
    if (arrow.lost) context.fillText('✕', endX, tipY)
    if (!arrow.routine)
      drawLabel(context, labelBoxes, {
        text: arrow.label.slice(0, LABEL_CHARACTERS_MAX),
        arrowWidth: Math.abs(endX - startX),
        paper: colours.paper,
        x: (startX + endX) / 2,
        y: (startY + tipY) / 2 - ARROW_LABEL_RISE_PX,
      })
  }
  context.globalAlpha = 1
  context.setLineDash([])
}

interface LabelBox {
  readonly left: number
  readonly right: number
  readonly y: number
}

/** Draws a label, unless its arrow is too short or out of view, or there is no room for it. */
function drawLabel(
  context: CanvasRenderingContext2D,
  labelBoxes: LabelBox[],
  {
    text,
    arrowWidth,
    paper,
    ...middle
  }: { text: string; arrowWidth: number; paper: string; x: number; y: number },
): void {
  const halfWidth = (text.length * CHARACTER_WIDTH_PX) / 2 + LABEL_PADDING_PX
  if (arrowWidth < 2 * halfWidth * ARROW_TO_LABEL_RATIO_MIN) return
  if (labelBoxes.length > LABELS_MAX) return
  if (middle.x < LEFT_MARGIN_PX) return
  const { y } = middle
  const x = Math.max(LEFT_MARGIN_PX + halfWidth, middle.x)
  if (
    labelBoxes.some(
      (other) =>
        Math.abs(other.y - y) < LABEL_SPACING_MIN_PX &&
        x - halfWidth < other.right &&
        x + halfWidth > other.left,
    )
  )
    return
  labelBoxes.push({ left: x - halfWidth, right: x + halfWidth, y })
  const { fillStyle, globalAlpha } = context
  context.globalAlpha = LABEL_BACKGROUND_ALPHA
  context.fillStyle = paper
  context.fillRect(x - halfWidth, y - LABEL_HEIGHT_PX / 2, 2 * halfWidth, LABEL_HEIGHT_PX)
  context.globalAlpha = globalAlpha
  context.fillStyle = fillStyle
  context.fillText(text, x, y)
}

function drawTip(
  context: CanvasRenderingContext2D,
  tip: { fromX: number; fromY: number; x: number; y: number },
): void {
  const angle = Math.atan2(tip.y - tip.fromY, tip.x - tip.fromX)
  context.beginPath()
  context.moveTo(tip.x, tip.y)
  for (const offset of [TIP_ANGLE_RADIANS, -TIP_ANGLE_RADIANS])
    context.lineTo(
      tip.x + TIP_LENGTH_PX * Math.cos(angle + offset),
      tip.y + TIP_LENGTH_PX * Math.sin(angle + offset),
    )
  context.fill()
}

function drawOperations(context: CanvasRenderingContext2D, drawing: Drawing): void {
  for (const { name, operations } of drawing.diagram.rows) {
    const middle = drawing.y(name)
    if (middle === null) continue
    for (const operation of operations) drawOperation(context, drawing, operation, middle)
  }
}

function drawOperation(
  context: CanvasRenderingContext2D,
  drawing: Drawing,
  operation: ClientOperationView,
  middle: number,
): void {
  const { x, diagram, colours } = drawing
  if (operation.calledMs > diagram.nowMs) return
  const startX = x(operation.calledMs)
  const endX = x(Math.min(operation.returnedMs ?? diagram.nowMs, diagram.nowMs))
  const isCulprit = diagram.culprits.has(operation.id)
  const width = Math.max(BAR_WIDTH_MIN_PX, endX - startX)
  const stateColour = operation.state === 'ok' ? colours.good : colours.soft
  context.fillStyle = isCulprit ? colours.bad : stateColour
  context.globalAlpha = isCulprit || operation.checked ? 1 : ALPHA.uncheckedOperation
  context.fillRect(startX, middle - BAR_HEIGHT_PX / 2, width, BAR_HEIGHT_PX)
  context.globalAlpha = 1
  const text = operation.answer === null ? operation.text : `${operation.text} → ${operation.answer}`
  context.textAlign = 'left'
  context.fillStyle = isCulprit ? colours.bad : colours.ink
  const fittingText = text.slice(0, Math.floor(width / BAR_CHARACTER_WIDTH_PX))
  if (width > LABELLED_BAR_WIDTH_MIN_PX) context.fillText(fittingText, startX + 2, middle - BAR_LABEL_RISE_PX)
  context.textAlign = 'center'
}

function drawMarksAndCursor(context: CanvasRenderingContext2D, { x, diagram, colours }: Drawing): void {
  const { height, nowMs, marks } = diagram
  context.fillStyle = colours.soft
  for (const { atMs, kind } of marks) {
    if (kind === 'action') continue
    context.globalAlpha = ALPHA.mark
    context.fillRect(x(atMs), TOP_MARGIN_PX - 4, 1, height)
  }
  context.globalAlpha = 1
  context.fillStyle = colours.ink
  context.fillRect(x(nowMs), TOP_MARGIN_PX - 4, 1.5, height)
}
