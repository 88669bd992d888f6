import { createContext } from 'preact'
import { useContext, useLayoutEffect, useState } from 'preact/hooks'
import type { ChapterScenario } from '../../chapters/chapter.ts'
import type { PageDocument } from '../../documents.ts'
import type { Challenge } from '../../touch/challenges.ts'
import { type AnimationPainter, SimulationPlayer } from './simulation-player.ts'

/** The route `board` covers every slide of the guide, too. `showsBoard` says whether a cluster is shown. */
export type Route =
  { readonly type: 'essay' | 'board' } | { readonly type: 'document'; readonly document: PageDocument }

export type Theme = 'system' | 'light' | 'dark'
export type EffectiveTheme = 'light' | 'dark'

/** The state of the page, apart from the run itself. */
export interface PageState {
  readonly route: Route
  readonly theme: Theme
  /** The theme with `system` resolved. Canvas drawings must be redrawn when it changes. */
  readonly effectiveTheme: EffectiveTheme
  /** Whether the page is in lecture mode, with large text and in full screen. */
  readonly lecture: boolean
  /** If true, the page shows one scene without toolbars, for slides and other sites (`?embed`). */
  readonly embed: boolean
  /** Whether the visitor has asked for all details and controls. */
  readonly details: boolean
  /** The id of the open chapter, or null on the board. */
  readonly chapter: string | null
  readonly scenario: ChapterScenario | null
  /**
   * The index of the displayed stop of a slideshow, a history or a race. In a guided run,
   * `SimulationPlayer.stopIndex` holds the position instead.
   */
  readonly stopIndex: number
  /**
   * The query of the address, such as `replicas=5`: what the visitor has changed on the slide
   * (board/run-record.ts, map/choice.ts). It is empty for a simulated cluster, whose run the player holds.
   */
  readonly changes: string
  /** The challenge that the visitor has chosen on the board. */
  readonly challenge: Challenge | null
  /** Whether the chapter's question or its answer is shown instead of a scenario. Null if neither is. */
  readonly quiz: 'question' | 'answer' | null
  /** The index of the quiz answer that the visitor has chosen, by the chapter's id. */
  readonly predictions: Readonly<Record<string, number>>
  /** The ids of the chapters whose quiz answer the visitor has seen. */
  readonly revealed: ReadonlySet<string>
  /** The client that sends the visitor's next request. */
  readonly client: string
  /** The chain that the visitor has chosen to see, or null for the default. */
  readonly chain: string | null
  /** Whether routine messages, such as heartbeats, are drawn. */
  readonly routine: boolean
  /** The id of the message whose inspector stays open. */
  readonly pinned: number | null
  readonly dialog: 'setup' | 'share' | 'shortcuts' | 'source' | null
  readonly tab: 'space-time' | 'znodes' | 'marks'
}

/** The client that sends the visitor's requests until the visitor chooses another. Every run has it. */
export const DEFAULT_CLIENT = 'client-1'

const INITIAL_STATE: PageState = {
  route: { type: 'board' },
  theme: 'system',
  effectiveTheme: 'light',
  lecture: false,
  embed: false,
  details: false,
  chapter: null,
  scenario: null,
  stopIndex: 0,
  changes: '',
  challenge: null,
  quiz: null,
  predictions: {},
  revealed: new Set(),
  client: DEFAULT_CLIENT,
  chain: null,
  routine: false,
  pinned: null,
  dialog: null,
  tab: 'space-time',
}

/** True if the middle of the page shows the simulated cluster. */
export const showsBoard = ({ route, quiz, scenario }: PageState): boolean =>
  route.type === 'board' && quiz === null && (scenario === null || scenario.kind === 'board')

/** Holds the page's state and its player. `onChange` reports the changes of both. */
export class PageStore {
  readonly player = new SimulationPlayer()
  state: PageState = INITIAL_STATE
  /** The handlers of the keyboard shortcuts for playback. `NarrationBar` sets this field. */
  playbackKeys: {
    move(by: -1 | 1): void
    openNextSlide(): void
    readonly toggle: (() => void) | null
  } | null = null
  /** Call this before a run is replaced, so that the browser's Back returns to it. `syncPageWithUrl` sets it. */
  keepRunInHistory: () => void = () => {}
  readonly #listeners = new Set<() => void>()

  set(change: Partial<PageState>): void {
    this.state = { ...this.state, ...change }
    for (const listener of this.#listeners) listener()
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    const unsubscribe = this.player.onChange(listener)
    return () => {
      this.#listeners.delete(listener)
      unsubscribe()
    }
  }
}

export const PageStoreContext = createContext(new PageStore())
export const usePageStore = (): PageStore => useContext(PageStoreContext)

/** Redraws the page when anything has changed. Only the roots of the page use it. */
export function useRedrawOnPageChange(page: PageStore): void {
  const [, setRenderCount] = useState(0)
  useLayoutEffect(() => page.onChange(() => setRenderCount((count) => count + 1)), [page])
}

/** The clock of the animations. It provides the time, and calls each animation when it must be redrawn. */
export interface AnimationClock {
  /** @returns a function that unregisters the painter. */
  onPaint(painter: AnimationPainter): () => void
}

/** Gives a part of the page its own clock. Null selects the clock of the simulated run. */
export const AnimationClockContext = createContext<AnimationClock | null>(null)

/** Registers an animation with the clock. It draws directly, without rendering the component tree. */
export function useAnimationPainter(painter: AnimationPainter, dependencies: readonly unknown[]): void {
  const { player } = usePageStore()
  const clock = useContext(AnimationClockContext) ?? player
  useLayoutEffect(() => clock.onPaint(painter), [clock, ...dependencies])
}

/** Returns the time of the clock, and redraws the component whenever that time moves. */
export function useShownTime(): number {
  const [nowMs, setNowMs] = useState(0)
  useAnimationPainter(setNowMs, [])
  return nowMs
}
