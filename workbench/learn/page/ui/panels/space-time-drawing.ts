/**
 * Draws the space-time diagram: a row for each process, an arrow for each message, and time from left to
 * right. It uses a canvas, because DOM elements would be too slow for thousands of arrows per frame.
 */

import type { ClientOperationView, SpaceTimeArrowView, TimelineMarkView } from '../../board/view.ts'
import { shortName } from '../../drawing/cluster-picture.ts'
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
  /** The times at the left and the right edge. */
  readonly span: TimeSpan
  /** The time of the cursor. Arrows and operations are drawn only up to it. */
  readonly nowMs: number
  /** Whether routine messages, such as heartbeats, are drawn. */
  readonly showsRoutine: boolean
  /** The ids of the operations that contradict each other. */
  readonly culprits: ReadonlySet<number>
  /** Returns the label of a time on the axis. */
  readonly timeText: (ms: number) => string
}

/** The data of a diagram, with its colours and its conversions to canvas coordinates. */
interface Drawing {
  readonly x: (ms: number) => number
  /** Returns the middle of a process's row, or null if the process has no row. */
  readonly y: (name: string) => number | null
  readonly diagram: SpaceTimeDiagramData
  readonly colours: DiagramColours
}

interface ArrowLabel {
  readonly text: string
  /** The horizontal extent of the arrow. */
  readonly arrowWidth: number
  readonly background: string
  /** The wanted centre of the label. */
  readonly x: number
  readonly y: number
}

/** The room that a drawn label takes. */
interface LabelBox {
  readonly left: number
  readonly right: number
  readonly y: number
}

const LEFT_MARGIN_PX = 92
const RIGHT_MARGIN_PX = 8
const TOP_MARGIN_PX = 22
const ROW_HEIGHT_PX = 27
const BOTTOM_MARGIN_PX = 6
const NAME_LEFT_PX = 6
/** The opacity of each part. Arrows stay visible through the background of a label. */
const ALPHA = { arrow: 0.85, routineArrow: 0.3, labelBackground: 0.7, uncheckedOperation: 0.45, mark: 0.5 }

/** The possible times between two labels of the axis. The shortest one with few enough steps is used. */
const AXIS_STEPS_MS = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000, 20_000, 60_000]
const AXIS_STEPS_SHOWN_MAX = 7
const TIME_LABEL_Y_PX = 10
/** The centre of a time label stays this far from the column of names, and from the right edge. */
const TIME_LABEL_MARGIN_PX = { left: 14, right: 24 }

const ARROW_LINE_WIDTH_PX = 1.3
/** The arrow of a message in flight covers at most this share of the way between the two rows. */
const IN_FLIGHT_SHARE_MAX = 0.9
/** The arrow of a lost message ends after this share of the way. */
const LOST_SHARE = 0.5
const LOST_DASHES_PX = [3, 3]
const TIP_LENGTH_PX = 7
/** The angle between an arrow's direction and each side of its tip. The sides point almost backwards. */
const TIP_ANGLE_RADIANS = 2.7

const ARROW_LABELS_MAX = 80
const ARROW_LABEL_CHARACTERS_MAX = 22
/** The estimated width of a character. Measuring each label would take longer than drawing it. */
const ARROW_LABEL_CHARACTER_WIDTH_PX = 5.8
const ARROW_LABEL_HEIGHT_PX = 12
const ARROW_LABEL_PADDING_PX = 3
/** A label is drawn this far above the middle of its arrow. */
const ARROW_LABEL_RISE_PX = 7
/** Two labels count as being on the same line if their vertical distance is less than this. */
const ARROW_LABEL_SPACING_MIN_PX = 11
/** An arrow gets a label only if it spans this share of the label's width. Shorter arrows are ambiguous. */
const ARROW_TO_LABEL_RATIO_MIN = 0.25

const BAR_HEIGHT_PX = 8
const BAR_WIDTH_MIN_PX = 3
/** The bar of an operation gets a label only if it is wider than this. */
const LABELLED_BAR_WIDTH_MIN_PX = 46
/** The estimated width of a character, by which a label is shortened to the width of its bar. */
const BAR_LABEL_CHARACTER_WIDTH_PX = 5.4
const BAR_LABEL_INDENT_PX = 2
const BAR_LABEL_RISE_PX = 9

/** The top of the vertical lines that show the timeline's marks and the cursor. */
const VERTICAL_LINE_TOP_PX = TOP_MARGIN_PX - 4
const CURSOR_WIDTH_PX = 1.5

