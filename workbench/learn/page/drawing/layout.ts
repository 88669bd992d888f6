/** Places the machines of a picture, and computes the curves along which messages travel. */
import type { Machine, MachineKind, Picture } from './picture.ts'
import { type PlacedItem, placeRows } from './rows.ts'

export interface Point {
  readonly x: number
  readonly y: number
}

/** A quadratic Bézier curve. `bend` is its control point. */
export interface Curve {
  readonly from: Point
  readonly bend: Point
  readonly to: Point
}

export interface Box {
  readonly machine: Machine
  /** The centre of the box. */
  readonly x: number
  readonly y: number
  readonly width: number
  readonly height: number
  /** Its position in its row of boxes, from 0. */
  readonly column: number
  /** Its content, relative to its centre. */
  readonly items: readonly PlacedItem[]
}

/** The heights of the boxes of each kind, and of each server's rows in the log table. */
export type Heights = Readonly<Record<MachineKind | 'logRows', number>>

export interface Layout {
  readonly width: number
  readonly height: number
  readonly isRing: boolean
  readonly boxes: ReadonlyMap<string, Box>
  /** The content of the log table, which shows the logs of a ring's servers. Other layouts have none. */
  readonly logTable: readonly PlacedItem[]
  readonly heights: Heights
}

export interface LayoutOptions {
  /** Whether the picture must be readable in little width, as on a phone or in one of several columns. */
  readonly isNarrow: boolean
  /**
   * The minimum heights. Pass the result of `heightsForAll`, so that boxes keep their size in a scenario.
   */
  readonly heights?: Heights | undefined
}

/** The width that a narrow picture may fill. A race has widths of its own. */
const NARROW_WIDTH = 360
const MARGIN = 4
const PADDING = 6
const HEIGHTS_MIN: Heights = { server: 76, coordinator: 30, client: 44, logRows: 0 }
const RACE_HEIGHTS_MIN: Heights = { ...HEIGHTS_MIN, server: 0, client: 28 }

/** The size and arrangement of the boxes of one kind. `gap` is the least space between two of them. */
interface Shape {
  readonly width: number
  readonly gap: number
  readonly perRow: number
}

/** The shape of a kind of machine that a layout never has. */
const UNUSED_SHAPE: Shape = { width: 0, gap: 0, perRow: 1 }
/** Boxes that are placed to scale are narrow, which leaves room for the distances between them. */
const TO_SCALE_SHAPE: Shape = { width: 68, gap: 0, perRow: 3 }

function shapesOf({ layout, isDetailed, machines }: Picture, isNarrow: boolean): Record<MachineKind, Shape> {
  const serverCount = machines.filter(({ kind }) => kind === 'server').length
  if (machines.some(({ place }) => place !== undefined))
    return { server: TO_SCALE_SHAPE, coordinator: UNUSED_SHAPE, client: TO_SCALE_SHAPE }
  if (layout === 'race')
    return {
      server: { width: 84, gap: isNarrow ? 14 : 50, perRow: 4 },
      coordinator: UNUSED_SHAPE,
      client: { width: 112, gap: 6, perRow: 2 },
    }
  if (isDetailed)
    return isNarrow
      ? {
          server: { width: 152, gap: 48, perRow: 2 },
          coordinator: { width: 152, gap: 8, perRow: 3 },
          client: { width: 172, gap: 8, perRow: 2 },
        }
      : {
          server: { width: 156, gap: 64, perRow: 6 },
          coordinator: { width: 156, gap: 40, perRow: 5 },
          client: { width: 190, gap: 12, perRow: 6 },
        }
  if (layout === 'tree')
    return {
      server: { width: serverCount === 1 ? 340 : 220, gap: isNarrow ? 28 : 56, perRow: 2 },
      coordinator: UNUSED_SHAPE,
      client: { width: 124, gap: 6, perRow: 4 },
    }
  return isNarrow
    ? {
        server: { width: serverCount > 2 ? 84 : 108, gap: 50, perRow: 3 },
        coordinator: { width: 190, gap: 12, perRow: 3 },
        client: { width: 150, gap: 12, perRow: 3 },
      }
    : {
        server: { width: 108, gap: 72, perRow: 6 },
        coordinator: { width: serverCount > 2 ? 150 : 190, gap: 24, perRow: 5 },
        client: { width: 160, gap: 12, perRow: 6 },
      }
}

export function layOut(picture: Picture, options: LayoutOptions): Layout {
  return picture.layout === 'ring' ? layOutRing(picture, options) : layOutRows(picture, options)
}

