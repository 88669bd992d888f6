/**
 * The guide as one sequence of slides, and the URL fragment of each slide: `7`, `7/old-clean/4`, `7/answer`.
 * A fragment counts the stops from 1, and a `GuidePosition` counts them from 0.
 */
import type { Chapter, ChapterScenario } from './chapter.ts'
import { CHAPTERS } from './chapters.ts'

export type ChapterSlide = 'question' | ChapterScenario | 'answer'

export interface GuidePosition {
  readonly chapter: Chapter
  readonly slide: ChapterSlide
  /**
   * The index of a stop in a guided run, or of a frame in a slideshow. An index that is too large selects
   * the last one.
   */
  readonly stop: number
  /** What the reader has changed on the slide, such as `replicas=5`. It follows a `?` in the URL. */
  readonly changes?: string
}

/**
 * Returns the slides of a chapter. The quiz question comes first, and its answer follows the scenario that
 * demonstrates it.
 */
export function chapterSlides({ question, scenarios }: Chapter): readonly ChapterSlide[] {
  const shownBy = question.shownBy ?? scenarios[0]?.id
  return [
    'question',
    ...scenarios.flatMap((each): ChapterSlide[] => (each.id === shownBy ? [each, 'answer'] : [each])),
  ]
}

export const slideTitle = (slide: ChapterSlide): string =>
  typeof slide === 'string' ? `The ${slide}` : slide.title

const idOf = (slide: ChapterSlide): string => (typeof slide === 'string' ? slide : slide.id)

/**
 * Returns the beginning of the next slide or the end of the previous one, or null at either end of the guide.
 */
export function adjacentSlidePosition({ chapter, slide }: GuidePosition, by: -1 | 1): GuidePosition | null {
  const stop = by > 0 ? 0 : Infinity
  const all = CHAPTERS.flatMap((chapter) => chapterSlides(chapter).map((slide) => ({ chapter, slide, stop })))
  return all[all.findIndex((each) => each.chapter === chapter && each.slide === slide) + by] ?? null
}

export function formatGuideUrlFragment({ chapter, slide, stop, changes }: GuidePosition): string {
  if (slide === 'question') return String(chapter.number)
  const path = `${chapter.number}/${idOf(slide)}${stop > 0 && Number.isFinite(stop) ? `/${stop + 1}` : ''}`
  return changes ? `${path}?${changes}` : path
}

type ParsedGuideUrlFragment =
  | { readonly type: 'valid'; readonly position: GuidePosition }
  | { readonly type: 'invalid'; readonly error: string }

/** Finds the position that a fragment names. If there is none, `error` tells the reader why. */
export function parseGuideUrlFragment(fragment: string): ParsedGuideUrlFragment {
  const [path = '', changes] = fragment.split('?')
  const [chapterName, slideId, stopNumber] = path.toLowerCase().split('/')
  const chapter = CHAPTERS.find(({ id, number }) => number === Number(chapterName) || id === chapterName)
  if (chapter === undefined)
    return { type: 'invalid', error: `There is no such chapter. The chapters are #1 to #${CHAPTERS.length}.` }
  const slides = chapterSlides(chapter)
  const slide = slides.find((each) => idOf(each) === (slideId || 'question'))
  if (slide === undefined)
    return {
      type: 'invalid',
      error: `Chapter ${chapter.number} has no such slide. Its slides are: ${slides.map(idOf).join(', ')}.`,
    }
  const stop = Math.max(0, (Number.parseInt(stopNumber ?? '', 10) || 1) - 1)
  return { type: 'valid', position: { chapter, slide, stop, ...(changes && { changes }) } }
}
