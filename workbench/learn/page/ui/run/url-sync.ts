import type { TimedVisitorAction } from '../../board/action.ts'
import { Board } from '../../board/board.ts'
import { DEFAULT_BOARD_OPTIONS } from '../../board/options.ts'
import { encodeRunRecordingForUrl } from '../../board/share-link.ts'
import type { ChapterScenario } from '../../chapters/chapter.ts'
import { formatGuideUrlFragment, parseGuideUrlFragment } from '../../chapters/position.ts'
import { PAGE_DOCUMENTS } from '../../documents.ts'
import { decodeRunTraceFromUrl, runTraceToSlideshowFrames } from '../../slideshow/trace.ts'
import { CHAIN_VARIANTS, initialRunOf } from '../../touch/variants.ts'
import { ESSAY_URL_FRAGMENT } from '../essay/essay.tsx'
import { currentGuidePosition, findChapter, openChapter, openGuidePosition } from '../guide/navigation.ts'
import { type PageStore, type Route, showsBoard } from './page-store.ts'

/** The run that `#board` opens. */
const FIRST_RUN = initialRunOf(CHAIN_VARIANTS.correct)
/** Browsers limit how often a page may change its URL. */
const WRITE_EVERY_MS = 350

/** Opens what the URL names, and from then on keeps the URL and the page in sync. */
export function syncPageWithUrl(page: PageStore): Promise<void> {
  let pendingOpenCount = 0
  let isWriteScheduled = false
  const write = () => {
    isWriteScheduled = false
    const { player, state } = page
    const isOpening = pendingOpenCount > 0 || player.loading
    if (isOpening || player.error !== null || state.route.type !== 'board') return
    const position = player.guidedRun === null ? null : currentGuidePosition(page)
    const fragment = position === null ? shareableUrlFragment(page) : formatGuideUrlFragment(position)
    if (fragment !== location.hash.slice(1)) history.replaceState(null, '', `#${fragment}`)
  }
  const writeSoon = () => {
    if (!isWriteScheduled) setTimeout(write, WRITE_EVERY_MS)
    isWriteScheduled = true
  }
  const open = async (url: string) => {
    pendingOpenCount++
    await openFragment(page, new URL(url).hash.slice(1)).finally(() => pendingOpenCount--)
    writeSoon()
  }
  page.onChange(writeSoon)
  addEventListener('hashchange', ({ newURL }) => void open(newURL))
  return open(location.href)
}

/**
 * Returns the part of a link after the `#` that reproduces what the page displays. For a stop of the
 * guide, it is a short position such as `7/old-clean/4`. Otherwise it is the whole encoded run, with its
 * chapter and scenario.
 */
export function shareableUrlFragment(page: PageStore): string {
  const { state, player } = page
  const { recording } = player
  const position = currentGuidePosition(page)
  if (position !== null && (!showsBoard(state) || player.isAtStop)) return formatGuideUrlFragment(position)
  if (!showsBoard(state) || recording === null) return location.hash.slice(1)
  const run = encodeRunRecordingForUrl(recording)
  if (run === encodeFirstRun()) return 'board'
  return [
    `run=${run}`,
    ...(state.chapter === null ? [] : [`chapter=${state.chapter}`]),
    ...(state.scenario === null ? [] : [`scenario=${state.scenario.id}`]),
  ].join('&')
}

/** Encodes `FIRST_RUN` with the defaults that a board adds to its recording. */
function encodeFirstRun(): string {
  const actions = FIRST_RUN.actions.map((action) => ({ ...action, after: 0 }))
  const options = { ...DEFAULT_BOARD_OPTIONS, ...FIRST_RUN.options }
  return encodeRunRecordingForUrl({ ...FIRST_RUN, options, actions })
}

/**
 * Opens what the URL names: a run, the trace of a graded file, or a chapter with a scenario. An empty
 * fragment opens the essay.
 */
async function openFragment(page: PageStore, fragment: string): Promise<void> {
  page.set({ route: routeOf(page, fragment) })
  if (page.state.route.type !== 'board') return page.player.pause()
  if (fragment.startsWith('trace=')) return openTrace(page, fragment.slice('trace='.length))
  const parameters = new URLSearchParams(fragment)
  const run = parameters.get('run')
  if (run !== null) {
    const chapter = findChapter(parameters.get('chapter'))
    page.set({ chapter: chapter?.id ?? null })
    return openRun(page, run, chapter?.scenarios.find(({ id }) => id === parameters.get('scenario')) ?? null)
  }
  if (fragment === '' || fragment === 'board') return openChapter(page, null)
  const parsed = parseGuideUrlFragment(fragment)
  if (parsed.type === 'invalid') return showUrlError(page, parsed.error)
  await openGuidePosition(page, parsed.position)
}

function routeOf({ state }: PageStore, fragment: string): Route {
  if ((fragment === '' && !state.embed) || fragment === ESSAY_URL_FRAGMENT) return { type: 'essay' }
  const document = PAGE_DOCUMENTS.find((each) => each.fragment === fragment)
  return document === undefined ? { type: 'board' } : { type: 'document', document }
}

/** Displays why a URL cannot be opened, above a run that the visitor can use. */
async function showUrlError(page: PageStore, reason: string): Promise<void> {
  if (page.player.board === null) await page.player.load(FIRST_RUN)
  page.player.fail(reason)
}

/** Opens an encoded run. `scenario` is the scenario from which the run was shared, if any. */
async function openRun(page: PageStore, text: string, scenario: ChapterScenario | null): Promise<void> {
  const recording = Board.fromLink(text)
  if ('error' in recording) return showUrlError(page, recording.error)
  page.set({ scenario, quiz: null, pinned: null, chain: null, details: true })
  const { options, untilMs, actions } = recording
  const isDone = ({ atMs }: TimedVisitorAction) => atMs <= untilMs
  const scheduledActions = actions.filter((action) => !isDone(action))
  await page.player.load({ options, untilMs, actions: actions.filter(isDone), scheduledActions })
  // If the run could not be loaded, still give the visitor a run to use.
  if (page.player.board === null) await page.player.load(FIRST_RUN)
}

/** Opens the link that `catenary lab grade --link` has printed. */
async function openTrace(page: PageStore, text: string): Promise<void> {
  const trace = decodeRunTraceFromUrl(text)
  if ('error' in trace) return showUrlError(page, trace.error)
  const frames = runTraceToSlideshowFrames(trace)
  page.player.pause()
  const { title, failure } = trace
  const scenario: ChapterScenario = {
    kind: 'slideshow',
    id: text,
    title,
    watch: [],
    outcome: failure,
    expect: null,
    frames: () => frames,
  }
  page.set({ pinned: null, chain: null, quiz: null, stopIndex: 0, scenario, chapter: null, details: true })
}
