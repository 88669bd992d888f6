/** Places rows of items inside a given width. Sizes are in picture units, and the font size is 12. */
import type { Item, Row } from './picture.ts'

export interface PlacedItem {
  readonly item: Item
  /** The centre of the item. */
  readonly x: number
  readonly y: number
  readonly width: number
  readonly height: number
  /** The distance from a branch up to its parent, or 0 for any other item. */
  readonly rise: number
}

export const LINE_HEIGHT = 15
export const VALUE_SIZE = 28
const VALUE_CHARACTERS_MAX = 6
const INDENT = 16
const GAP = { x: 4, y: 3, belowText: 1 }
const CHARACTER_WIDTH = { narrow: 4.2, usual: 7.6, wide: 11.4 }
const BOLD_WIDTH_FACTOR = 1.12
/** The text of a value is larger than other text, by `fontScale`. */
const VALUE = { padding: 10, fontScale: 1.25, gapBelow: 2 }
const ENTRY = { widthMin: 18, padding: 4, height: 20 }
const BAR = { widthMax: 72, margin: 8, height: 7 }
const BUTTON = { padding: 12, height: 26 }

/** Estimates the width of a text in a wide font. An exact measurement would need a browser. */
export function textWidth(text: string, isBold = false): number {
  let width = 0
  for (const character of text) width += characterWidth(character)
  return width * (isBold ? BOLD_WIDTH_FACTOR : 1)
}

export const entryWidth = (text: string): number =>
  Math.max(ENTRY.widthMin, ENTRY.padding + textWidth(text, true))

function characterWidth(character: string): number {
  if (/[iljtfr.,:;'/ ]/.test(character)) return CHARACTER_WIDTH.narrow
  return /[mwMW%→…]/.test(character) ? CHARACTER_WIDTH.wide : CHARACTER_WIDTH.usual
}

/** Breaks a text into lines: between words, and within a word only if the word exceeds a line. */
export function wrapText(text: string, width: number, isBold = false): string[] {
  const lines = ['']
  const fits = (line: string) => textWidth(line.trimEnd(), isBold) <= width
  for (const word of text.split(/(?<=[ -])/)) {
    if (lines.at(-1) !== '' && !fits(lines.at(-1) + word)) lines.push('')
    for (const character of word) {
      if (!fits(lines.at(-1) + character)) lines.push('')
      lines[lines.length - 1] += character
    }
  }
  return lines.map((line) => line.trimEnd())
}

/** Returns the item as it is drawn. A long text becomes several items, and a long value is shortened. */
function piecesOf(item: Item, width: number): readonly Item[] {
  if (item.type === 'text') return wrapText(item.text, width, item.isBold).map((text) => ({ ...item, text }))
  if (item.type !== 'value' || item.text.length <= VALUE_CHARACTERS_MAX) return [item]
  return [{ ...item, text: `${item.text.slice(0, VALUE_CHARACTERS_MAX - 1)}…`, hint: item.text }]
}

function sizeOf(item: Item, width: number): readonly [width: number, height: number] {
  switch (item.type) {
    case 'text':
      return [item.width ?? textWidth(item.text, item.isBold), LINE_HEIGHT]
    case 'value':
      return [
        Math.max(VALUE_SIZE, VALUE.padding + VALUE.fontScale * textWidth(item.text, true)),
        VALUE_SIZE + (item.note === undefined ? VALUE.gapBelow : LINE_HEIGHT),
      ]
    case 'entry':
      return [item.width ?? entryWidth(item.text), ENTRY.height]
    case 'bar':
      return [Math.min(width - BAR.margin, BAR.widthMax), BAR.height]
    case 'button':
      return [BUTTON.padding + textWidth(item.text), BUTTON.height]
    case 'branch':
      return [INDENT * item.depth, 0]
  }
}

/**
 * Places rows from the top down. The middle of the width is at x = 0, and the top is at y = 0. A row is
 * centred, unless it belongs to a tree or `isFlushLeft` is set.
 */
export function placeRows(
  rows: readonly Row[],
  width: number,
  isFlushLeft = false,
): { readonly items: readonly PlacedItem[]; readonly height: number } {
  const items: PlacedItem[] = []
  // This holds the lower edge of the latest row at each depth of a tree. A child's branch begins there.
  const parentYs: number[] = []
  let top = 0
  for (const row of rows) {
    const [first] = row
    const isInTree = first?.type === 'branch'
    const indent = first?.type === 'branch' ? INDENT * first.depth + GAP.x : 0
    const margin = isInTree ? GAP.x : 0
    const pieces = row.flatMap((item) => piecesOf(item, width - margin - indent))
    for (const [i, line] of breakIntoLines(pieces, width - margin, indent).entries()) {
      const sizes = line.map((item) => sizeOf(item, width))
      const height = Math.max(...sizes.map(([, each]) => each))
      const used = sizes.reduce((sum, [each]) => sum + each + GAP.x, -GAP.x)
      const hasNotes = line.some((item) => item.type === 'value' && item.note !== undefined)
      const y = top + (hasNotes ? VALUE_SIZE : height) / 2
      const isCentred = !isInTree && !isFlushLeft
      const hangingIndent = i > 0 ? indent : 0
      let left = isCentred ? -used / 2 : margin - width / 2 + hangingIndent
      for (const item of line) {
        const [itemWidth, itemHeight] = sizeOf(item, width)
        const rise = item.type === 'branch' ? y - (parentYs[item.depth - 1] ?? y) : 0
        if (item.type === 'branch') parentYs[item.depth] = y + LINE_HEIGHT / 2
        items.push({ item, x: left + itemWidth / 2, y, width: itemWidth, height: itemHeight, rise })
        left += itemWidth + GAP.x
      }
      top += height + (line.every(({ type }) => type === 'text') ? GAP.belowText : GAP.y)
    }
  }
  return { items, height: top }
}

/** Breaks a row into lines. All lines but the first leave `indent` free at their left. */
function breakIntoLines(items: readonly Item[], width: number, indent: number): Item[][] {
  const lines: Item[][] = []
  let used = Infinity // The first item thus begins a line.
  for (const item of items) {
    const [itemWidth] = sizeOf(item, width)
    if (used + itemWidth > width) {
      used = lines.length === 0 ? 0 : indent
      lines.push([])
    }
    lines.at(-1)?.push(item)
    used += itemWidth + GAP.x
  }
  return lines
}
