import { slidesOf, titleOf } from '../../chapters/position.ts'
import { setLecture } from '../panels/top-bar.tsx'
import { Select } from '../parts/select.tsx'
import { usePage } from '../run/page.ts'
import { ChapterNavigation } from './chapter-navigation.tsx'
import { openPosition, positionOf } from './open-scenario.ts'

/** The top bar in lecture mode: the chapter's title, a choice of its slides, and an exit button. */
export function LectureStrip() {
  const page = usePage()
  const position = positionOf(page)
  const slides = position === null ? [] : slidesOf(position.chapter)
  return (
    <section class="lecture-strip" aria-label="lecture">
      <ChapterNavigation by={-1} />
      <ChapterNavigation by={1} />
      <h2>
        {position === null
          ? 'A chain, while it runs'
          : `${position.chapter.number}. ${position.chapter.title}`}
      </h2>
      {position !== null && (
        <Select
          name="slide"
          value={String(slides.indexOf(position.slide))}
          options={slides.map((slide, i) => [String(i), titleOf(slide)] as const)}
          onChange={(i) =>
            void openPosition(page, {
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
        onClick={() => setLecture(page, false)}
      >
        ✕
      </button>
    </section>
  )
}
