import type { Chapter } from '../../chapters/chapter.ts'
import { memo } from '../parts/memo.tsx'
import { usePageStore } from '../run/page-store.ts'

const FOLDER = '../../../../../docs/learning/guide/'
/** The texts of the guide, which workbench/learn/page/guide-text.ts converts to HTML. */
const TEXTS: Readonly<Record<string, string>> = import.meta.glob(
  '../../../../../docs/learning/guide/[0-9]*.md',
  { import: 'default', eager: true },
)

const GuideText = memo(({ name }: { readonly name: string }) => (
  <div class="prose" dangerouslySetInnerHTML={{ __html: TEXTS[`${FOLDER}${name}.md`] ?? '' }} />
))

/** The text of a chapter, which stays folded until the reader asks for it. */
export function ChapterText({ chapter }: { readonly chapter: Chapter }) {
  const isRevealed = usePageStore().state.revealed.has(chapter.id)
  return (
    <details class="reading">
      <summary>
        Read chapter {chapter.number}
        {!isRevealed && ' (it contains the answer)'}
      </summary>
      <h2>{chapter.title}</h2>
      <p class="summary">{chapter.summary}</p>
      <GuideText name={chapter.id} />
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
