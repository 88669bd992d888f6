/**
 * Computes the layout of the figure. The functions are pure: the same names and width give the same
 * positions.
 */
import type { ChainConfigView, SimulatedClusterView } from '../../board/view.ts'

export interface ProcessLayoutBox {
  readonly x: number
  readonly y: number
  readonly width: number
  readonly height: number
  readonly row: number
  readonly position: number
}

export interface FigureLayout {
  readonly width: number
  readonly height: number
  /** The scale of text and boxes. It is larger in lecture mode. */
  readonly scale: number
  /** If true, the chain runs from top to bottom, and the clients are drawn beside it. */
  readonly upright: boolean
  readonly brief: boolean
  readonly boxes: ReadonlyMap<string, ProcessLayoutBox>
  /** Servers that are in the chain, head first. */
  readonly chain: readonly string[]
}

export interface Point {
  readonly x: number
  readonly y: number
}

export interface QuadraticBezierCurve {
  readonly from: Point
  readonly bend: Point
  readonly to: Point
}

/**
 * The dimensions of the three rows: coordinators, servers and clients. Messages between neighbouring boxes
 * move on two horizontal lines. `down` is the line for messages that move right, and `up` for those that move
 * left. Both values are distances from the top of a box.
 */
const ROWS = [
  { height: 110, widest: 250, gap: 0.26, below: 68, down: 44, up: 66 },
  { height: 200, widest: 250, gap: 0.26, below: 58, down: 30, up: 56 },
  { height: 96, widest: 230, gap: 0.1, below: 0, down: 30, up: 56 },
] as const
const BRIEF_ROWS = [
  { height: 32, widest: 230, gap: 0.2, below: 44, down: 10, up: 22 },
  { height: 150, widest: 220, gap: 0.3, below: 42, down: 44, up: 92 },
  { height: 94, widest: 420, gap: 0.1, below: 0, down: 30, up: 56 },
] as const
const shapeOf = (row: number, brief: boolean) => (brief ? BRIEF_ROWS : ROWS)[row] ?? ROWS[0]
const MARGIN_TOP = 6
/** The minimum gap between boxes. It is wide enough for one word of a message's label. */
const GAP_MIN = 58
const CLIENT_GAP_MIN = 10
/** Below this width, as on a phone, the servers are drawn in one column and the clients in another. */
const UPRIGHT_BELOW = 560
const UPRIGHT_WIDEST = 300
/** The left edge and the width of the two columns, as fractions of the figure's width. */
const COLUMNS = { servers: [0, 0.55], clients: [0.63, 0.37] } as const
const UPRIGHT_GAP = 30

export const membersAndJoiningServer = ({ members, joining }: ChainConfigView): readonly string[] => [
  ...members.map(({ server }) => server),
  ...(joining === null ? [] : [joining]),
]

/**
 * True if there are several chains and they share no server. The tutorial can then draw them side by side.
 */
export function areChainsDisjoint(configs: readonly ChainConfigView[]): boolean {
  const names = configs.flatMap(membersAndJoiningServer)
  return configs.length > 1 && new Set(names).size === names.length
}

/**
 * Orders the servers from left to right: the members from head to tail, the joining server, and then all
 * others.
 */
export function orderServersLeftToRight(
  servers: SimulatedClusterView['servers'],
  configs: readonly ChainConfigView[],
): readonly string[] {
  const named = configs.flatMap(membersAndJoiningServer)
  const all = servers.map(({ name }) => name)
  const known = named.filter((name) => all.includes(name))
  return [...known, ...all.filter((name) => !known.includes(name))]
}

/**
 * Returns the extra height that a row's cards need at the given card width.
 *
 * @param row - 0: coordinators, 1: servers, 2: clients.
 */
export type ExtraRowHeightFunction = (row: number, width: number) => number

interface Standing {
  readonly width: number
  readonly scale: number
  /** Returns the extra height that narrow cards of a row need. */
  readonly taller: ExtraRowHeightFunction
  readonly brief?: boolean
  readonly coordinators: readonly string[]
  readonly servers: readonly string[]
  readonly chain: readonly string[]
  readonly clients: readonly string[]
}

