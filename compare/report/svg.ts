import { escapeHtml } from '../../sim/checker/explain/text.ts'

/** The approximate width of one character. */
export const CHARACTER = 6.9

export interface Size {
  readonly width: number
  readonly height: number
}

/** Formats a coordinate with one decimal, which is precise enough. */
export const n = (value: number) => String(Math.round(value * 10) / 10)

/** @param about - describes the drawing for readers who cannot see it. */
export const svg = (about: string, { width, height }: Size, parts: readonly string[]): string =>
  `<svg class="chart" xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" width="${width}" height="${height}" role="img" aria-label="${escapeHtml(about)}">${parts.join('')}</svg>`