export const diagramHeightPx = (rowCount: number): number =>
  TOP_MARGIN_PX + ROW_HEIGHT_PX * rowCount + BOTTOM_MARGIN_PX

const rowMiddlePx = (row: number): number => TOP_MARGIN_PX + ROW_HEIGHT_PX * (row + 0.5)

/** Returns the time at an x coordinate of the canvas, or null within the column of names. */
export function timeAtCanvasX(x: number, width: number, { fromMs, toMs }: TimeSpan): number | null {
  const share = (x - LEFT_MARGIN_PX) / (width - LEFT_MARGIN_PX - RIGHT_MARGIN_PX)
  return share < 0 ? null : fromMs + share * (toMs - fromMs)
}

/**
 * The colours of a diagram: `ink` for text, `soft` for less important parts, `line` for the rows, and `paper`
 * for the background. An arrow has the colour of its tone, or `soft` if that tone has none.
 */
export type DiagramColours = Readonly<
  Record<'ink' | 'soft' | 'line' | 'bad' | 'okOperation' | 'paper', string> & Partial<Record<Tone, string>>
>

/** Reads the colours of the current theme from CSS. Tones map to its variables as in drawing.css. */
export function readDiagramColours(element: Element): DiagramColours {
  const style = getComputedStyle(element)
  const colour = (name: string) => style.getPropertyValue(`--${name}`).trim()
  return {
    ink: colour('ink'),
    soft: colour('soft'),
    line: colour('line'),
    bad: colour('bad'),
    okOperation: colour('clean'),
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
    return row < 0 ? null : rowMiddlePx(row)
  }
  const drawing = { x, y, diagram, colours }
  drawRowsAndTimeAxis(context, drawing)
  context.save()
  context.beginPath()
  context.rect(LEFT_MARGIN_PX, 0, width - LEFT_MARGIN_PX, height)
  context.clip()
  drawArrows(context, drawing)
  drawOperations(context, drawing)
  drawMarksAndCursor(context, drawing)
  context.restore()
}

function drawRowsAndTimeAxis(context: CanvasRenderingContext2D, { x, diagram, colours }: Drawing): void {
  const { width, rows, span, timeText } = diagram
  context.textAlign = 'left'
  context.textBaseline = 'middle'
  for (const [row, { name, isDown }] of rows.entries()) {
    const middle = rowMiddlePx(row)
    context.fillStyle = isDown ? colours.bad : colours.ink
    context.fillText(shortName(name).replace('client-', 'client '), NAME_LEFT_PX, middle)
    context.strokeStyle = colours.line
    context.lineWidth = 1
    context.beginPath()
    // A line of one pixel is sharp only if it runs through the middle of a row of pixels.
    const lineY = Math.round(middle) + 0.5
    context.moveTo(LEFT_MARGIN_PX, lineY)
    context.lineTo(width, lineY)
    context.stroke()
  }
  const stepMinMs = (span.toMs - span.fromMs) / AXIS_STEPS_SHOWN_MAX
  const stepMs = AXIS_STEPS_MS.find((each) => each >= stepMinMs) ?? stepMinMs
  context.textAlign = 'center'
  context.fillStyle = colours.soft
  for (let ms = Math.ceil(Math.max(0, span.fromMs) / stepMs) * stepMs; ms <= span.toMs; ms += stepMs) {
    const labelX = Math.min(x(ms), width - TIME_LABEL_MARGIN_PX.right)
    if (labelX > LEFT_MARGIN_PX + TIME_LABEL_MARGIN_PX.left)
      context.fillText(timeText(ms), labelX, TIME_LABEL_Y_PX)
  }
}