/** Computes the layout. An empty row takes no space. */
export function layOutFigure({
  width,
  scale,
  taller,
  brief = false,
  coordinators,
  servers,
  chain,
  clients,
}: Standing): FigureLayout {
  const boxes = new Map<string, ProcessLayoutBox>()
  let y = MARGIN_TOP
  let bottom = y
  const upright = width < UPRIGHT_BELOW * scale
  for (const [row, names] of [coordinators, servers, clients].entries()) {
    const shape = shapeOf(row, brief)
    if (names.length === 0) continue
    if (row > 0 && upright) {
      const [left, share] = row === 1 ? COLUMNS.servers : COLUMNS.clients
      const boxWidth = clients.length === 0 ? Math.min(UPRIGHT_WIDEST * scale, width) : share * width
      const x = clients.length === 0 ? (width - boxWidth) / 2 : left * width
      // Clients (row 2) get twice their usual height, because their answers need more lines in a narrow card.
      const height = (shape.height * row + taller(row, boxWidth)) * scale
      for (const [position, name] of names.entries()) {
        const top = y + position * (height + UPRIGHT_GAP * scale)
        boxes.set(name, { x, y: top, width: boxWidth, height, row, position })
        bottom = Math.max(bottom, top + height)
      }
      continue
    }
    // Leave room above the chain. Messages between servers that are not neighbours are drawn as arcs there.
    if (row === 1 && coordinators.length === 0) y += shapeOf(0, true).below * scale
    const pitch = width / names.length
    const gap = upright ? CLIENT_GAP_MIN : Math.max(row === 2 ? CLIENT_GAP_MIN : GAP_MIN, pitch * shape.gap)
    const boxWidth = Math.max(0, Math.min(shape.widest * scale, pitch - gap))
    const height = (shape.height + taller(row, boxWidth)) * scale
    for (const [position, name] of names.entries()) {
      const x = pitch * (position + 0.5) - boxWidth / 2
      boxes.set(name, { x, y, width: boxWidth, height, row, position })
    }
    bottom = y + height
    y = bottom + (upright ? UPRIGHT_GAP : shape.below) * scale
  }
  return { width, height: bottom + 4, scale, upright, brief, boxes, chain }
}

export const areCardsAdjacent = (layout: FigureLayout, from: string, to: string): boolean => {
  const [a, b] = [layout.boxes.get(from), layout.boxes.get(to)]
  return (
    a !== undefined &&
    b !== undefined &&
    a.row === b.row &&
    a.y === b.y &&
    Math.abs(a.position - b.position) === 1
  )
}

/**
 * Returns the path on which a message is drawn. Between neighbouring boxes it is straight, with a separate
 * line for each direction. Between other boxes of a row it is an arc. Between rows it is straight, and
 * slightly offset for each direction.
 */
export function computeMessageCurve(layout: FigureLayout, from: string, to: string): QuadraticBezierCurve {
  const a = layout.boxes.get(from) ?? outside(layout)
  const b = layout.boxes.get(to) ?? outside(layout)
  if (layout.upright && (a.row > 0 || b.row > 0)) return inColumns(a, b)
  if (a.row !== b.row) return betweenRows(a, b)
  const right = a.x < b.x
  if (areCardsAdjacent(layout, from, to)) {
    const row = shapeOf(a.row, layout.brief)
    const y = a.y + (right ? row.down : row.up) * layout.scale
    const start = { x: right ? a.x + a.width : a.x, y }
    const end = { x: right ? b.x : b.x + b.width, y }
    return { from: start, bend: middle(start, end), to: end }
  }
  const up = a.row === 1
  const edge = up ? a.y : a.y + a.height
  const lift = (up ? -1 : 1) * (34 + 9 * Math.abs(a.position - b.position)) * (right ? 1 : 0.8)
  const start = { x: a.x + a.width * (right ? 0.7 : 0.3), y: edge }
  const end = { x: b.x + b.width * (right ? 0.3 : 0.7), y: edge }
  const centre = middle(start, end)
  return { from: start, bend: { x: centre.x, y: edge + lift * (layout.brief ? layout.scale : 1.5) }, to: end }
}

/**
 * Returns the path of a message in the two-column layout for narrow screens. Neighbours in a column are
 * joined by a separate line for each direction. All other messages pass through the gap between the columns.
 */
