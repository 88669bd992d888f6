import { expect, test } from 'vitest'
import { CHAPTERS } from '../../../../../workbench/learn/page/chapters/chapters.ts'
import {
  adjacentSlidePosition,
  chapterSlides,
  formatGuideUrlFragment,
  type GuidePosition,
  parseGuideUrlFragment,
} from '../../../../../workbench/learn/page/chapters/position.ts'

/** Parses an address of the form `chapter/slide/stop`. A stop is one step of a slide. */
function at(address: string): GuidePosition {
  const parsed = parseGuideUrlFragment(address)
  if (parsed.type === 'invalid') throw new Error(parsed.error)
  return parsed.position
}

test('every slide has an address that leads back to it, and every chapter has its answer', () => {
  for (const chapter of CHAPTERS) {
    expect(chapterSlides(chapter).indexOf('answer'), chapter.id).toBeGreaterThan(1)
    for (const slide of chapterSlides(chapter))
      expect(at(formatGuideUrlFragment({ chapter, slide, stop: 0 })).slide).toBe(slide)
  }
})

test.each([
  ['7/old-clean/4', '7/old-clean/4'],
  ['07/Old-Clean/', '7/old-clean'],
  ['7/old-clean/-3', '7/old-clean'],
  ['7/old-clean/x', '7/old-clean'],
  ['07-old-clean-value/', '7'],
])('the address #%s resolves to #%s', (typed, meant) => {
  expect(formatGuideUrlFragment(at(typed))).toBe(meant)
})

test('the error for a wrong address lists the valid ones', () => {
  expect(() => at('7/nothing')).toThrow('question, old-clean, answer, ask')
  expect(() => at('%')).toThrow('no such chapter')
})

test('the slides continue across chapters', () => {
  expect(adjacentSlidePosition(at('7/ask'), 1)).toEqual(at('8'))
  expect(adjacentSlidePosition(at('8'), -1)).toEqual({ ...at('7/ask'), stop: Infinity })
  expect(adjacentSlidePosition(at('1'), -1)).toBeNull()
})
