import { type ChapterSlide, chapterSlides, type GuidePosition, slideTitle } from '../../chapters/position.ts'
import { currentGuidePosition, openGuidePosition } from '../guide/navigation.ts'
import { Logo } from '../parts/logo.tsx'
import { memo } from '../parts/memo.tsx'
import { Select } from '../parts/select.tsx'
import { type PageState, type PageStore, type Theme, usePageStore } from '../run/page-store.ts'
import { setTheme } from '../run/theme.ts'

const THEMES: Readonly<Record<Theme, { readonly next: Theme; readonly icon: string }>> = {
  system: { next: 'light', icon: '◐' },
  light: { next: 'dark', icon: '☀' },
  dark: { next: 'system', icon: '☾' },
}

export const TopBar = memo(({ state }: { readonly state: PageState }) => {
  const page = usePageStore()
  const { theme, lecture, route } = state
  const { next, icon } = THEMES[theme]
  const position = route.type === 'board' ? currentGuidePosition(page) : null
  return (
    <header class="top-bar">
      <Logo href="#five-minutes" title="CRAQ in five minutes" />
      <a href="#contents">Contents</a>
      {position !== null && (
        <span class="chapter-title">
          {position.chapter.number}. {position.chapter.title}
        </span>
      )}
      {position !== null && <SlideChoice position={position} />}
      <span class="spring" />
      {/* A simulated cluster has this button among its details. */}
      {position !== null && state.changes !== '' && (
        <button type="button" class="quiet" onClick={() => page.set({ dialog: 'share' })}>
          Share
        </button>
      )}
      <button
        type="button"
        class="quiet for-desks"
        title="full screen, for a lecture (f)"
        onClick={() => setLectureMode(page, !lecture)}
      >
        {lecture ? 'End the lecture' : 'Lecture'}
      </button>
      <button
        type="button"
        class="quiet"
        title={`colours: ${theme}; click for ${next}`}
        aria-label={`colours: ${theme}`}
        onClick={() => setTheme(page, next)}
      >
        {icon}
      </button>
    </header>
  )
})

/** Lists the chapter's slides. The quiz answer is listed only once it has been seen, or in a lecture. */
function SlideChoice({ position: { chapter, slide } }: { readonly position: GuidePosition }) {
  const page = usePageStore()
  const { predictions, revealed, lecture } = page.state
  const isRevealed = revealed.has(chapter.id)
  const slides = chapterSlides(chapter).filter((each) => each !== 'answer' || isRevealed || lecture)
  // The title of a run may give the answer away, so the runs are only numbered until the visitor has guessed.
  const hidesTitles = slide === 'question' && predictions[chapter.id] === undefined && !isRevealed
  const titleOf = (each: ChapterSlide) =>
    hidesTitles && typeof each !== 'string' ? `Run ${chapter.scenarios.indexOf(each) + 1}` : slideTitle(each)
  return (
    <Select
      name="slide"
      value={String(slides.indexOf(slide))}
      options={slides.map((each, i) => [String(i), titleOf(each)] as const)}
      onChange={(i) => void openGuidePosition(page, { chapter, slide: slides[Number(i)] ?? slide, stop: 0 })}
    />
  )
}

/** Switches lecture mode on or off. It uses large text, and full screen if the browser allows it. */
export function setLectureMode(page: PageStore, lecture: boolean): void {
  page.set({ lecture })
  if (lecture) void document.documentElement.requestFullscreen?.().catch(() => undefined)
  else if (document.fullscreenElement !== null) void document.exitFullscreen()
}
