/** The parts of the exported guide's pictures. They need no script. */
import { escapeHtml } from '../../../../sim/checker/explain/text.ts'

/** One stop of a run: its sentence as plain text, and its picture as HTML. */
export interface RenderedStop {
  readonly sentence: string
  readonly picture: string
}

/** Returns an element that holds plain text. */
export const htmlSpan = (classes: string, text: string | number): string =>
  `<span class="${classes}">${escapeHtml(String(text))}</span>`

export const cssPercent = (share: number): string => `${Math.round(1000 * Math.min(1, share)) / 10}%`

/** Writes the checker's verdict beneath a picture. */
export const renderCheckerVerdict = (isLinearizable: boolean): string =>
  `<p class="verdict">${isLinearizable ? htmlSpan('word is-good', '✓ Linearizable') : htmlSpan('word is-bad', '✕ Not linearizable')}</p>`
