/** The parts that were checked by themselves: those that failed first, found by name. */
import { add } from './elements.ts'
import { count, data, find, state } from './state.ts'

const PARTS_MAX = 24
/** A list of at most so many parts needs no filter. */
const FILTERED_MIN = 12
const LOOKS = {
  'not-linearizable': { rank: 0, look: 'bad', mark: '✕' },
  unknown: { rank: 1, look: 'unsure', mark: '?' },
  linearizable: { rank: 2, look: 'good', mark: '✓' },
} as const

/** @param show - opens the part of this number. */
export function drawParts(show: (part: number) => void): void {
  if (data.parts.length < 2) return
  find('parts').hidden = false
  const filter = find<HTMLInputElement>('part-filter')
  filter.hidden = data.parts.length <= FILTERED_MIN
  const wanted = filter.value.toLowerCase()
  const found = data.parts
    .map((part, i) => ({ part, i, ...LOOKS[part.conclusion] }))
    .filter(({ part }) => part.name.toLowerCase().includes(wanted))
    .sort((a, b) => a.rank - b.rank || a.i - b.i)
  const list = find('part-list')
  list.textContent = ''
  for (const { part, i, look, mark } of found.slice(0, PARTS_MAX)) {
    const button = add(add(list, 'li', ''), 'button', `part ${look}`)
    button.type = 'button'
    button.title = part.name
    button.ariaPressed = String(i === state.part)
    button.ariaLabel = `${part.name}, ${part.conclusion.replace('-', ' ')}, ${part.operations} operations`
    add(button, 'i', '', mark).ariaHidden = 'true'
    add(button, 'span', '', part.name)
    add(button, 'small', '', count(part.operations))
    button.onclick = () => {
      show(i)
      document.querySelector<HTMLElement>('.part[aria-pressed=true]')?.focus()
    }
  }
  const left = found.length - PARTS_MAX
  find('part-more').textContent =
    left > 0 ? `and ${count(left)} more: type to find one` : found.length === 0 ? 'none of that name' : ''
}
