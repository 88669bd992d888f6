/** Converts between what the page shows and its address, which is the part of the URL after `#`. */
import { boardRunOfScript, boardRunToRecord, recordToBoardRun } from '../../board/board-run.ts'
import { describeLinkError, formatRunRecord, parseRunRecord } from '../../board/run-record.ts'
import type { ChapterScenario } from '../../chapters/chapter.ts'
import { formatGuideUrlFragment, parseGuideUrlFragment } from '../../chapters/position.ts'
import { PAGE_DOCUMENTS } from '../../documents.ts'
import { decodeRunTraceFromUrl, runTraceToSlideshowFrames } from '../../slideshow/trace.ts'
import { CHALLENGES, type Challenge } from '../../touch/challenges.ts'
import { initialRun } from '../../touch/initial-run.ts'
import { currentGuidePosition, openBoard, openGuidePosition } from '../guide/navigation.ts'
import type { PageStore, Route } from './page-store.ts'

/** The id of the essay's first section. A URL with this fragment scrolls past the title to that section. */
export const ESSAY_URL_FRAGMENT = 'five-minutes'

const firstRunOf = (challenge: Challenge | null) => initialRun({ mutant: challenge?.mutant ?? null })

/** Returns the address that reproduces what the page shows. */
export function currentAddress(page: PageStore): string {
  const { route, scenario, chapter } = page.state
  const unchanged = location.hash.slice(1)
  if (route.type === 'essay')
    return unchanged === '' && boardQuery(page) === '' ? '' : withBoardRun(page, ESSAY_URL_FRAGMENT)
  if (route.type === 'document') return unchanged
  if (chapter === null && scenario === null) return withBoardRun(page, 'board')
  const position = currentGuidePosition(page)
  if (position === null) return unchanged
  const { run, guidedRun, isAtStop } = page.player
  if (scenario?.kind !== 'board' || run === null || isAtStop) return formatGuideUrlFragment(position)
  const record = guidedRun === null ? boardRunToRecord(run, boardRunOfScript(scenario)) : { moment: run.atMs }
  return formatGuideUrlFragment({ ...position, changes: formatRunRecord(record) })
}

/** Returns an address that shows the visitor's own cluster in this place: on the board, or in the essay. */
export function withBoardRun(page: PageStore, place: 'board' | typeof ESSAY_URL_FRAGMENT): string {
  const query = boardQuery(page)
  return query === '' ? place : `${place}?${query}`
}

function boardQuery({ player: { run }, state: { challenge } }: PageStore): string {
  if (run === null) return ''
  const record = boardRunToRecord(run, firstRunOf(challenge))
  return formatRunRecord({
    ...record,
    setup: { ...(challenge && { challenge: challenge.id }), ...record.setup },
  })
}

/** Opens what an address names. An empty one opens the essay. */
export async function openAddress(page: PageStore, address: string): Promise<void> {
  const [place = '', query = ''] = address.split('?')
  const route = routeOf(page, place)
  page.set({ route })
  if (route.type === 'document') return page.player.pause()
  if (route.type === 'essay' && query === '') {
    // The essay starts its cluster when the reader comes near it.
    page.set({ chapter: null, scenario: null, quiz: null, challenge: null })
    return page.player.close()
  }
  if (route.type === 'essay' || place === '' || place === 'board') return openOwnRun(page, query)
  if (place.startsWith('trace=')) return openTrace(page, place.slice('trace='.length))
  if (place.startsWith('run='))
    return showAddressError(
      page,
      'This link is of an older version of the page, whose runs cannot be replayed.',
    )
  const parsed = parseGuideUrlFragment(address)
  if (parsed.type === 'invalid') return showAddressError(page, parsed.error)
  await openGuidePosition(page, parsed.position)
}

function routeOf({ state }: PageStore, place: string): Route {
  if ((place === '' && !state.embed) || place === ESSAY_URL_FRAGMENT) return { type: 'essay' }
  const document = PAGE_DOCUMENTS.find(({ fragment }) => fragment === place)
  return document === undefined ? { type: 'board' } : { type: 'document', document }
}

/** Displays why an address cannot be opened, above a run that the visitor can use. */
async function showAddressError(page: PageStore, reason: string): Promise<void> {
  await openBoard(page)
  page.player.fail(reason)
}

function openOwnRun(page: PageStore, query: string): Promise<void> {
  try {
    const record = parseRunRecord(query)
    const { challenge: id, ...setup } = record.setup
    const challenge = CHALLENGES.find((each) => each.id === id) ?? null
    if (id !== undefined && challenge === null)
      throw new RangeError(`its challenge must be one of ${CHALLENGES.map((each) => each.id).join(', ')}`)
    return openBoard(page, recordToBoardRun({ ...record, setup }, firstRunOf(challenge)), challenge)
  } catch (error) {
    return showAddressError(page, describeLinkError(error))
  }
}

/** Opens the link that `catenary lab grade --link` has printed. */
async function openTrace(page: PageStore, text: string): Promise<void> {
  const trace = decodeRunTraceFromUrl(text)
  if ('error' in trace) return showAddressError(page, trace.error)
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
  page.set({
    pinned: null,
    chain: null,
    quiz: null,
    stopIndex: 0,
    changes: '',
    scenario,
    chapter: null,
    details: true,
  })
}
