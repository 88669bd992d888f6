/**
 * The elements of a chart. They use only attributes, and no style sheet, so that every program that reads SVG
 * draws them in the same way.
 */
import { escapeHtml } from '../../sim/checker/explain/text.ts'

export const INK = '#18212b'
export const DIM = '#5a6672'
export const GRID = '#dfe3e8'
export const ALARM = '#b3270b'
/** The approximate width of one character of the normal text, in pixels. */
export const CHARACTER = 6.6

export type Position = readonly [x: number, y: number]
type Attributes = Readonly<Record<string, string | number>>

function element(name: string, attributes: Attributes, content = ''): string {
  const list = Object.entries(attributes).map(
    ([key, value]) => ` ${key}="${typeof value === 'number' ? rounded(value) : escapeHtml(value)}"`,
  )
  return content === '' ? `<${name}${list.join('')}/>` : `<${name}${list.join('')}>${content}</${name}>`
}

const rounded = (value: number) => Math.round(value * 100) / 100

/** @param about - describes the drawing for readers who cannot see it. */
export function picture(about: string, [width, height]: Position, parts: readonly string[]): string {
  const attributes = {
    xmlns: 'http://www.w3.org/2000/svg',
    viewBox: `0 0 ${width} ${height}`,
    width,
    height,
    role: 'img',
    'aria-label': about,
    'font-family': 'Helvetica, Arial, Liberation Sans, sans-serif',
    'font-size': 12,
  }
  const background = element('rect', { width, height, fill: '#fff' })
  return `${element('svg', attributes, ['', background, ...parts, ''].join('\n'))}\n`
}

export const moved = ([x, y]: Position, parts: readonly string[]): string =>
  element('g', { transform: `translate(${rounded(x)} ${rounded(y)})` }, parts.join(''))

export const text = ([x, y]: Position, words: string, attributes: Attributes = {}): string =>
  element('text', { x, y, fill: DIM, ...attributes }, escapeHtml(words))

const pathOf = (positions: readonly Position[]) =>
  positions.map(([x, y], i) => `${i === 0 ? 'M' : 'L'}${rounded(x)} ${rounded(y)}`).join('')

export const line = (positions: readonly Position[], stroke: string, attributes: Attributes = {}): string =>
  element('path', { d: pathOf(positions), fill: 'none', stroke, ...attributes })

export const area = (positions: readonly Position[], fill: string, attributes: Attributes = {}): string =>
  element('path', { d: `${pathOf(positions)}Z`, fill, ...attributes })

export const box = ([left, top]: Position, [right, bottom]: Position, attributes: Attributes): string =>
  element('rect', { x: left, y: top, width: right - left, height: bottom - top, ...attributes })

/** The colour and the mark of a line. Colour is never the only cue. */
export interface Look {
  readonly colour: string
  /** The mark is a regular polygon with this many corners, turned by this share of a full circle. */
  readonly corners: number
  readonly turn: number
}

/** The colours are darker variants of the Okabe-Ito palette, which colour-blind readers can tell apart. */
export const LOOKS: readonly Look[] = [
  { colour: '#0063a6', corners: 12, turn: 0 },
  { colour: '#c24a00', corners: 4, turn: 1 / 8 },
  { colour: '#d39a00', corners: 4, turn: 0 },
  { colour: '#009268', corners: 3, turn: 0 },
  { colour: '#b8529a', corners: 3, turn: 1 / 2 },
  { colour: '#33383f', corners: 5, turn: 0 },
]

export function mark([x, y]: Position, { colour, corners, turn }: Look, isHollow = false): string {
  const radius = 3.2 + 5 / corners
  const positions = Array.from({ length: corners }, (_, i): Position => {
    const angle = 2 * Math.PI * (turn + i / corners)
    return [x + radius * Math.sin(angle), y - radius * Math.cos(angle)]
  })
  return area(positions, isHollow ? '#fff' : colour, { stroke: colour })
}

/** Draws the mark of a prediction. */
export function cross([x, y]: Position, colour: string): string {
  const stroke = (dy: number) => `M${rounded(x - 4)} ${rounded(y - dy)}l8 ${2 * dy}`
  return element('path', { d: stroke(4) + stroke(-4), stroke: colour, 'stroke-width': 1.4 })
}

/** Breaks a text into lines that fit into this many pixels. */
export function wrapped(words: string, width: number): string[] {
  const lines: string[] = []
  for (const word of words.split(/\s+/)) {
    const last = lines.at(-1)
    if (last !== undefined && (last.length + 1 + word.length) * CHARACTER <= width)
      lines[lines.length - 1] = `${last} ${word}`
    else lines.push(word)
  }
  return lines
}
