/** Pieces of HTML that the pictures of the exported guide share. They work without JavaScript. */
import { escapeHtml } from '../../../../sim/checker/explain/text.ts'

/** One stop of a run: its sentence as plain text, and its picture as HTML. */
export interface RenderedStop {
  readonly sentence: string
  readonly picture: string
}

/** Returns an element that holds plain text. */
export const htmlSpan = (classes: string, text: string | number): string =>
  `<span class="${classes}">${escapeHtml(String(text))}</span>`

/** Formats a share from 0 to 1 as a percentage with one decimal. A larger share gives 100%. */
export const cssPercent = (share: number): string => `${Math.round(1000 * Math.min(1, share)) / 10}%`

/** Returns the paragraph with the checker's verdict, which goes beneath a picture. */
export const renderCheckerVerdict = (isLinearizable: boolean): string =>
  `<p class="verdict">${isLinearizable ? htmlSpan('word is-good', '✓ Linearizable') : htmlSpan('word is-bad', '✕ Not linearizable')}</p>`
