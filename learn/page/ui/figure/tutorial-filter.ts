import { highlightsCoordinators } from '../../board/stop.ts'
import { isCoordinatorMessage, type SimulatedClusterView } from '../../board/view.ts'
import type { Chapter } from '../../chapters/chapter.ts'
import { findChapter } from '../guide/open-scenario.ts'
import type { PageStore } from '../run/page.ts'

/** The chapter that introduces the coordinators and the epochs. */
const INTRODUCED_IN = 8
/** The chapter that introduces the mark `durable`. */
const DISKS_IN = 11
/**
 * The chapter that compares replication protocols. From this chapter on, the scenarios are only about the
 * data servers, so the coordinators are hidden again.
 */
const COMPARISON = 15

/** True if the runs of a chapter hide the coordinators. The coordinators still run, but are not drawn. */
const hidesCoordinators = ({ number }: Chapter): boolean => number < INTRODUCED_IN || number >= COMPARISON

/**
 * Filters the cluster's state for display in a scenario of the tutorial. The coordinators, or only their
 * messages, are hidden unless the scenario is about them.
 */
export function filterViewForTutorial(
  { state, runner }: PageStore,
  view: SimulatedClusterView,
): SimulatedClusterView {
  const chapter = findChapter(state.chapter)
  if (state.scenario === null || chapter === null) return view
  if (hidesCoordinators(chapter)) return withoutCoordinators(view)
  if (state.routine || highlightsCoordinators(runner.told?.stops.find(({ atMs }) => atMs >= runner.nowMs)))
    return view
  return { ...view, messages: view.messages.filter((message) => !isCoordinatorMessage(message)) }
}

/** Returns the classes that hide those parts of a card that a later chapter introduces. */
export function cssClassesHidingLaterConcepts({ state }: PageStore): string {
  const chapter = state.scenario === null ? null : findChapter(state.chapter)
  if (chapter === null) return ''
  return `${chapter.number < INTRODUCED_IN ? 'no-epochs' : ''} ${chapter.number < DISKS_IN ? 'no-disks' : ''}`
}

function withoutCoordinators(view: SimulatedClusterView): SimulatedClusterView {
  const hidden = new Set(view.coordinators.map(({ name }) => name))
  const isShown = ({ from, to }: { readonly from: string; readonly to: string }) =>
    !hidden.has(from) && !hidden.has(to)
  return {
    ...view,
    coordinators: [],
    caption: view.caption?.text.includes('coordinator') === true ? null : view.caption,
    messages: view.messages.filter((message) => message.plane !== 'zookeeper' && isShown(message)),
    links: view.links.filter(isShown),
  }
}
