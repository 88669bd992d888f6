import type { ComponentChildren } from 'preact'
import { useEffect, useLayoutEffect } from 'preact/hooks'
import { type ChapterSlide, type GuidePosition, slideTitle } from '../../chapters/position.ts'
import type { Tone } from '../../drawing/picture.ts'
import { prefersReducedMotion } from '../parts/animation.ts'
import { StepButtons } from '../parts/step-buttons.tsx'
import { StopSentence } from '../parts/stop-sentence.tsx'
import { type PageState, usePageStore } from '../run/page-store.ts'
import { currentGuidePosition, openGuidePosition, slidePositionAdjacentToCurrent } from './navigation.ts'

interface NarrationBarProps {
  /**
   * The index of the displayed stop of the scenario, from 0. While playback is between two stops, it
   * is a fraction.
   */
  readonly at?: number
  /** The number of stops. */
  readonly count?: number
  /**
   * Whether each step adds a stop, so that there is no last one. The main button then only steps, and a
   * second button leads to the next slide.
   */
  readonly isOpenEnded?: boolean
  /** Jumps to the stop with this index. */
  readonly onGo?: (to: number) => void
  /** Plays to the next stop. If this callback is absent, the Next button jumps there. */
  readonly onPlayToNextStop?: () => void
  /**
   * Ends the animation that leads to the displayed stop. The Next button calls this first.
   * @returns whether an animation was running. If so, the button does nothing more.
   */
  readonly onSkipAnimation?: () => boolean
  readonly playing?: boolean
  /** Plays or pauses. The details have a Play button only if this callback is present. */
  readonly onTogglePlaying?: () => void
  /** The colour of the sentence. */
  readonly tone?: Tone
  /** The title of the button that shows all details and controls. If absent, there is no such button. */
  readonly detailsTitle?: string
  /** The sentence that explains the current stop of the scenario. */
  readonly children?: ComponentChildren
}

/** Up to this many stops get a numbered button each. With more stops, a slider is shown instead. */
const STOP_BUTTONS_MAX = 8
/**
 * The page records a neighbouring slide's scenario in the background, but only after this delay. So a
 * visitor who pages quickly through the slides starts no needless recordings.
 */
const RECORD_AFTER_MS = 150

const titleOf = ({ chapter, slide }: GuidePosition): string =>
  slide === 'question' ? `Chapter ${chapter.number}` : slideTitle(slide)

/** Labels the Next button. At a question, it omits the run's title, which may give the answer away. */
const nextSlideLabel = (next: GuidePosition, { quiz }: PageState): string =>
  `Next: ${quiz === 'question' ? 'The run' : titleOf(next)}`

/**
 * Displays the current sentence, and the buttons that step through a slide and on to the next one. The arrow
 * keys, Space and a presentation remote work like the buttons. The Next button plays to the next stop. It
 * jumps there if the run is playing already, or if the visitor prefers reduced motion.
 */
export function NarrationBar(props: NarrationBarProps) {
  const {
    at = 0,
    count = 1,
    isOpenEnded = false,
    onGo,
    onPlayToNextStop,
    onSkipAnimation,
    playing,
    onTogglePlaying,
    tone = 'plain',
    detailsTitle,
    children,
  } = props
  const page = usePageStore()
  const previousSlide = slidePositionAdjacentToCurrent(page, -1)
  const nextSlide = slidePositionAdjacentToCurrent(page, 1)
  const isAtLastStop = at >= count - 1
  const openSlide = (position: GuidePosition | null) => {
    if (position !== null) void openGuidePosition(page, position)
  }
  const openNextSlide = () => openSlide(nextSlide)
  const isStop = (index: number) => index >= 0 && index < count
  const goBack = () => {
    const to = Math.ceil(at) - 1
    if (isStop(to)) onGo?.(to)
    else openSlide(previousSlide)
  }
  const goForward = () => {
    const hasSkippedAnimation = onSkipAnimation?.()
    if (hasSkippedAnimation) return
    const to = Math.floor(at) + 1
    if (!isStop(to)) {
      if (!isOpenEnded) openNextSlide()
      return
    }
    const playsToStop = onPlayToNextStop !== undefined && !playing && !prefersReducedMotion()
    if (playsToStop) onPlayToNextStop()
    else onGo?.(to)
  }
  const move = (by: -1 | 1) => (by > 0 ? goForward() : goBack())
  // Record only the neighbouring slide that is fewer stops away. Wait during playback, to keep it smooth.
  const middleStop = (count - 1) / 2
  usePrerecordedSlide(at >= middleStop && !playing ? nextSlide?.slide : undefined)
  usePrerecordedSlide(at <= middleStop && !playing ? previousSlide?.slide : undefined)
  useLayoutEffect(() => {
    page.playbackKeys = { move, openNextSlide, toggle: onTogglePlaying ?? null }
    return () => {
      if (page.playbackKeys?.move === move) page.playbackKeys = null
    }
  })
  return (
    <section class="stop-bar" aria-label="the story">
      {children !== undefined && (
        <p class={`sentence is-${tone}`} aria-live="polite">
          {children}
        </p>
      )}
      <div class="pills stop-buttons">
        <button
          type="button"
          aria-label="back"
          title="back (←)"
          disabled={at === 0 && previousSlide === null}
          onClick={() => move(-1)}
        >
          ‹ Back
        </button>
        {count > 1 && !isOpenEnded && (
          <span class="position">
            {Math.floor(at) + 1} of {count}
          </span>
        )}
        {isOpenEnded ? (
          <OpenEndedButtons at={at} canStep={!isAtLastStop} onStep={() => move(1)} nextSlide={nextSlide} />
        ) : (
          <button
            type="button"
            class="primary next"
            title="next (→)"
            disabled={isAtLastStop && nextSlide === null}
            onClick={() => move(1)}
          >
            {isAtLastStop && nextSlide !== null ? nextSlideLabel(nextSlide, page.state) : 'Next'} ›
          </button>
        )}
        {detailsTitle !== undefined && <DetailsButton title={detailsTitle} />}
      </div>
      {page.state.details && detailsTitle !== undefined && (
        <div class="pills stops">
          {onTogglePlaying !== undefined && (
            <button type="button" title="play or pause (Space)" onClick={onTogglePlaying}>
              {playing ? 'Pause' : 'Play'}
            </button>
          )}
          {onGo !== undefined && count > 1 && <StopSelector at={Math.floor(at)} count={count} onGo={onGo} />}
        </div>
      )}
    </section>
  )
}

