import { CHAPTERS } from '../../chapters/chapters.ts'
import { type PageStore, usePageStore } from '../run/page.ts'
import { openChapter } from './open-scenario.ts'

/** Opens the previous or the next chapter. The welcome page comes before the first chapter. */
export function openAdjacentChapter(page: PageStore, by: -1 | 1): void {
  const to = indexOf(page.state.chapter) + by
  if (to < CHAPTERS.length) void openChapter(page, CHAPTERS[to]?.id ?? null)
}

const indexOf = (id: string | null): number => CHAPTERS.findIndex((chapter) => chapter.id === id)

export function AdjacentChapterButton({ by }: { readonly by: -1 | 1 }) {
  const page = usePageStore()
  const index = indexOf(page.state.chapter)
  return (
    <button
      type="button"
      aria-label={by < 0 ? 'previous chapter' : 'next chapter'}
      disabled={by < 0 ? index < 0 : index === CHAPTERS.length - 1}
      onClick={() => openAdjacentChapter(page, by)}
    >
      {by < 0 ? '‹' : '›'}
    </button>
  )
}
