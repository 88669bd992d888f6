/** The figures of the essay that play guided runs. */
import { useEffect, useMemo, useState } from 'preact/hooks'
import { advancePlaybackTime, type GuidedRun, recordGuidedRun, stopIndexAt } from '../../board/guided-run.ts'
import type { Layers } from '../../drawing/cluster-picture.ts'
import { essayPicture, FIRST_CLUSTER, withoutPreparation } from '../../essay/picture.ts'
import { type EssayScenario, OPENING_FIGURE_SCENARIO } from '../../essay/scenarios.ts'
import { Figure } from '../figure/figure.tsx'
import {
  prefersReducedMotion,
  useAnimationFrames,
  useIsNearViewport,
  yieldToBrowser,
} from '../parts/animation.ts'
import { StepButtons } from '../parts/step-buttons.tsx'
import { ChoiceButtons } from './choice-buttons.tsx'

/** The speed of playback. A message of 20 ms travels for 0.8 s. */
const SPEED = 1 / 40
/** Playback rests at a stop for this long for each letter of its sentence. */
const READING_MS_PER_CHARACTER = 40
const OPENING_REST_MS = 1500
/** A figure records its first run when it comes this close to the window. */
const PRELOAD_MARGIN_PX = 500

const recordings = new Map<EssayScenario, Promise<GuidedRun>>()

/**
 * Returns a scenario's run once it is recorded, and until then the previous run. It throws if the recording
 * fails.
 */
function useRun(
  scenario: EssayScenario | undefined,
): { readonly scenario: EssayScenario; readonly run: GuidedRun } | null {
  const [result, setResult] = useState<{ scenario: EssayScenario; run: GuidedRun } | Error | null>(null)
  useEffect(() => {
    if (scenario === undefined) return
    let isWanted = true
    // The reader is waiting for the opening, so nothing may interrupt its recording.
    const run =
      recordings.get(scenario) ??
      recordGuidedRun(scenario, scenario === OPENING_FIGURE_SCENARIO ? null : yieldToBrowser)
    recordings.set(scenario, run)
    run.then((run) => isWanted && setResult({ scenario, run }), setResult)
    return () => {
      isWanted = false
    }
  }, [scenario])
  if (result instanceof Error) throw result
  return result
}

function Scene(props: {
  shown: ReturnType<typeof useRun>
  nowMs: number
  layers: Layers
  showsHighlights?: boolean
}) {
  const { shown, nowMs, layers, showsHighlights = false } = props
  const { board, stops = [] } = shown?.run ?? {}
  const fromMs = shown?.scenario.fromMs ?? 0
  const relatedPictures = useMemo(
    () => stops.map(({ view }) => essayPicture(withoutPreparation(view, fromMs), { nowMs, layers })),
    [shown],
  )
  board?.seek(nowMs)
  const stop = stops[stopIndexAt(stops, nowMs)]
  const picture = essayPicture(board === undefined ? FIRST_CLUSTER : withoutPreparation(board.view, fromMs), {
    nowMs,
    layers,
    highlights: showsHighlights && stop?.atMs === nowMs ? stop.highlights : [],
    culprits: board?.verdict.culprits ?? [],
  })
  return (
    <Figure
      picture={picture}
      relatedPictures={relatedPictures}
      label={stop?.sentence ?? 'Every server holds A.'}
      isNarrow
    />
  )
}

/** Plays one write and one dirty read again and again. With reduced motion, it stands at the dirty read. */
export function OpeningFigure() {
  const { element, isNearViewport } = useIsNearViewport(0)
  const shown = useRun(OPENING_FIGURE_SCENARIO)
  const [isPlaying, setPlaying] = useState(!prefersReducedMotion())
  const [at, setAt] = useState<{ ms: number; restedMs: number } | null>(null)
  const stopTimesMs = shown?.run.stops.map(({ atMs }) => atMs) ?? []
  const nowMs = at?.ms ?? stopTimesMs[isPlaying ? 0 : 1] ?? 0
  useAnimationFrames(isPlaying && isNearViewport && shown !== null, (realMs) => {
    if (shown === null) return
    const restedMs = nowMs === stopTimesMs.at(-1) ? (at?.restedMs ?? 0) + realMs : 0
    const ms = advancePlaybackTime(shown.run, { nowMs, realMs, speed: SPEED })
    setAt(restedMs > OPENING_REST_MS ? null : { ms, restedMs })
  })
  return (
    <figure class="opening" ref={element}>
      <Scene shown={shown} nowMs={nowMs} layers={{ dirty: true }} />
      <button type="button" class="quiet pause" onClick={() => setPlaying(!isPlaying)}>
        {isPlaying ? 'Pause' : 'Play'}
      </button>
    </figure>
  )
}