/** Returns the heights that are enough for all these pictures. */
export function heightsForAll(pictures: readonly Picture[], isNarrow: boolean): Heights | undefined {
  return pictures.reduce<Heights | undefined>(
    (heights, picture) => layOut(picture, { isNarrow, heights }).heights,
    undefined,
  )
}

const RACE_WIDTH = { narrow: 224, wide: 360 }
const WIDTH_MIN = { upToTwoMachines: 224, moreMachines: 470 }
/** The box of a single coordinator that has nothing to show. It stands between the two clients. */
const PLAIN_COORDINATOR = { width: 96, gap: 12 }
/** The space between two rows of boxes, through which messages travel. */
const ROW_GAP = { race: 26, cluster: 50 }
/** The space above the servers, in which a message arches over the servers between its two ends. */
const ARCH_ROOM = { narrowRace: 16, other: 34 }

const machinesOfKind = ({ machines }: Picture, kind: MachineKind): Machine[] =>
  machines.filter((machine) => machine.kind === kind)

function pictureWidth(picture: Picture, isNarrow: boolean): number {
  if (picture.layout === 'race') return isNarrow ? RACE_WIDTH.narrow : RACE_WIDTH.wide
  const shapes = shapesOf(picture, isNarrow)
  const rowWidths = (['server', 'client', 'coordinator'] as const).map((kind) => {
    const { width, gap, perRow } = shapes[kind]
    return Math.min(machinesOfKind(picture, kind).length, perRow) * (width + gap) - gap + 2 * MARGIN
  })
  const widthMin = picture.machines.length > 2 ? WIDTH_MIN.moreMachines : WIDTH_MIN.upToTwoMachines
  const fullWidth = Math.max(widthMin, ...rowWidths)
  return isNarrow ? Math.min(NARROW_WIDTH, fullWidth) : fullWidth
}

/** Stacks the coordinators, the servers and the clients, from the top down. */
function layOutRows(picture: Picture, { isNarrow, heights: heightsMin }: LayoutOptions): Layout {
  const isRace = picture.layout === 'race'
  const shapes = shapesOf(picture, isNarrow)
  const width = pictureWidth(picture, isNarrow)
  const rowGap = isRace ? ROW_GAP.race : ROW_GAP.cluster
  const coordinators = machinesOfKind(picture, 'coordinator')
  const isCoordinatorBetweenClients =
    coordinators.length === 1 &&
    machinesOfKind(picture, 'client').length === 2 &&
    coordinators[0]?.rows.length === 1
  const hasCoordinatorRow = coordinators.length > 0 && !isCoordinatorBetweenClients
  const needsArchRoom = !hasCoordinatorRow && machinesOfKind(picture, 'server').length > 2
  const kinds: MachineKind[] = hasCoordinatorRow ? ['coordinator', 'server', 'client'] : ['server', 'client']

  const heights = { ...(heightsMin ?? (isRace ? RACE_HEIGHTS_MIN : HEIGHTS_MIN)) }
  const boxes = new Map<string, Box>()
  let top = MARGIN
  if (needsArchRoom) top += isRace && isNarrow ? ARCH_ROOM.narrowRace : ARCH_ROOM.other
  for (const kind of kinds) {
    const machines = machinesOfKind(picture, kind)
    if (machines.length === 0) continue
    const sharesRow = kind === 'client' && isCoordinatorBetweenClients
    const grid = placeGrid(machines, shapes[kind], {
      top,
      width,
      reservedWidth: sharesRow ? PLAIN_COORDINATOR.width + PLAIN_COORDINATOR.gap : 0,
      boxHeightMin: heights[kind],
      rowGap: kind === 'server' ? rowGap : PADDING,
    })
    for (const box of grid.boxes) boxes.set(box.machine.name, box)
    heights[kind] = grid.boxHeight
    top += grid.height + rowGap
  }
  const bottom = top - rowGap
  for (const machine of isCoordinatorBetweenClients ? coordinators : [])
    boxes.set(machine.name, plainCoordinatorBox(machine, { x: width / 2, y: bottom - heights.client / 2 }))
  return { width, height: bottom + MARGIN, isRing: false, boxes, logTable: [], heights }
}

interface GridArea {
  readonly top: number
  readonly width: number
  /** The part of the width that stays free between the boxes. */
  readonly reservedWidth: number
  readonly boxHeightMin: number
  readonly rowGap: number
}

