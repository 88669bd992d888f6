import { type BoardRun, boardRunOfScript, recordToBoardRun } from '../../board/board-run.ts'
import { describeLinkError, parseRunRecord } from '../../board/run-record.ts'
import type { BoardScenario, Chapter } from '../../chapters/chapter.ts'
import { CHAPTERS } from '../../chapters/chapters.ts'
import { adjacentSlidePosition, type GuidePosition } from '../../chapters/position.ts'
import type { Challenge } from '../../touch/challenges.ts'
import { initialRun } from '../../touch/initial-run.ts'
import { DEFAULT_CLIENT, type PageStore } from '../run/page-store.ts'

/** What the visitor has chosen in one run may not exist in the next. */
const NOTHING_CHOSEN = { pinned: null, chain: null, client: DEFAULT_CLIENT }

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

/** Leaves the guide, and opens a run that the visitor controls. By default, it is a new, correct chain. */
export function openBoard(
  page: PageStore,
  run: BoardRun = initialRun(),
  challenge: Challenge | null = null,
): Promise<void> {
  page.keepRunInHistory()
  page.set({ ...NOTHING_CHOSEN, chapter: null, scenario: null, quiz: null, changes: '', challenge })
  return page.player.load(run)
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
  if (loadedRun === null) page.keepRunInHistory()
  page.set({
    ...NOTHING_CHOSEN,
    chapter: chapter.id,
    scenario,
    quiz,
    stopIndex: stop,
    changes: scenario?.kind === 'board' ? '' : changes,
    challenge: null,
    route: { type: 'board' },
    revealed: quiz === 'answer' ? new Set([...state.revealed, chapter.id]) : state.revealed,
  })
  player.dismissError()
  if (scenario?.kind !== 'board') player.pause()
  else if (changes !== '') await openChangedRun(page, scenario, { stop, changes })
  else if (loadedRun === null) await player.loadGuidedRun(scenario, stop)
  else await player.goTo((loadedRun.stops[stop] ?? loadedRun.stops.at(-1))?.atMs ?? 0)
}

/** Opens the run of a chapter as the query of its address describes it. */
async function openChangedRun(
  { player }: PageStore,
  scenario: BoardScenario,
  { stop, changes }: { readonly stop: number; readonly changes: string },
): Promise<void> {
  try {
    const record = parseRunRecord(changes)
    const run = recordToBoardRun(record, boardRunOfScript(scenario))
    if (record.actions.length > 0 || Object.keys(record.setup).length > 0) return await player.load(run)
    // Only the moment differs, so the run still follows the story.
    await Promise.all([player.loadGuidedRun(scenario, stop), player.goTo(run.atMs)])
  } catch (error) {
    const reason = describeLinkError(error)
    await player.loadGuidedRun(scenario, stop)
    player.fail(reason)
  }
}

/** Returns the slide before or after the displayed one. An embedded scene has no neighbours. */
export function slidePositionAdjacentToCurrent(page: PageStore, by: -1 | 1): GuidePosition | null {
  const position = currentGuidePosition(page)
  return position === null || page.state.embed ? null : adjacentSlidePosition(position, by)
}
