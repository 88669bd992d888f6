import { chapterSlides, slideTitle } from '../../chapters/position.ts'
import { setLectureMode } from '../panels/top-bar.tsx'
import { Select } from '../parts/select.tsx'
import { usePageStore } from '../run/page.ts'
import { AdjacentChapterButton } from './chapter-navigation.tsx'
import { currentGuidePosition, openGuidePosition } from './open-scenario.ts'

/** The top bar in lecture mode: the chapter's title, a choice of its slides, and an exit button. */
export function LectureTopBar() {
  const page = usePageStore()
  const position = currentGuidePosition(page)
  const slides = position === null ? [] : chapterSlides(position.chapter)
  return (
    <section class="lecture-strip" aria-label="lecture">
      <AdjacentChapterButton by={-1} />
      <AdjacentChapterButton by={1} />
      <h2>
        {position === null
          ? 'A chain, while it runs'
          : `${position.chapter.number}. ${position.chapter.title}`}
      </h2>
      {position !== null && (
        <Select
          name="slide"
          value={String(slides.indexOf(position.slide))}
          options={slides.map((slide, i) => [String(i), slideTitle(slide)] as const)}
          onChange={(i) =>
            void openGuidePosition(page, {
              chapter: position.chapter,
              slide: slides[Number(i)] ?? 'question',
              stop: 0,
            })
          }
        />
      )}
      <button
        type="button"
        aria-label="end the lecture"
        title="end the lecture (f)"
        onClick={() => setLectureMode(page, false)}
      >
        ✕
      </button>
    </section>
  )
}
