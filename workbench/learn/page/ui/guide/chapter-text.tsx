import type { Chapter } from '../../chapters/chapter.ts'
import { memo } from '../parts/memo.tsx'
import { usePageStore } from '../run/page-store.ts'

/** The start of each key of `HTML_BY_PATH`. The pattern below repeats it, because Vite needs a literal. */
const GUIDE_FOLDER = '../../../../../docs/learning/guide/'
/** The HTML of each chapter, which workbench/learn/page/guide-text.ts makes from its Markdown file. */
const HTML_BY_PATH: Readonly<Record<string, string>> = import.meta.glob(
  '../../../../../docs/learning/guide/[0-9]*.md',
  { import: 'default', eager: true },
)

const GuideText = memo(({ chapterId }: { readonly chapterId: string }) => (
  <div
    class="prose"
    dangerouslySetInnerHTML={{ __html: HTML_BY_PATH[`${GUIDE_FOLDER}${chapterId}.md`] ?? '' }}
  />
))

/** The text of a chapter, which stays folded until the visitor asks for it. */
export function ChapterText({ chapter }: { readonly chapter: Chapter }) {
  const hasSeenAnswer = usePageStore().state.revealed.has(chapter.id)
  return (
    <details class="reading">
      <summary>
        Read chapter {chapter.number}
        {!hasSeenAnswer && ' (it contains the answer)'}
      </summary>
      <h2>{chapter.title}</h2>
      <p class="summary">{chapter.summary}</p>
      <GuideText chapterId={chapter.id} />
    </details>
  )
}

/** Says what to look at in the current scenario, and how it ends. */
export function ScenarioNotes() {
  const { scenario } = usePageStore().state
  if (scenario === null || scenario.watch.length === 0) return null
  return (
    <div class="scenario-notes">
      <p>
        <b>What to look at.</b> {scenario.watch.join(' ')}
      </p>
      <details>
        <summary>How it ends</summary>
        {scenario.outcome}
      </details>
    </div>
  )
}
