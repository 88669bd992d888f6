import type { Chapter } from '../../chapters/chapter.ts'
import { CHAPTERS } from '../../chapters/chapters.ts'
import { type ChapterSlide, chapterSlides, slideTitle } from '../../chapters/position.ts'
import { memo } from '../parts/memo.tsx'
import { Select } from '../parts/select.tsx'
import { type PageState, usePageStore } from '../run/page.ts'
import { AdjacentChapterButton } from './chapter-navigation.tsx'
import { findChapter, openChapter, openGuidePosition } from './open-scenario.ts'
import { GuideWelcomeArticle } from './welcome.tsx'

const FOLDER = '../../../../docs/guide/'
/** The texts of the chapters, which learn/page/guide-text.ts converts to HTML. */
const TEXTS: Readonly<Record<string, string>> = import.meta.glob('../../../../docs/guide/[0-9]*.md', {
  import: 'default',
  eager: true,
})

const SIGNS = { question: '?', answer: '!' } as const

function SlideCard({ chapter, slide }: { readonly chapter: Chapter; readonly slide: ChapterSlide }) {
  const page = usePageStore()
  const { quiz, scenario, revealed, predictions } = page.state
  // The title of a run may give the answer away, so the runs are only numbered until the reader has chosen.
  const isAsking = quiz === 'question' && predictions[chapter.id] === undefined && !revealed.has(chapter.id)
  const title =
    isAsking && typeof slide !== 'string' ? `Run ${chapter.scenarios.indexOf(slide) + 1}` : slideTitle(slide)
  const running = slide === (quiz ?? scenario)
  const isEarly = slide === 'answer' && !revealed.has(chapter.id)
  const open = () => {
    void openGuidePosition(page, { chapter, slide, stop: 0 })
    scrollTo(0, 0)
  }
  return (
    <li class={running ? 'scenario running' : 'scenario'}>
      <button type="button" class="primary" aria-pressed={running} disabled={isEarly} onClick={open}>
        <span aria-hidden="true">{typeof slide === 'string' ? SIGNS[slide] : '▶'}</span> {title}
        {isEarly && ' follows the run'}
      </button>
      {running && typeof slide !== 'string' && (
        <>
          <p class="hint">What to look at:</p>
          <ul class="watch">
            {slide.watch.map((text) => (
              <li key={text}>{text}</li>
            ))}
          </ul>
          <details class="outcome">
            <summary>How it ends</summary>
            {slide.outcome}
          </details>
        </>
      )}
    </li>
  )
}

const ChapterText = memo(({ file }: { readonly file: string }) => (
  <div class="prose" dangerouslySetInnerHTML={{ __html: TEXTS[FOLDER + file] ?? '' }} />
))

function ChapterPage({ chapter }: { readonly chapter: Chapter }) {
  const isRevealed = usePageStore().state.revealed.has(chapter.id)
  return (
    <article>
      <p class="chapter-number">Chapter {chapter.number}</p>
      <h2>{chapter.title}</h2>
      {isRevealed && <p class="summary">{chapter.summary}</p>}
      <ol class="scenarios" aria-label="scenarios">
        {chapterSlides(chapter).map((slide) => (
          <SlideCard key={slideTitle(slide)} chapter={chapter} slide={slide} />
        ))}
      </ol>
      <details class="reading" open={isRevealed}>
        <summary>Read the chapter{!isRevealed && ' (it contains the answer)'}</summary>
        <ChapterText file={`${chapter.id}.md`} />
      </details>
    </article>
  )
}

const CONTENTS = [
  ['', 'Begin here'],
  ...CHAPTERS.map(({ id, number, title }) => [id, `${number}. ${title}`] as const),
] as const

/** The left side: chapters in order, each with its question and its scenarios. */
export const GuideSidebar = memo(({ state }: { readonly state: PageState }) => {
  const page = usePageStore()
  const { chapter: id } = state
  const chapter = findChapter(id)
  return (
    <nav class={chapter === null ? 'guide' : 'guide in-chapter'} aria-label="guide">
      <div class="guide-top">
        <AdjacentChapterButton by={-1} />
        <Select
          name="chapter"
          value={id ?? ''}
          options={CONTENTS}
          onChange={(to) => openChapter(page, to || null)}
        />
        <AdjacentChapterButton by={1} />
      </div>
      <div class="guide-text">
        {chapter === null ? <GuideWelcomeArticle /> : <ChapterPage key={id} chapter={chapter} />}
      </div>
    </nav>
  )
})
