/** Draws the frames of a precomputed scenario, such as one with Raft's logs, for the exported guide. */
import { escapeHtml } from '../../../../sim/checker/explain/text.ts'
import type { SlideshowFrame, SlideshowNode } from '../../stage/frame.ts'
import {
  type CaptionedPicture,
  htmlSpan,
  renderProcessCardsAndArrows,
  type StaticPictureProcessCard,
} from './parts.ts'

export function renderSlideshowFramePicture({
  caption,
  cites,
  nodes,
  arrows,
}: SlideshowFrame): CaptionedPicture {
  const messages = arrows.map(({ from, to, label, outcome }) => ({
    from,
    to,
    label,
    trouble: outcome === 'delivered' ? null : outcome,
  }))
  return {
    say: cites === null ? caption : `${caption} (${cites})`,
    picture: renderProcessCardsAndArrows([nodes.map(machineOf)], messages, []),
  }
}

function machineOf({
  id,
  role,
  state,
  term,
  slots,
  dropped,
  notes,
}: SlideshowNode): StaticPictureProcessCard {
  const lines = [
    role === id || role === state ? '' : htmlSpan('soft', role),
    term === null ? '' : htmlSpan('soft', `term ${term}`),
    slots.map(({ text, mark }) => htmlSpan(`slot ${mark}`, text)).join(''),
    dropped.map(({ text }) => htmlSpan('slot dropped', text)).join(''),
    ...notes.map(escapeHtml),
  ]
  return { name: id, state, lines }
}
