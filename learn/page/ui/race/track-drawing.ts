/**
 * Draws the animated parts of the side-by-side comparison of protocols: the messages between the processes,
 * and the chart of latencies over time.
 */
import { RACE_PROTOCOLS, type RaceProtocolName, raceDurationMs } from '../../race/conditions.ts'
import type { MessageBatchInFlight, MessagePurpose, ProtocolPanelDataSource } from '../../race/record.ts'
import { type Point, pointOnCurve, type QuadraticBezierCurve } from '../figure/geometry.ts'

/** A canvas. Sizes are in CSS pixels. */
export interface CanvasSurface {
  readonly pen: CanvasRenderingContext2D
  readonly width: number
  readonly height: number
  readonly em: number
  readonly colours: Readonly<Record<MessagePurpose | 'line' | 'bad', string>>
}

/** The edges of the boxes, as fractions of the picture's height. race.css uses the same positions. */
const [REPLICA_TOP, REPLICA_BOTTOM, CLIENT_TOP] = [0.17, 0.45, 0.84]
/**
 * The paths of client messages end this far below a replica's box, so that they do not cover the label with
 * its role.
 */
const ROLE_EM = 1.65
/** The range of the chart, whose scale is logarithmic. */
const [FASTEST_MS, SLOWEST_MS] = [12, 4000]
const GRID = [
  [20, '20 ms'],
  [200, '200 ms'],
  [2000, '2 s'],
] as const

export function drawMessagesInFlight(
  sheet: CanvasSurface,
  lane: ProtocolPanelDataSource,
  nowMs: number,
): void {
  const { pen, colours, em } = sheet
  const { conditions, protocol } = lane
  const { members, flying } = lane.trafficAt(nowMs)
  const trace = ({ from, bend, to }: QuadraticBezierCurve) => {
    pen.beginPath()
    pen.moveTo(from.x, from.y)
    pen.quadraticCurveTo(bend.x, bend.y, to.x, to.y)
    pen.stroke()
  }
  pen.clearRect(0, 0, sheet.width, sheet.height)
  pen.strokeStyle = colours.line
  pen.lineWidth = em / 9
  for (const [i, to] of members.entries())
    for (const from of sendersAmong(members.slice(0, i), protocol))
      trace(wayOf(sheet, { from, to }, conditions.replicas))
  pen.lineWidth = em / 24
  for (const flight of flying) {
    const way = wayOf(sheet, flight, conditions.replicas)
    const t = (nowMs - flight.sentMs) / (flight.arrivesMs - flight.sentMs)
    trace(way)
    mark(sheet, pointOnCurve(way, t), flight.purpose, em * (flight.purpose === 'other' ? 0.2 : 0.36))
  }
}

/** Returns those of the members before a replica that send it values. */
function sendersAmong(earlier: readonly number[], protocol: RaceProtocolName): readonly number[] {
  const { first } = RACE_PROTOCOLS[protocol]
  if (first === null) return earlier
  return first === 'head' ? earlier.slice(-1) : earlier.slice(0, 1)
}

/** Returns the path of a message: an arc between two replicas, and otherwise a line. */
function wayOf(
  { width, height, em }: CanvasSurface,
  { from, to }: Pick<MessageBatchInFlight, 'from' | 'to'>,
  replicas: number,
): QuadraticBezierCurve {
  const isArc = from < replicas && to < replicas
  const pointOf = (index: number): Point =>
    index < replicas
      ? {
          x: (width * (index + 0.5)) / replicas,
          y: isArc ? height * REPLICA_TOP : height * REPLICA_BOTTOM + ROLE_EM * em,
        }
      : { x: (width * (index - replicas + 0.5)) / 2, y: height * CLIENT_TOP }
  const [a, b] = [pointOf(from), pointOf(to)]
  const lift = isArc ? height * REPLICA_TOP * (0.3 + (1.3 * Math.abs(from - to)) / (replicas - 1)) : 0
  return { from: a, bend: { x: (a.x + b.x) / 2, y: (a.y + b.y) / 2 - lift }, to: b }
}

/** Writes are squares, so that they differ from reads by more than their colour. */
function mark(
  { pen, colours }: CanvasSurface,
  { x, y }: Point,
  purpose: MessagePurpose,
  radius: number,
): void {
  pen.fillStyle = colours[purpose]
  pen.beginPath()
  if (purpose === 'write') pen.rect(x - radius, y - radius, 2 * radius, 2 * radius)
  else pen.arc(x, y, radius, 0, 2 * Math.PI)
  pen.fill()
}

/**
 * Draws a mark for each answer, with its arrival time on the x axis and its latency on the y axis. Answers up
 * to `drawnMs` are on the canvas already. If `drawnMs` is null, the whole chart is redrawn.
 */
export function drawLatencyMarks(
  sheet: CanvasSurface,
  { record, conditions }: ProtocolPanelDataSource,
  { drawnMs, nowMs }: { readonly drawnMs: number | null; readonly nowMs: number },
): void {
  const { pen, width, height, colours, em } = sheet
  const left = pen.measureText('200 ms ').width
  const x = (atMs: number) => left + ((width - left - 3) * atMs) / raceDurationMs(conditions)
  const y = (ms: number) =>
    em / 4 +
    ((height - em / 2) * Math.log(SLOWEST_MS / Math.min(ms, SLOWEST_MS))) / Math.log(SLOWEST_MS / FASTEST_MS)
  if (drawnMs === null) {
    pen.clearRect(0, 0, width, height)
    pen.textAlign = 'right'
    pen.textBaseline = 'middle'
    for (const [ms, text] of GRID) {
      pen.fillStyle = colours.other
      pen.fillText(`${text} `, left, y(ms))
      pen.fillStyle = colours.line
      pen.fillRect(left, y(ms), width, 0.5)
    }
    pen.fillStyle = colours.bad
    if (conditions.crash !== null) pen.fillRect(x(conditions.crash.atMs), 0, em / 10, height)
  }
  pen.fillStyle = colours.line
  pen.fillRect(left, height - em / 8, x(nowMs) - left, em / 8)
  for (const { request, atMs, tookMs } of record.answers) {
    if (atMs > nowMs) break
    if (atMs > (drawnMs ?? 0)) mark(sheet, { x: x(atMs), y: y(tookMs) }, request.kind, em / 9)
  }
}
