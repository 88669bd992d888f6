import type { Chapter } from '../../chapters/chapter.ts'
import { CHAPTERS } from '../../chapters/chapters.ts'
import { adjacentSlidePosition, type GuidePosition } from '../../chapters/position.ts'
import { CHAIN_VARIANTS, startOf } from '../../touch/variants.ts'
import type { PageStore } from '../run/page-store.ts'

export const findChapter = (id: string | null): Chapter | null =>
  CHAPTERS.find((chapter) => chapter.id === id) ?? null

/** Returns the displayed position in the guide, or null on the board. */
export function currentGuidePosition({ state, player }: PageStore): GuidePosition | null {
  const chapter = findChapter(state.chapter)
  const slide = state.quiz ?? chapter?.scenarios.find((each) => each === state.scenario)
  if (chapter === null || slide === undefined) return null
  return {
    chapter,
    slide,
    stop: state.scenario?.kind === 'board' ? player.stopIndex : state.stopIndex,
    changes: state.changes,
  }
}

/** Opens a chapter at its quiz question. With null, it opens the board with a new run. */
export function openChapter(page: PageStore, id: string | null): Promise<void> {
  const chapter = findChapter(id)
  if (chapter !== null) return openGuidePosition(page, { chapter, slide: 'question', stop: 0 })
  page.set({ chapter: null, scenario: null, quiz: null, pinned: null, chain: null })
  return page.player.load(startOf(CHAIN_VARIANTS.correct))
}

export async function openGuidePosition(
  page: PageStore,
  { chapter, slide, stop, changes = '' }: GuidePosition,
): Promise<void> {
  const { player, state } = page
  const [quiz, scenario] = typeof slide === 'string' ? [slide, null] : [null, slide]
  const loadedRun = scenario === state.scenario && !player.loading ? player.guidedRun : null
  page.set({
    chapter: chapter.id,
    scenario,
    quiz,
    stopIndex: stop,
    changes,
    pinned: null,
    chain: null,
    client: 'client-1',
    route: { type: 'board' },
    revealed: quiz === 'answer' ? new Set([...state.revealed, chapter.id]) : state.revealed,
  })
  player.dismiss()
  if (scenario?.kind !== 'board') player.pause()
  else if (loadedRun === null) await player.loadGuidedRun(scenario, stop)
  else await player.goTo((loadedRun.stops[stop] ?? loadedRun.stops.at(-1))?.atMs ?? 0)
}

/** Returns the slide before or after the displayed one. An embedded scene has no neighbours. */
export function slidePositionAdjacentToCurrent(page: PageStore, by: -1 | 1): GuidePosition | null {
  const position = currentGuidePosition(page)
  return position === null || page.state.embed ? null : adjacentSlidePosition(position, by)
}