/** The sentences of essay/scenarios.ts begin with these words when they grade an answer. */
function toneOfSentence(sentence: string): 'bad' | 'good' | 'plain' {
  if (sentence.startsWith('Wrong:')) return 'bad'
  return sentence.startsWith('Right:') ? 'good' : 'plain'
}

interface Playback {
  readonly chosen: number | null
  /** The moment that is shown, or null for the first stop. */
  readonly ms: number | null
  /** The real time for which playback has rested at the present stop. */
  readonly restedMs: number
  readonly isPlaying: boolean
}

/** A figure with one button for each scenario. A scenario plays by itself, and rests at each sentence. */
export function InteractiveChainFigure({
  scenarios,
  layers = {},
}: {
  scenarios: readonly EssayScenario[]
  layers?: Layers
}) {
  const { element, isNearViewport } = useIsNearViewport(PRELOAD_MARGIN_PX)
  const [playback, setPlayback] = useState<Playback>({
    chosen: null,
    ms: null,
    restedMs: 0,
    isPlaying: false,
  })
  const { chosen, restedMs, isPlaying } = playback
  const scenario = scenarios[chosen ?? 0]
  const shown = useRun(isNearViewport ? scenario : undefined)
  const stops = shown?.run.stops ?? []
  const nowMs = playback.ms ?? stops[0]?.atMs ?? 0
  const stopIndex = stopIndexAt(stops, nowMs)
  const stop = shown?.scenario === scenario ? stops[stopIndex] : undefined
  const restMs = (stop?.sentence.length ?? 0) * READING_MS_PER_CHARACTER
  useAnimationFrames(isPlaying && isNearViewport && shown?.scenario === scenario, (realMs) => {
    if (shown === null || stop === undefined) return
    if (stopIndex === stops.length - 1) setPlayback({ ...playback, isPlaying: false })
    else if (stop.atMs === nowMs && restedMs < restMs)
      setPlayback({ ...playback, restedMs: restedMs + realMs })
    else {
      const ms = advancePlaybackTime(shown.run, { nowMs, realMs, speed: SPEED })
      setPlayback({ ...playback, ms, restedMs: stopIndexAt(stops, ms) === stopIndex ? Infinity : 0 })
    }
  })
  const tone = toneOfSentence(stop?.sentence ?? '')
  return (
    <figure ref={element}>
      <ChoiceButtons
        choices={scenarios}
        chosen={chosen}
        onChoose={(chosen) =>
          setPlayback({ chosen, ms: null, restedMs: 0, isPlaying: !prefersReducedMotion() })
        }
      />
      <Scene shown={shown} nowMs={nowMs} layers={layers} showsHighlights />
      <figcaption class={`is-${tone} ${stop?.atMs === nowMs ? '' : 'is-past'}`} aria-live="polite">
        {chosen === null ? 'Press a button above.' : stop?.sentence}
      </figcaption>
      <div
        class="pills steps"
        style={{ '--rested': isPlaying && restMs > 0 ? Math.min(1, restedMs / restMs) : 0 }}
      >
        {chosen !== null && <span>{isPlaying ? 'Playing step' : 'Step'}</span>}
        {chosen !== null && (
          <StepButtons
            noun="step"
            count={stops.length}
            at={stopIndex}
            onGo={(to) => setPlayback({ chosen, ms: stops[to]?.atMs ?? null, restedMs: 0, isPlaying: false })}
          />
        )}
      </div>
    </figure>
  )
}