function inColumns(a: ProcessLayoutBox, b: ProcessLayoutBox): QuadraticBezierCurve {
  const down = a.position < b.position
  if (a.row === b.row && Math.abs(a.position - b.position) === 1) {
    const x = a.x + a.width * (down ? 0.2 : 0.8)
    const from = { x, y: down ? a.y + a.height : a.y }
    const to = { x, y: down ? b.y : b.y + b.height }
    return { from, bend: middle(from, to), to }
  }
  const sideOf = ({ x, y, width, height, row }: ProcessLayoutBox): Point =>
    row === 0 ? { x: x + width / 2, y: y + height } : { x: row === 1 ? x + width : x, y: y + height / 2 }
  const [from, to] = [sideOf(a), sideOf(b)]
  if (a.row === 0 || b.row === 0)
    return { from, bend: { x: (a.row === 0 ? to : from).x + UPRIGHT_GAP, y: Math.min(from.y, to.y) }, to }
  const { x, y } = middle(from, to)
  return { from, bend: { x: a.row === b.row ? x + UPRIGHT_GAP : x, y }, to }
}

/**
 * Returns the path of a message between two rows. Downward and upward messages use separate, parallel lines.
 */
function betweenRows(a: ProcessLayoutBox, b: ProcessLayoutBox): QuadraticBezierCurve {
  const down = a.row < b.row
  const apart = down ? 7 : -7
  const from = { x: a.x + a.width / 2 + apart, y: down ? a.y + a.height : a.y }
  const to = { x: b.x + b.width / 2 + apart, y: down ? b.y : b.y + b.height }
  return { from, bend: middle(from, to), to }
}

const middle = (a: Point, b: Point): Point => ({ x: (a.x + b.x) / 2, y: (a.y + b.y) / 2 })

/** The position of a process that is not drawn, such as the visitor's own session. */
const outside = ({ width }: FigureLayout): ProcessLayoutBox => ({
  x: width - 8,
  y: 150,
  width: 4,
  height: 4,
  row: -1,
  position: 0,
})

export function pointOnCurve({ from, bend, to }: QuadraticBezierCurve, t: number): Point {
  const s = 1 - t
  return {
    x: s * s * from.x + 2 * s * t * bend.x + t * t * to.x,
    y: s * s * from.y + 2 * s * t * bend.y + t * t * to.y,
  }
}

/** The minimum distance in pixels between a message dot and a card. */
const CLEAR = 14
const CLEAR_SHARE_MAX = 0.35
const CLEAR_SHARE_OF_ARC = 0.14

/** Places a dot on a curve, and keeps it clear of the cards at both ends. */
export function dotPositionOnCurve(curve: QuadraticBezierCurve, t: number, scale = 1): Point {
  const { from, bend, to } = curve
  const isArc = from.y === to.y && bend.y !== from.y
  const across = from.y === to.y ? Math.abs(to.x - from.x) : Math.abs(to.y - from.y)
  const clear = isArc ? CLEAR_SHARE_OF_ARC : Math.min(CLEAR_SHARE_MAX, (CLEAR * scale) / Math.max(1, across))
  return pointOnCurve(curve, clear + t * (1 - 2 * clear))
}

export const curveToSvgPath = ({ from, bend, to }: QuadraticBezierCurve): string =>
  `M${from.x} ${from.y}Q${bend.x} ${bend.y} ${to.x} ${to.y}`

/** Returns the position of a link's fault symbol, beside the line that messages use. */
export function linkFaultSymbolPosition(layout: FigureLayout, from: string, to: string): Point {
  const curve = computeMessageCurve(layout, from, to)
  const { x, y } = pointOnCurve(curve, 0.5)
  if (curve.from.x === curve.to.x) return { x: x + (curve.from.y < curve.to.y ? -28 : 28) * layout.scale, y }
  return { x, y: y + (curve.from.x < curve.to.x ? 18 : -18) * layout.scale }
}

/**
 * Returns the position of the cross on a cut link. It is closer to the coordinator or client, so that it
 * avoids the arcs between servers.
 */
export function cutLinkMarkerPosition(layout: FigureLayout, from: string, to: string): Point {
  const pull = (name: string) => [0.32, 0, 0.12][layout.boxes.get(name)?.row ?? 1] ?? 0
  return pointOnCurve(computeMessageCurve(layout, from, to), 0.5 - pull(from) + pull(to))
}
