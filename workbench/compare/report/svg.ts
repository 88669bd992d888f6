/**
 * The elements of a chart. They use only attributes, and no style sheet, so that every program that reads SVG
 * draws them in the same way.
 */
import { escapeLines, shortEscape } from '../../../protocol/escape-text.ts'
import { escapeHtml } from '../../sim/checker/explain/text.ts'
import { wrapText } from './wrap-text.ts'

export const TEXT_COLOUR = '#18212b'
export const DIM_TEXT_COLOUR = '#5a6672'
export const GRID_COLOUR = '#dfe3e8'
export const WARNING_COLOUR = '#b3270b'
/** The approximate width of one character of the normal text, in pixels. */
export const SVG_CHARACTER_WIDTH_PX = 6.6

export type SvgPoint = readonly [x: number, y: number]
type Attributes = Readonly<Record<string, string | number>>

function element(name: string, attributes: Attributes, content = ''): string {
  const list = Object.entries(attributes).map(
    ([key, value]) => ` ${key}="${typeof value === 'number' ? rounded(value) : escapeXml(value)}"`,
  )
  return content === '' ? `<${name}${list.join('')}/>` : `<${name}${list.join('')}>${content}</${name}>`
}

/** XML has no notation for most control characters and for these others, so they are shown as escapes. */
const escapeXml = (text: string): string =>
  escapeHtml(escapeLines(text).replace(/[\p{Cs}\ufffe\uffff]/gu, shortEscape))

const rounded = (value: number) => Math.round(value * 100) / 100

/** @param description - describes the drawing for readers who cannot see it. */
export function svgDocument(
  description: string,
  [width, height]: SvgPoint,
  parts: readonly string[],
): string {
  const attributes = {
    xmlns: 'http://www.w3.org/2000/svg',
    viewBox: `0 0 ${width} ${height}`,
    width,
    height,
    role: 'img',
    'aria-label': description,
    'font-family': 'Helvetica, Arial, Liberation Sans, sans-serif',
    'font-size': 12,
  }
  const background = element('rect', { width, height, fill: '#fff' })
  return `${element('svg', attributes, ['', background, ...parts, ''].join('\n'))}\n`
}

export const svgTranslate = ([x, y]: SvgPoint, parts: readonly string[]): string =>
  element('g', { transform: `translate(${rounded(x)} ${rounded(y)})` }, parts.join(''))

export const svgText = ([x, y]: SvgPoint, text: string, attributes: Attributes = {}): string =>
  element('text', { x, y, fill: DIM_TEXT_COLOUR, ...attributes }, escapeXml(text))

const pathOf = (positions: readonly SvgPoint[]) =>
  positions.map(([x, y], i) => `${i === 0 ? 'M' : 'L'}${rounded(x)} ${rounded(y)}`).join('')

export const svgLine = (
  positions: readonly SvgPoint[],
  stroke: string,
  attributes: Attributes = {},
): string => element('path', { d: pathOf(positions), fill: 'none', stroke, ...attributes })

const svgFilledArea = (positions: readonly SvgPoint[], fill: string, attributes: Attributes = {}): string =>
  element('path', { d: `${pathOf(positions)}Z`, fill, ...attributes })

export const svgRect = ([left, top]: SvgPoint, [right, bottom]: SvgPoint, attributes: Attributes): string =>
  element('rect', { x: left, y: top, width: right - left, height: bottom - top, ...attributes })

/** The colour and the marker of a line. Colour is never the only cue. */
export interface SeriesStyle {
  readonly colour: string
  /** The marker is a regular polygon with this many corners, turned by this share of a full circle. */
  readonly corners: number
  readonly turn: number
}

/** The colours are darker variants of the Okabe-Ito palette, which colour-blind readers can tell apart. */
export const SERIES_STYLES: readonly SeriesStyle[] = [
  { colour: '#0063a6', corners: 12, turn: 0 },
  { colour: '#c24a00', corners: 4, turn: 1 / 8 },
  { colour: '#d39a00', corners: 4, turn: 0 },
  { colour: '#009268', corners: 3, turn: 0 },
  { colour: '#b8529a', corners: 3, turn: 1 / 2 },
  { colour: '#33383f', corners: 5, turn: 0 },
]

/** A polygon with few corners looks smaller, so its radius grows by `extraRadius` divided by its corners. */
const MARKER = { radius: 3.2, extraRadius: 5 }
const CROSS_HALF_WIDTH = 4

export function svgMarker(
  [x, y]: SvgPoint,
  { colour, corners, turn }: SeriesStyle,
  { isHollow = false, scale = 1 } = {},
): string {
  const radius = scale * (MARKER.radius + MARKER.extraRadius / corners)
  const positions = Array.from({ length: corners }, (_, i): SvgPoint => {
    const angle = 2 * Math.PI * (turn + i / corners)
    return [x + radius * Math.sin(angle), y - radius * Math.cos(angle)]
  })
  return svgFilledArea(positions, isHollow ? '#fff' : colour, { stroke: colour })
}

/** Draws the mark of a prediction. */
export function svgCross([x, y]: SvgPoint, colour: string): string {
  const dx = CROSS_HALF_WIDTH
  const diagonal = (dy: number) => `M${rounded(x - dx)} ${rounded(y - dy)}l${2 * dx} ${2 * dy}`
  return element('path', { d: diagonal(dx) + diagonal(-dx), stroke: colour, 'stroke-width': 1.4 })
}

/** Breaks a text into lines that fit into this many pixels. */
export const wrapTextToPixelWidth = (text: string, width: number): string[] =>
  wrapText(text, width / SVG_CHARACTER_WIDTH_PX)
