/**
 * Groups message dots that are close together, and positions their labels so that nothing overlaps. The
 * functions are pure, and cheap enough to run in every frame.
 */
import type { Point } from './geometry.ts'

export interface Rect {
  readonly left: number
  readonly top: number
  readonly right: number
  readonly bottom: number
}

export type LabelSide = 'above' | 'below' | 'right' | 'left'

export interface Size {
  readonly width: number
  readonly height: number
}

export interface UnplacedMessageDot extends Point {
  /** The sender and receiver of the message. Only messages with the same pair are grouped. */
  readonly way: string
  /** True if the visitor has selected the message. It is then never hidden behind another one. */
  readonly chosen: boolean
  /**
   * Returns the size of the dot's label, or null if it has none. If `several` is true, the label also counts
   * the messages hidden behind this dot.
   */
  readonly label: (several: boolean) => Size | null
  /** The sides on which the label may be drawn, best first. */
  readonly sides: readonly LabelSide[]
  /**
   * If the label is drawn above or below the dot, it is shifted sideways to stay between these x coordinates.
   */
  readonly between: readonly [left: number, right: number] | null
}

export interface MessageDotLayout {
  /** The number of dots hidden behind this dot, or null if this dot is hidden itself. */
  readonly behind: number | null
  /** The centre of the label, relative to the dot. Null if there is no room for a label. */
  readonly label: Point | null
}

const CLOSE = 13
const REACH = 7
const APART = 3

export function arrangeMessageDotsAndLabels(
  dots: readonly UnplacedMessageDot[],
  obstacles: readonly Rect[],
  width: number,
  scale = 1,
): readonly MessageDotLayout[] {
  const reach = REACH * scale
  const leaders = leadersOf(dots)
  const behind = new Map<number, number>()
  for (const leader of leaders) behind.set(leader, (behind.get(leader) ?? -1) + 1)
  const taken = [...obstacles]
  const own = new Map<number, Rect>()
  for (const [i, dot] of dots.entries()) {
    if (!behind.has(i)) continue
    const rect = rectCentredOn(dot, 2 * reach, 2 * reach)
    own.set(i, rect)
    taken.push(rect)
  }
  return dots.map((dot, i) => {
    const others = behind.get(i)
    if (others === undefined) return { behind: null, label: null }
    const size = dot.label(others > 0)
    const label =
      size === null ? null : labelPosition(dot, size, { taken, own: own.get(i) ?? null, width, reach })
    return { behind: others, label }
  })
}

/**
 * Message dots that are close together are drawn as one. For each dot, returns the index of the dot that is
 * drawn for its group. For most dots, that is the dot itself.
 */
function leadersOf(dots: readonly UnplacedMessageDot[]): readonly number[] {
  const byWay = new Map<string, number[]>()
  return dots.map((dot, i) => {
    const leaders = byWay.get(dot.way) ?? []
    byWay.set(dot.way, leaders)
    const leader = leaders.find((other) => isClose(dots[other], dot))
    if (leader !== undefined && !dot.chosen) return leader
    leaders.push(i)
    return i
  })
}

const isClose = (a: UnplacedMessageDot | undefined, b: UnplacedMessageDot): boolean =>
  a !== undefined && !a.chosen && Math.abs(a.x - b.x) < CLOSE && Math.abs(a.y - b.y) < CLOSE

interface Room {
  readonly taken: Rect[]
  /** The rectangle of the dot itself, which its own label may overlap. */
  readonly own: Rect | null
  /** The radius of a dot. */
  readonly reach: number
  readonly width: number
}

/** Finds the first free position for a label, and marks it as taken. */
function labelPosition(
  dot: UnplacedMessageDot,
  size: Size,
  { taken, own, width, reach }: Room,
): Point | null {
  for (const side of dot.sides) {
    const from = offset(dot, size, side, reach)
    const rect = rectCentredOn({ x: dot.x + from.x, y: dot.y + from.y }, size.width, size.height)
    if (rect.left < 0 || rect.right > width) continue
    if (taken.some((other) => other !== own && meet(rect, other))) continue
    taken.push(rect)
    return from
  }
  return null
}

function offset(
  { x, between }: UnplacedMessageDot,
  { width, height }: Size,
  side: LabelSide,
  reach: number,
): Point {
  if (side === 'right' || side === 'left') {
    const aside = reach + APART + width / 2
    return { x: side === 'right' ? aside : -aside, y: 0 }
  }
  const up = reach + APART + height / 2
  const [left, right] = between ?? [-Infinity, Infinity]
  const centre = Math.max(left + width / 2, Math.min(right - width / 2, x))
  return { x: centre - x, y: side === 'above' ? -up : up }
}

export const rectCentredOn = ({ x, y }: Point, width: number, height: number): Rect => ({
  left: x - width / 2,
  right: x + width / 2,
  top: y - height / 2,
  bottom: y + height / 2,
})

const meet = (a: Rect, b: Rect): boolean =>
  a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom

/**
 * Wraps text between words. A word is split only if it is longer than a line. Returns at most `linesMax`
 * lines; the last one indicates any omitted text.
 */
export function wrapLabelText(
  text: string,
  { characters, linesMax }: { characters: number; linesMax: number },
) {
  const lines: string[] = []
  for (const word of text.split(/(?<=[,-])|\s+/).filter((part) => part !== '')) {
    const last = lines.at(-1)
    const joined = last === undefined ? word : last.endsWith('-') ? last + word : `${last} ${word}`
    if (last !== undefined && joined.length <= characters && !last.endsWith(','))
      lines[lines.length - 1] = joined
    else lines.push(word)
  }
  const kept = lines.slice(0, linesMax)
  const cut = kept.map((line) => (line.length > characters ? `${line.slice(0, characters - 1)}…` : line))
  if (lines.length > linesMax) cut[linesMax - 1] = '…'
  return cut
}
