/** Places the messages of a picture on their curves, and their labels where they cover nothing. */
import { areNeighbours, curveBetween, type Layout, type Point, pointOnCurve } from './layout.ts'
import type { Link, Message, Picture } from './picture.ts'
import { LINE_HEIGHT, textWidth, wrapText } from './rows.ts'

export interface PlacedMessage extends Point {
  readonly message: Message
  /** The number of further messages that are at the same place, and are not drawn. */
  coveredCount: number
  /** The lines of its label, and their centre relative to the message. Null if there is no room. */
  label: (Point & { readonly lines: readonly string[] }) | null
}

interface Rect extends Point {
  readonly width: number
  readonly height: number
}

export const MESSAGE_RADIUS = 11
const LABEL_WIDTH_MAX = 120
const LABEL_LINES_MAX = 3
/** The space between a label and its message, and in total between a label and two neighbouring boxes. */
const LABEL_GAP = { x: 3, y: 1, toBoxes: 2 }
/** The side of the square around a message that no label may cover. */
const MESSAGE_SQUARE_SIZE = 2 * MESSAGE_RADIUS - 2
/** The largest share of a curve that a message leaves free at each end. */
const END_MARGIN_MAX = 0.3
/** A message covers another one whose centre is nearer than this. */
const COVER_DISTANCE = { dot: 4, sign: MESSAGE_RADIUS / 2 }
/** The distance from the middle of a link down to its first text. */
const LINK_TEXT_DROP = 20

/** Places the messages and their labels. A message from or to a machine that is not drawn is left out. */
export function placeMessages(
  { messages, links }: Pick<Picture, 'messages' | 'links'>,
  layout: Layout,
): readonly PlacedMessage[] {
  const placed: PlacedMessage[] = []
  for (const message of messages) {
    const from = layout.boxes.get(message.from)
    const to = layout.boxes.get(message.to)
    if (from === undefined || to === undefined) continue
    const curve = curveBetween(layout, from, to)
    // A message keeps clear of the boxes at both ends.
    const length = Math.hypot(curve.to.x - curve.from.x, curve.to.y - curve.from.y)
    const endMargin = message.sign === '' ? 0 : Math.min(END_MARGIN_MAX, MESSAGE_RADIUS / length)
    const { x, y } = pointOnCurve(curve, endMargin + message.share * (1 - 2 * endMargin))
    const covering = placed.find((other) => covers(other, { message, x, y }))
    // The selected message is always drawn.
    if (covering === undefined || message.control?.isOn)
      placed.push({ message, x, y, coveredCount: 0, label: null })
    else covering.coveredCount++
  }
  const taken: Rect[] = [
    ...layout.boxes.values(),
    ...layout.logTable,
    ...links.flatMap((link) => placeLinkTexts(link, layout)),
    ...placed.map(({ x, y }) => ({ x, y, width: MESSAGE_SQUARE_SIZE, height: MESSAGE_SQUARE_SIZE })),
  ]
  for (const each of placed) each.label = claimRoomForLabel(each, layout, taken)
  return placed
}

/** Only messages with the same direction cover each other, and a dot never covers a message with a sign. */
function covers(upper: PlacedMessage, lower: Point & { readonly message: Message }): boolean {
  if (upper.message.from !== lower.message.from || upper.message.to !== lower.message.to) return false
  const distance = Math.hypot(upper.x - lower.x, upper.y - lower.y)
  if (upper.message.sign !== '') return distance < COVER_DISTANCE.sign
  return lower.message.sign === '' && distance < COVER_DISTANCE.dot
}

/** Places the texts of a link beneath its middle. */
export function placeLinkTexts(
  { from, to, texts = [] }: Link,
  layout: Layout,
): (Rect & { readonly text: string })[] {
  const a = layout.boxes.get(from)
  const b = layout.boxes.get(to)
  if (a === undefined || b === undefined) return []
  const { x, y } = pointOnCurve(curveBetween(layout, a, b), 0.5)
  return texts.map((text, i) => ({
    text,
    x,
    y: y + LINK_TEXT_DROP + i * LINE_HEIGHT,
    width: textWidth(text),
    height: LINE_HEIGHT,
  }))
}

/** Returns the first free place for a message's label, and adds it to `taken`. */
function claimRoomForLabel(placed: PlacedMessage, layout: Layout, taken: Rect[]): PlacedMessage['label'] {
  const { message, coveredCount } = placed
  const from = layout.boxes.get(message.from)
  const to = layout.boxes.get(message.to)
  if (message.label === undefined || from === undefined || to === undefined) return null
  const isBetweenNeighbours = !layout.isRing && areNeighbours(from, to)
  const widthMax = isBetweenNeighbours
    ? Math.abs(from.x - to.x) - from.width - LABEL_GAP.toBoxes
    : LABEL_WIDTH_MAX
  const text = coveredCount === 0 ? message.label : `${message.label} +${coveredCount}`
  const lines = wrapText(text, widthMax).slice(0, LABEL_LINES_MAX)
  const width = Math.max(...lines.map((line) => textWidth(line)))
  const height = LINE_HEIGHT * lines.length
  const right = MESSAGE_RADIUS + LABEL_GAP.x + width / 2
  const down = MESSAGE_RADIUS + LABEL_GAP.y + height / 2
  const middle = (from.x + to.x) / 2 - placed.x
  const candidateOffsets = isBetweenNeighbours
    ? [
        [middle, -down],
        [middle, down],
      ]
    : [
        [right, 0],
        [-right, 0],
        [0, -down],
        [0, down],
      ]
  for (const [x = 0, y = 0] of candidateOffsets) {
    const rect = { x: placed.x + x, y: placed.y + y, width, height }
    const isInside = rect.x >= width / 2 && rect.x <= layout.width - width / 2 && rect.y >= height / 2
    if (!isInside || taken.some((other) => overlap(rect, other))) continue
    taken.push(rect)
    return { x, y, lines }
  }
  return null
}

const overlap = (a: Rect, b: Rect): boolean =>
  Math.abs(a.x - b.x) < (a.width + b.width) / 2 && Math.abs(a.y - b.y) < (a.height + b.height) / 2
