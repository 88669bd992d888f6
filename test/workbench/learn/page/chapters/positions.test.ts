import { expect, test } from 'vitest'
import { CHAPTERS } from '../../../../../workbench/learn/page/chapters/chapters.ts'
import {
  adjacentSlidePosition,
  chapterSlides,
  formatGuideUrlFragment,
  type GuidePosition,
  parseGuideUrlFragment,
} from '../../../../../workbench/learn/page/chapters/position.ts'

/**
 * Parses a URL fragment of the form `chapter/slide/stop`. A stop is a pause within a slide. The examples use
 * chapter 7, whose slides are `question`, `old-clean`, `answer` and `ask`. `7` alone means its question.
 */
function positionOf(fragment: string): GuidePosition {
  const parsed = parseGuideUrlFragment(fragment)
  if (parsed.type === 'invalid') throw new Error(parsed.error)
  return parsed.position
}

test('every slide has a fragment that leads back to it, and every chapter has its answer', () => {
  for (const chapter of CHAPTERS) {
    // The question and at least one scenario come before the answer.
    expect(chapterSlides(chapter).indexOf('answer'), chapter.id).toBeGreaterThan(1)
    for (const slide of chapterSlides(chapter))
      expect(positionOf(formatGuideUrlFragment({ chapter, slide, stop: 0 })).slide).toBe(slide)
  }
})

// Case, leading zeros and an invalid stop are ignored, and a chapter can also be named by its id.
test.each([
  ['7/old-clean/4', '7/old-clean/4'],
  ['07/Old-Clean/', '7/old-clean'],
  ['7/old-clean/-3', '7/old-clean'],
  ['7/old-clean/x', '7/old-clean'],
  ['07-old-clean-value/', '7'],
])('the fragment #%s resolves to #%s', (typed, meant) => {
  expect(formatGuideUrlFragment(positionOf(typed))).toBe(meant)
})

test('the error for an unknown slide lists the valid ones, and an unknown chapter has its own error', () => {
  expect(() => positionOf('7/nothing')).toThrow('question, old-clean, answer, ask')
  expect(() => positionOf('%')).toThrow('no such chapter')
})

test('the slides continue across chapters', () => {
  expect(adjacentSlidePosition(positionOf('7/ask'), 1)).toEqual(positionOf('8'))
  // A step backwards leads to the end of the previous slide: an infinite index selects its last stop.
  expect(adjacentSlidePosition(positionOf('8'), -1)).toEqual({ ...positionOf('7/ask'), stop: Infinity })
  expect(adjacentSlidePosition(positionOf('1'), -1)).toBeNull()
})