/** Places machines of one kind in centred rows of equal boxes. */
function placeGrid(
  machines: readonly Machine[],
  shape: Shape,
  { top, width, reservedWidth, boxHeightMin, rowGap }: GridArea,
): { readonly boxes: readonly Box[]; readonly boxHeight: number; readonly height: number } {
  const rowCount = Math.ceil(machines.length / shape.perRow)
  const perRow = Math.ceil(machines.length / rowCount)
  const room = width - 2 * MARGIN
  const boxWidth = Math.min(shape.width, (room - reservedWidth - (perRow - 1) * shape.gap) / perRow)
  const contents = machines.map((machine) => ({ machine, ...placeRows(machine.rows, boxWidth - PADDING) }))
  const boxHeight = Math.max(boxHeightMin, ...contents.map((content) => content.height + 2 * PADDING))
  // The pitch is the distance between the centres of two neighbours.
  const pitch = perRow === 1 ? 0 : (room - boxWidth) / (perRow - 1)
  const boxes = contents.map(({ machine, items, height: used }, i): Box => {
    const row = Math.floor(i / perRow)
    const column = i % perRow
    const countInRow = Math.min(perRow, machines.length - row * perRow)
    // The content of a server begins at the top of its box. That of any other machine is centred.
    const isServer = machine.kind === 'server'
    const shift = isServer ? PADDING + 1 - boxHeight / 2 : -used / 2
    // A last row of buttons stays at the bottom of its box, so that no button moves to where a value was.
    const endsWithButton = isServer && machine.rows.at(-1)?.[0]?.type === 'button'
    const buttonShift = endsWithButton ? boxHeight - used - 2 * PADDING : 0
    return {
      machine,
      x:
        machine.place === undefined
          ? width / 2 + (column - (countInRow - 1) / 2) * pitch
          : MARGIN + (column + 0.5) * boxWidth + machine.place * (room - countInRow * boxWidth),
      y: top + row * (boxHeight + rowGap) + boxHeight / 2,
      width: boxWidth,
      height: boxHeight,
      column,
      items: items.map((each) => ({
        ...each,
        y: each.y + shift + (each.item.type === 'button' ? buttonShift : 0),
      })),
    }
  })
  return { boxes, boxHeight, height: rowCount * boxHeight + (rowCount - 1) * rowGap }
}

function plainCoordinatorBox(machine: Machine, centre: Point): Box {
  const { width } = PLAIN_COORDINATOR
  const content = placeRows(machine.rows, width)
  const items = content.items.map((item) => ({ ...item, y: item.y - content.height / 2 }))
  return { machine, ...centre, width, height: HEIGHTS_MIN.coordinator, column: 0, items }
}

/**
 * The servers are circles whose centres lie on a ring. The ring grows beyond `radius` if there are many. A
 * curve ends `endGap` outside a circle, and `endOffsetRadians` beside the line between the two centres.
 */
const RING = {
  serverDiameter: 88,
  radius: 98,
  radiusPerServer: 26,
  margin: 10,
  endGap: 7,
  endOffsetRadians: 0.26,
}
const LOG_TABLE = { width: 250, gap: 30, gapAbove: 12, rowGap: 8 }

function layOutRing(
  { machines, logHeader = [] }: Picture,
  { isNarrow, heights = HEIGHTS_MIN }: LayoutOptions,
): Layout {
  const radius = Math.max(RING.radius, RING.radiusPerServer * machines.length)
  const angles = machines.map((_, i) => (2 * Math.PI * i) / machines.length)
  const edge = RING.serverDiameter / 2 + RING.margin
  const ringWidth = 2 * (edge + radius * Math.max(...angles.map(Math.sin)))
  const ringHeight = 2 * edge + radius * (1 - Math.min(...angles.map(Math.cos)))
  const tableWidth = isNarrow ? NARROW_WIDTH - 2 * RING.margin : LOG_TABLE.width
  const width = isNarrow ? Math.max(NARROW_WIDTH, ringWidth) : ringWidth + LOG_TABLE.gap + tableWidth
  const boxes = machines.map((machine, column): [string, Box] => {
    const { items, height } = placeRows(machine.rows, RING.serverDiameter)
    const angle = angles[column] ?? 0
    const x = (isNarrow ? width : ringWidth) / 2 + radius * Math.sin(angle)
    const y = edge + radius * (1 - Math.cos(angle))
    const content = items.map((item) => ({ ...item, y: item.y - height / 2 }))
    return [
      machine.name,
      { machine, x, y, width: RING.serverDiameter, height: RING.serverDiameter, column, items: content },
    ]
  })
  const logs = machines.map(({ logRows = [] }) => placeRows(logRows, tableWidth, true))
  const pitch = Math.max(heights.logRows, ...logs.map(({ height }) => height + LOG_TABLE.rowGap))
  const header = placeRows([logHeader], tableWidth, true)
  const tableHeight = header.height + pitch * machines.length
  const height = isNarrow ? ringHeight + LOG_TABLE.gapAbove + tableHeight : Math.max(ringHeight, tableHeight)
  const tableCentreX = isNarrow ? width / 2 : width - tableWidth / 2
  const top = isNarrow ? ringHeight + LOG_TABLE.gapAbove : (height - tableHeight) / 2
  const logTable = [header, ...logs].flatMap(({ items }, i) => {
    const rowTop = i === 0 ? top : top + header.height + (i - 1) * pitch
    return items.map((item) => ({ ...item, x: item.x + tableCentreX, y: item.y + rowTop }))
  })
  return {
    width,
    height,
    isRing: true,
    boxes: new Map(boxes),
    logTable,
    heights: { ...heights, logRows: pitch },
  }
}