function drawArrows(context: CanvasRenderingContext2D, { x, y, diagram, colours }: Drawing): void {
  const { arrows, nowMs, showsRoutine } = diagram
  const shown = arrows.filter((arrow) => (showsRoutine || !arrow.routine) && arrow.sentMs <= nowMs)
  const labelBoxes: LabelBox[] = []
  for (const arrow of shown) {
    const startY = y(arrow.from)
    const endY = y(arrow.to)
    if (startY === null || endY === null) continue
    const hasArrived = arrow.receivedMs !== null && arrow.receivedMs <= nowMs
    // An unknown time of arrival counts as now.
    const arrivalMs = arrow.receivedMs ?? nowMs
    const isDrawnInFull = hasArrived || arrivalMs <= arrow.sentMs
    const share = isDrawnInFull
      ? 1
      : Math.min(IN_FLIGHT_SHARE_MAX, (nowMs - arrow.sentMs) / (arrivalMs - arrow.sentMs))
    const startX = x(arrow.sentMs)
    const endX = x(Math.min(arrivalMs, nowMs))
    const tipY = startY + (endY - startY) * (arrow.lost ? LOST_SHARE : share)
    context.globalAlpha = arrow.routine ? ALPHA.routineArrow : ALPHA.arrow
    context.strokeStyle = arrow.lost ? colours.bad : (colours[arrow.tone] ?? colours.soft)
    context.fillStyle = context.strokeStyle
    context.lineWidth = ARROW_LINE_WIDTH_PX
    context.setLineDash(arrow.lost ? LOST_DASHES_PX : [])
    context.beginPath()
    context.moveTo(startX, startY)
    context.lineTo(endX, tipY)
    context.stroke()
    if (hasArrived && !arrow.lost) drawTip(context, { fromX: startX, fromY: startY, x: endX, y: endY })
    if (arrow.lost) context.fillText('✕', endX, tipY)
    if (!arrow.routine)
      drawArrowLabel(context, labelBoxes, {
        text: arrow.label.slice(0, ARROW_LABEL_CHARACTERS_MAX),
        arrowWidth: Math.abs(endX - startX),
        background: colours.paper,
        x: (startX + endX) / 2,
        y: (startY + tipY) / 2 - ARROW_LABEL_RISE_PX,
      })
  }
  context.globalAlpha = 1
  context.setLineDash([])
}

/** Draws a label, unless its arrow is too short or out of view, or it would cover one of `labelBoxes`. */
function drawArrowLabel(
  context: CanvasRenderingContext2D,
  labelBoxes: LabelBox[],
  { text, arrowWidth, background, x: wantedX, y }: ArrowLabel,
): void {
  const halfWidth = (text.length * ARROW_LABEL_CHARACTER_WIDTH_PX) / 2 + ARROW_LABEL_PADDING_PX
  if (arrowWidth < 2 * halfWidth * ARROW_TO_LABEL_RATIO_MIN) return
  if (labelBoxes.length >= ARROW_LABELS_MAX) return
  if (wantedX < LEFT_MARGIN_PX) return
  const x = Math.max(LEFT_MARGIN_PX + halfWidth, wantedX)
  const box = { left: x - halfWidth, right: x + halfWidth, y }
  const overlaps = (other: LabelBox) =>
    Math.abs(other.y - y) < ARROW_LABEL_SPACING_MIN_PX && box.left < other.right && box.right > other.left
  if (labelBoxes.some(overlaps)) return
  labelBoxes.push(box)
  const { fillStyle, globalAlpha } = context
  context.globalAlpha = ALPHA.labelBackground
  context.fillStyle = background
  context.fillRect(box.left, y - ARROW_LABEL_HEIGHT_PX / 2, 2 * halfWidth, ARROW_LABEL_HEIGHT_PX)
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
  const stateColour = operation.state === 'ok' ? colours.okOperation : colours.soft
  context.fillStyle = isCulprit ? colours.bad : stateColour
  context.globalAlpha = isCulprit || operation.checked ? 1 : ALPHA.uncheckedOperation
  context.fillRect(startX, middle - BAR_HEIGHT_PX / 2, width, BAR_HEIGHT_PX)
  context.globalAlpha = 1
  const text = operation.answer === null ? operation.text : `${operation.text} → ${operation.answer}`
  context.textAlign = 'left'
  context.fillStyle = isCulprit ? colours.bad : colours.ink
  const fittingText = text.slice(0, Math.floor(width / BAR_LABEL_CHARACTER_WIDTH_PX))
  if (width > LABELLED_BAR_WIDTH_MIN_PX)
    context.fillText(fittingText, startX + BAR_LABEL_INDENT_PX, middle - BAR_LABEL_RISE_PX)
  context.textAlign = 'center'
}

/** Draws a vertical line at `nowMs`, and at each mark of the timeline that is not a visitor's action. */
function drawMarksAndCursor(context: CanvasRenderingContext2D, { x, diagram, colours }: Drawing): void {
  const { height, nowMs, marks } = diagram
  context.fillStyle = colours.soft
  for (const { atMs, kind } of marks) {
    if (kind === 'action') continue
    context.globalAlpha = ALPHA.mark
    context.fillRect(x(atMs), VERTICAL_LINE_TOP_PX, 1, height)
  }
  context.globalAlpha = 1
  context.fillStyle = colours.ink
  context.fillRect(x(nowMs), VERTICAL_LINE_TOP_PX, CURSOR_WIDTH_PX, height)
}
