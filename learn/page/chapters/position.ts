/** The guide as one row of slides, and the address of each: `7`, `7/old-clean/4`, `7/answer`. */
import type { Chapter, Scenario } from './chapter.ts'
import { CHAPTERS } from './chapters.ts'

export type Slide = 'question' | Scenario | 'answer'

export interface GuidePosition {
  readonly chapter: Chapter
  readonly slide: Slide
  /** The stop or the picture, counted from 0. One beyond the last means the last. */
  readonly stop: number
  /** The visitor's changes to a race. They follow a `?` in the address. */
  readonly changes?: string
}

/** The question comes first. The answer follows the scenario that shows it. */
export function slidesOf({ question, scenarios }: Chapter): readonly Slide[] {
  const shownBy = question.shownBy ?? scenarios[0]?.id
  return [
    'question',
    ...scenarios.flatMap((each): Slide[] => (each.id === shownBy ? [each, 'answer'] : [each])),
  ]
}

export const titleOf = (slide: Slide): string => (typeof slide === 'string' ? `The ${slide}` : slide.title)

const idOf = (slide: Slide): string => (typeof slide === 'string' ? slide : slide.id)

/** The beginning of the next slide, or the end of the one before. Null: the guide ends here. */
export function beside({ chapter, slide }: GuidePosition, by: -1 | 1): GuidePosition | null {
  const stop = by > 0 ? 0 : Infinity
  const all = CHAPTERS.flatMap((chapter) => slidesOf(chapter).map((slide) => ({ chapter, slide, stop })))
  return all[all.findIndex((each) => each.chapter === chapter && each.slide === slide) + by] ?? null
}

export function addressOf({ chapter, slide, stop, changes }: GuidePosition): string {
  if (slide === 'question') return String(chapter.number)
  const path = `${chapter.number}/${idOf(slide)}${stop > 0 && Number.isFinite(stop) ? `/${stop + 1}` : ''}`
  return changes ? `${path}?${changes}` : path
}

/** @returns the place, or a sentence that says what is wrong with the address. */
export function positionAt(address: string): GuidePosition | string {
  const [path = '', changes] = address.split('?')
  const [first, name, number] = path.toLowerCase().split('/')
  const chapter = CHAPTERS.find(({ id, number }) => number === Number(first) || id === first)
  if (chapter === undefined) return `There is no such chapter. The chapters are #1 to #${CHAPTERS.length}.`
  const slides = slidesOf(chapter)
  const slide = slides.find((each) => idOf(each) === (name || 'question'))
  if (slide === undefined)
    return `Chapter ${chapter.number} has no such part. Its parts are: ${slides.map(idOf).join(', ')}.`
  return {
    chapter,
    slide,
    stop: Math.max(0, (Number.parseInt(number ?? '', 10) || 1) - 1),
    ...(changes && { changes }),
  }
}