/** The least distance from the side of a wide box to the end of a curve. */
const CURVE_END_INSET = 80
/** The curve between neighbours. Its drop is the distance from the top of the boxes to its ends. */
const WIRE = { dropMax: 34, dropPerHeight: 0.45, sagMax: 26, sagPerLength: 0.5 }
/** The curve that passes other boxes of a row. Its rise grows with its length, up to `riseMax`. */
const ARCH = { riseMax: 58, risePerLength: 0.22 }

export const areNeighbours = (a: Box, b: Box): boolean => a.y === b.y && Math.abs(a.column - b.column) === 1

/**
 * Returns the curve of a link or a message. It sags between neighbouring servers. If other boxes of a row
 * stand between its ends, it passes above servers, and beneath other machines. All other curves are straight.
 */
export function curveBetween({ isRing }: Layout, a: Box, b: Box): Curve {
  const withSag = (from: Point, to: Point, sag: number) => ({
    from,
    bend: { x: (from.x + to.x) / 2, y: (from.y + to.y) / 2 + sag },
    to,
  })
  if (isRing) {
    // The two directions lie side by side.
    const angle = Math.atan2(b.y - a.y, b.x - a.x)
    const onEdge = ({ x, y, width }: Box, at: number) => ({
      x: x + (width / 2 + RING.endGap) * Math.cos(at),
      y: y + (width / 2 + RING.endGap) * Math.sin(at),
    })
    return withSag(
      onEdge(a, angle - RING.endOffsetRadians),
      onEdge(b, angle + Math.PI + RING.endOffsetRadians),
      0,
    )
  }
  if (a.y !== b.y) {
    const down = Math.sign(b.y - a.y)
    // The curves to a wide box end side by side.
    const endAt = ({ x, y, width, height }: Box, other: Box, side: number) => {
      const reach = Math.max(0, width / 2 - CURVE_END_INSET)
      return { x: Math.max(x - reach, Math.min(x + reach, other.x)), y: y + (side * height) / 2 }
    }
    return withSag(endAt(a, b, down), endAt(b, a, -down), 0)
  }
  if (areNeighbours(a, b)) {
    const edge = (Math.sign(b.x - a.x) * a.width) / 2
    const y = a.y - a.height / 2 + Math.min(WIRE.dropMax, WIRE.dropPerHeight * a.height)
    const sag = Math.min(WIRE.sagMax, WIRE.sagPerLength * Math.abs(b.x - a.x - 2 * edge))
    return withSag({ x: a.x + edge, y }, { x: b.x - edge, y }, a.machine.kind === 'server' ? sag : 0)
  }
  const up = a.machine.kind === 'server' ? 1 : -1
  const y = a.y - (up * a.height) / 2
  return withSag(
    { x: a.x, y },
    { x: b.x, y },
    -up * Math.min(ARCH.riseMax, ARCH.risePerLength * Math.abs(a.x - b.x)),
  )
}

/** Returns the point that lies `share` (0 to 1) along a curve. */
export function pointOnCurve({ from, bend, to }: Curve, share: number): Point {
  const rest = 1 - share
  return {
    x: rest * rest * from.x + 2 * rest * share * bend.x + share * share * to.x,
    y: rest * rest * from.y + 2 * rest * share * bend.y + share * share * to.y,
  }
}
