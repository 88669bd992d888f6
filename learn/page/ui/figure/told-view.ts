import { isAboutCoordinators } from '../../board/stop.ts'
import { type BoardView, isCoordinating } from '../../board/view.ts'
import type { Chapter } from '../../chapters/chapter.ts'
import { chapterOf } from '../guide/open-scenario.ts'
import type { Page } from '../run/page.ts'

/** The chapter that introduces the coordinators. */
const INTRODUCED_IN = 8
/** The stories from this chapter on are about the data servers alone. */
const COMPARISON = 15

/** True if the runs of a chapter hide the coordinators. The coordinators still run, but are not drawn. */
const hidesCoordinators = ({ number }: Chapter): boolean => number < INTRODUCED_IN || number >= COMPARISON

/**
 * Returns the part of a view that a guided run displays. Coordinators or their messages are hidden, unless
 * the run is about them.
 */
export function toldView({ state, runner }: Page, view: BoardView): BoardView {
  const chapter = chapterOf(state.chapter)
  if (state.scenario === null || chapter === null) return view
  if (hidesCoordinators(chapter)) return withoutCoordinators(view)
  if (state.routine || isAboutCoordinators(runner.told?.stops.find(({ atMs }) => atMs >= runner.nowMs)))
    return view
  return { ...view, messages: view.messages.filter((message) => !isCoordinating(message)) }
}

function withoutCoordinators(view: BoardView): BoardView {
  const hidden = new Set(view.coordinators.map(({ name }) => name))
  const isShown = ({ from, to }: { readonly from: string; readonly to: string }) =>
    !hidden.has(from) && !hidden.has(to)
  return {
    ...view,
    coordinators: [],
    messages: view.messages.filter((message) => message.plane !== 'zookeeper' && isShown(message)),
    links: view.links.filter(isShown),
  }
}
