import { slidesOf, titleOf } from '../../chapters/place.ts'
import { setLecture } from '../panels/top-bar.tsx'
import { Select } from '../parts/select.tsx'
import { usePage } from '../run/page.ts'
import { ChapterNavigation } from './chapter-navigation.tsx'
import { openPlace, placeOf } from './open-scenario.ts'

/** The one line above a lecture's picture: the chapter, its slides, and the way out. */
export function LectureStrip() {
  const page = usePage()
  const place = placeOf(page)
  const slides = place === null ? [] : slidesOf(place.chapter)
  return (
    <section class="lecture-strip" aria-label="lecture">
      <ChapterNavigation by={-1} />
      <ChapterNavigation by={1} />
      <h2>{place === null ? 'A chain, while it runs' : `${place.chapter.number}. ${place.chapter.title}`}</h2>
      {place !== null && (
        <Select
          name="slide"
          value={String(slides.indexOf(place.slide))}
          options={slides.map((slide, i) => [String(i), titleOf(slide)] as const)}
          onChange={(i) =>
            void openPlace(page, { chapter: place.chapter, slide: slides[Number(i)] ?? 'question', stop: 0 })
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