/** The number of the step, and one button each for the next step and the next slide. */
function OpenEndedButtons(props: {
  readonly at: number
  readonly canStep: boolean
  readonly onStep: () => void
  readonly nextSlide: GuidePosition | null
}) {
  const { at, canStep, onStep, nextSlide } = props
  const page = usePageStore()
  return (
    <>
      <span class="position">step {at}</span>
      <button
        type="button"
        class="primary"
        aria-label="step"
        title="step (→)"
        disabled={!canStep}
        onClick={onStep}
      >
        Step ›
      </button>
      {nextSlide !== null && (
        <button
          type="button"
          class="next"
          title="the next slide (n)"
          onClick={() => void openGuidePosition(page, nextSlide)}
        >
          {nextSlideLabel(nextSlide, page.state)} »
        </button>
      )}
    </>
  )
}

/** The button that shows or hides the timeline, the inspector, the forms and all other controls. */
export function DetailsButton({ title }: { readonly title: string }) {
  const page = usePageStore()
  const { details, embed } = page.state
  if (embed) return null
  return (
    <button
      type="button"
      class="quiet"
      aria-expanded={details}
      onClick={() => page.set({ details: !details })}
    >
      {title} <span aria-hidden="true">{details ? '▴' : '▾'}</span>
    </button>
  )
}

/** Records the run of a neighbouring slide in the background, so that it opens without delay. */
function usePrerecordedSlide(slide: ChapterSlide | undefined): void {
  const { player } = usePageStore()
  useEffect(() => {
    if (typeof slide !== 'object' || slide.kind !== 'board') return
    const timer = setTimeout(() => void player.prepare(slide), RECORD_AFTER_MS)
    return () => clearTimeout(timer)
  }, [slide])
}

function StopSelector({ at, count, onGo }: Required<Pick<NarrationBarProps, 'at' | 'count' | 'onGo'>>) {
  if (count > STOP_BUTTONS_MAX)
    return (
      <input
        type="range"
        min="0"
        max={count - 1}
        value={at}
        aria-label="stop"
        aria-valuetext={`${at + 1} of ${count}`}
        onInput={(event) => onGo(Number(event.currentTarget.value))}
      />
    )
  return <StepButtons noun="stop" count={count} at={at} onGo={onGo} />
}

/** Added to a stop's index to tell `NarrationBar` that playback is between that stop and the next. */
export const BETWEEN_STOPS = 0.5

/** The bar with the sentence and the step buttons, for a scenario that runs in the simulated cluster. */
export function SimulationNarrationBar() {
  const page = usePageStore()
  const { player } = page
  const { guidedRun, stopIndex, playing, isAtStop, board } = player
  const position = currentGuidePosition(page)
  if (position === null || board === null) return null
  const onGo = (to: number) => void openGuidePosition(page, { ...position, stop: to })
  // An action of the visitor turns a guided run into a free one.
  if (guidedRun === null)
    return (
      <NarrationBar detailsTitle="Details">
        This run no longer follows the story, so it has no stops. The checker still watches it.{' '}
        <button type="button" class="link" onClick={() => onGo(0)}>
          Begin the story again
        </button>
      </NarrationBar>
    )
  const hasViolation = board.verdict.conclusion === 'not-linearizable' || board.verdict.violations.length > 0
  return (
    <NarrationBar
      at={isAtStop ? stopIndex : stopIndex + BETWEEN_STOPS}
      count={guidedRun.stops.length}
      tone={hasViolation ? 'bad' : 'plain'}
      onGo={onGo}
      onPlayToNextStop={() => player.play()}
      playing={playing}
      detailsTitle="Details"
    >
      <StopSentence isAtStop={isAtStop && !playing}>{guidedRun.stops[stopIndex]?.sentence}</StopSentence>
    </NarrationBar>
  )
}
