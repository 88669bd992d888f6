/** Every stop of the teaching page's guide must fit on a lecture hall's screen, and on a phone. */
import { expect, test } from 'vitest'
import { CHAPTERS } from '../../../../workbench/learn/page/chapters/chapters.ts'
import { chapterSlides, formatGuideUrlFragment } from '../../../../workbench/learn/page/chapters/position.ts'
import { flawsAt, SCREENS } from './flaws.ts'
import { pagesFromDisk } from './open-page.ts'

const { open } = pagesFromDisk()

/** The first stop of every slide. `flawsAt` goes on from there through the slide's other stops. */
const ADDRESSES = CHAPTERS.flatMap((chapter) =>
  chapterSlides(chapter).map((slide) => formatGuideUrlFragment({ chapter, slide, stop: 0 })),
)

test.each(SCREENS)(
  'at $width x $height, nothing is too small, covered or beyond its edge, and there are not too many controls',
  async (screen) => {
    expect(await flawsAt(await open({ hash: '#1' }), ADDRESSES, screen)).toEqual([])
  },
)
