/** The parts of the exported guide's pictures. They are plain HTML, and public/site.css draws them. */
import { escapeHtml } from '../../../../sim/checker/explain/text.ts'

/** One stop of a run: its sentence as plain text, and its picture as HTML. */
export interface CaptionedPicture {
  readonly say: string
  readonly picture: string
}

/** A process, which is drawn as a card. */
export interface StaticPictureProcessCard {
  readonly name: string
  /** `down`, `cut-off` and the like are written on the card. `up` is not. */
  readonly state: string
  /** The content of the card, as HTML. */
  readonly lines: readonly string[]
  /** The name of the machine that follows this one in a chain. */
  readonly successor?: string | undefined
}

export interface StaticPictureMessageArrow {
  readonly from: string
  readonly to: string
  readonly label: string
  /** Set for a message that does not arrive now, such as `lost` or `held`. */
  readonly trouble: string | null
}

/** Returns an element that holds plain text. */
export const htmlSpan = (classes: string, text: string | number): string =>
  `<span class="${classes}">${escapeHtml(String(text))}</span>`

export const cssPercent = (share: number): string => `${Math.round(1000 * Math.min(1, share)) / 10}%`

/**
 * Draws rows of machines. A message is drawn beneath the first row that has its sender or its receiver.
 *
 * @param look - the machines (`n1`) and directions (`n2>n1`) that get a yellow frame.
 */
export function renderProcessCardsAndArrows(
  rows: readonly (readonly StaticPictureProcessCard[])[],
  arrows: readonly StaticPictureMessageArrow[],
  look: readonly string[],
): string {
  const rowOf = ({ from, to }: StaticPictureMessageArrow) =>
    rows.find((row) => row.some(({ name }) => [from, to].includes(name)))
  const drawn = rows.map((row) => {
    if (row.length === 0) return ''
    const names = row.map(({ name }) => name)
    const cards = row.map((machine, i) => drawCard(machine, names[i + 1], look))
    const messages = arrows.filter((each) => rowOf(each) === row).map((each) => drawArrow(each, names, look))
    return `<div class="row" style="--count:${row.length}">${cards.join('')}${messages.join('')}</div>`
  })
  return drawn.join('')
}

function drawCard(
  machine: StaticPictureProcessCard,
  neighbour: string | undefined,
  look: readonly string[],
): string {
  const { name, state, lines, successor } = machine
  const classes = [
    'card',
    ...(state === 'up' ? [] : ['off']),
    ...(successor !== undefined && successor === neighbour ? ['linked'] : []),
    ...(look.includes(name) ? ['looked-at'] : []),
  ]
  const all = [state === 'up' ? '' : htmlSpan('bad', state), ...lines].filter((line) => line !== '')
  const content = all.map((line) => `<p>${line}</p>`).join('')
  return `<div class="${classes.join(' ')}"><b>${escapeHtml(name)}</b>${content}</div>`
}

/** Draws a message between two columns, or in one column if its other end is in a row further down. */
function drawArrow(
  arrow: StaticPictureMessageArrow,
  names: readonly string[],
  look: readonly string[],
): string {
  const { from, to, label, trouble } = arrow
  const [start, end] = [names.indexOf(from), names.indexOf(to)]
  const columns = [start, end].filter((column) => column >= 0)
  const [first, count] = [Math.min(...columns), Math.max(...columns) - Math.min(...columns) + 1]
  const text = escapeHtml(trouble === null ? label : `${label} (${trouble})`)
  const marks = `${trouble === null ? '' : ' troubled'}${look.includes(`${from}>${to}`) ? ' looked-at' : ''}`
  const element = (way: string, html: string) =>
    `<div class="message ${way}${marks}" style="--from:${first + 1};--span:${count}">${html}</div>`
  if (start < 0) return element('up', `${text} <small>from ${escapeHtml(from)}</small>`)
  if (end < 0) return element('down', `${text} <small>to ${escapeHtml(to)}</small>`)
  return element(start < end ? 'right' : 'left', htmlSpan('spoken', `${from} to ${to}: `) + text)
}

/** Writes the checker's verdict beneath a picture. */
export const renderCheckerVerdict = (isLinearizable: boolean): string =>
  `<p class="verdict">${isLinearizable ? htmlSpan('good', '✓ Linearizable') : htmlSpan('bad', '✕ Not linearizable')}</p>`
