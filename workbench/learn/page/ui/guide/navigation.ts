import type { Chapter } from '../../chapters/chapter.ts'
import { CHAPTERS } from '../../chapters/chapters.ts'
import { adjacentSlidePosition, type GuidePosition } from '../../chapters/position.ts'
import { CHAIN_VARIANTS, initialRunOf } from '../../touch/variants.ts'
import { DEFAULT_CLIENT, type PageStore } from '../run/page-store.ts'

export const findChapter = (id: string | null): Chapter | null =>
  CHAPTERS.find((chapter) => chapter.id === id) ?? null

/** Returns the displayed position in the guide, or null if no slide of a chapter is displayed. */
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

/** Opens a chapter at its quiz question. If `id` is null or unknown, it opens the board instead. */
export function openChapter(page: PageStore, id: string | null): Promise<void> {
  const chapter = findChapter(id)
  return chapter === null ? openBoard(page) : openGuidePosition(page, { chapter, slide: 'question', stop: 0 })
}

/** Leaves the guide, and starts a new run of a correct chain that the visitor controls. */
export function openBoard(page: PageStore): Promise<void> {
  page.set({ chapter: null, scenario: null, quiz: null, pinned: null, chain: null })
  return page.player.load(initialRunOf(CHAIN_VARIANTS.correct))
}

/** Opens a slide of the guide at one of its stops. It resolves when the slide's run, if any, is shown. */
export async function openGuidePosition(
  page: PageStore,
  { chapter, slide, stop, changes = '' }: GuidePosition,
): Promise<void> {
  const { player, state } = page
  const quiz = typeof slide === 'string' ? slide : null
  const scenario = typeof slide === 'string' ? null : slide
  // If the player already has this scenario's run, it only needs to move to the stop.
  const loadedRun = scenario === state.scenario && !player.loading ? player.guidedRun : null
  page.set({
    chapter: chapter.id,
    scenario,
    quiz,
    stopIndex: stop,
    changes,
    pinned: null,
    chain: null,
    client: DEFAULT_CLIENT,
    route: { type: 'board' },
    revealed: quiz === 'answer' ? new Set([...state.revealed, chapter.id]) : state.revealed,
  })
  player.dismissError()
  if (scenario?.kind !== 'board') player.pause()
  else if (loadedRun === null) await player.loadGuidedRun(scenario, stop)
  else await player.goTo((loadedRun.stops[stop] ?? loadedRun.stops.at(-1))?.atMs ?? 0)
}

/** Returns the slide before or after the displayed one. An embedded scene has no neighbours. */
export function slidePositionAdjacentToCurrent(page: PageStore, by: -1 | 1): GuidePosition | null {
  const position = currentGuidePosition(page)
  return position === null || page.state.embed ? null : adjacentSlidePosition(position, by)
}
