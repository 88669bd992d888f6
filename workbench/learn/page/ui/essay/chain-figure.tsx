/** The figures of the essay that play guided runs. */
import { useMemo, useState } from 'preact/hooks'
import { advancePlaybackTime, type GuidedRun, recordGuidedRun, stopIndexAt } from '../../board/guided-run.ts'
import type { Layers } from '../../drawing/cluster-picture.ts'
import { essayPicture, FIRST_CLUSTER, withoutPreparation } from '../../essay/picture.ts'
import {
  advancePlayback,
  pauseAtStop,
  playbackPosition,
  revealAnswer,
  startPlayback,
  type Timeline,
  togglePlayback,
} from '../../essay/playback.ts'
import { type EssayScenario, OPENING_FIGURE_SCENARIO } from '../../essay/scenarios.ts'
import { Figure } from '../figure/figure.tsx'
import {
  prefersReducedMotion,
  useAnimationFrames,
  useVisibility,
  yieldToBrowser,
} from '../parts/animation.ts'
import { StepButtons } from '../parts/step-buttons.tsx'
import { StopSentence } from '../parts/stop-sentence.tsx'
import { ChoiceButtons, PlayButton } from './buttons.tsx'
import { createRecordingHook, type Recorded } from './use-recording.ts'

/** Simulated time per real time. A message that takes 20 ms in the simulation is shown for 0.8 s. */
const PLAYBACK_SPEED = 1 / 40
/** The opening figure rests at its last stop for this long, in real time, before it begins again. */
const OPENING_REST_MS = 1500
/** The index of the stop that the opening figure shows if it starts paused: the one with the dirty read. */
const OPENING_DIRTY_READ_STOP = 1

// The visitor is waiting for the opening figure, so its recording does not yield to the browser.
const useGuidedRun = createRecordingHook((scenario: EssayScenario) =>
  recordGuidedRun(scenario, scenario === OPENING_FIGURE_SCENARIO ? null : yieldToBrowser),
)

/** Plays one write and one dirty read again and again. With reduced motion, it only shows the dirty read. */
export function OpeningFigure() {
  const { element, isInView } = useVisibility()
  const recorded = useGuidedRun(OPENING_FIGURE_SCENARIO)
  const [isPlaying, setPlaying] = useState(!prefersReducedMotion())
  // The simulated time that is shown, and the real time spent at the last stop. Null selects `initialStop`.
  const [progress, setProgress] = useState<{ nowMs: number; restedMs: number } | null>(null)
  const { stops, advance } = timelineOf(recorded?.recording)
  const initialStop = stops[isPlaying ? 0 : OPENING_DIRTY_READ_STOP]
  const nowMs = progress?.nowMs ?? initialStop?.atMs ?? 0
  useAnimationFrames(isPlaying && isInView && recorded !== null, (realMs) => {
    const isAtEnd = nowMs === stops.at(-1)?.atMs
    const restedMs = isAtEnd ? (progress?.restedMs ?? 0) + realMs : 0
    setProgress(restedMs > OPENING_REST_MS ? null : { nowMs: advance({ nowMs, realMs }), restedMs })
  })
  return (
    <figure class="opening" ref={element}>
      <Scene recorded={recorded} nowMs={nowMs} layers={{ dirty: true }} />
      <PlayButton isPlaying={isPlaying} onToggle={() => setPlaying(!isPlaying)} />
    </figure>
  )
}

interface ChainFigureProps {
  readonly scenarios: readonly EssayScenario[]
  readonly layers?: Layers
}

/** A figure with one button for each scenario. While it is in view, it plays the scenarios in order. */
export function ChainFigure({ scenarios, layers = {} }: ChainFigureProps) {
  const { element, isNearViewport, isInView } = useVisibility()
  const playbackForScenario = (chosen: number, { playsAll = false } = {}) =>
    startPlayback({ chosen, playsAll, isPlaying: !prefersReducedMotion() })
  const [playback, setPlayback] = useState(() => playbackForScenario(0, { playsAll: true }))
  const { chosen, isPlaying, playsAll } = playback
  const scenario = scenarios[chosen] ?? null
  const recorded = useGuidedRun(isNearViewport ? scenario : null)
  // Just after another scenario has been chosen, `recorded` still belongs to the previous one.
  const isRecorded = recorded?.input === scenario
  const timeline = timelineOf(recorded?.recording)
  const position = playbackPosition(playback, timeline)
  const { nowMs, stopIndex, isAtStop, isAtQuestion, restedShare } = position
  const sentence = isRecorded ? position.sentence : ''
  const tone = recorded?.recording.stops[stopIndex]?.tone ?? 'plain'
  useAnimationFrames(isPlaying && isInView && isRecorded && !isAtQuestion, (realMs) =>
    setPlayback(advancePlayback(playback, timeline, { realMs, runCount: scenarios.length })),
  )
  const toggle = () => setPlayback(togglePlayback(playback, timeline))
  const reveal = () => setPlayback(revealAnswer(playback, timeline, { jumps: prefersReducedMotion() }))
  return (
    <figure ref={element}>
      <ChoiceButtons
        choices={scenarios}
        chosen={chosen}
        onChoose={(i) => setPlayback(playbackForScenario(i))}
      />
      <Scene recorded={recorded} nowMs={nowMs} layers={layers} showsHighlights />
      <figcaption class={`is-${tone}`} aria-live={playsAll ? 'off' : 'polite'}>
        <StopSentence isAtStop={isAtStop}>{sentence}</StopSentence>
      </figcaption>
      <div class="pills steps" style={{ '--rested': isPlaying ? restedShare : 0 }}>
        <StepButtons
          noun="step"
          count={timeline.stops.length}
          at={stopIndex}
          onGo={(to) => isRecorded && setPlayback(pauseAtStop(playback, timeline, to))}
        />
        <PlayButton isPlaying={isPlaying} onToggle={toggle} onReveal={isAtQuestion ? reveal : undefined} />
      </div>
    </figure>
  )
}

const timelineOf = (run: GuidedRun | undefined): Timeline => ({
  stops: run?.stops ?? [],
  advance: (step) =>
    run === undefined ? step.nowMs : advancePlaybackTime(run, { ...step, speed: PLAYBACK_SPEED }),
})

interface SceneProps {
  /** The run to draw, or null until the figure's first run has been recorded. */
  readonly recorded: Recorded<EssayScenario, GuidedRun> | null
  readonly nowMs: number
  readonly layers: Layers
  readonly showsHighlights?: boolean
}

/** Draws a run at the simulated time `nowMs`. Without a run, it draws the cluster as every run begins. */
function Scene({ recorded, nowMs, layers, showsHighlights = false }: SceneProps) {
  const { board, stops = [] } = recorded?.recording ?? {}
  const fromMs = recorded?.input.fromMs ?? 0
  const relatedPictures = useMemo(
    () =>
      stops.map(({ view, atMs }) => essayPicture(withoutPreparation(view, fromMs), { nowMs: atMs, layers })),
    [recorded],
  )
  // `seek` changes the board's state, so it must come before `board.view` and `board.verdict` are read.
  board?.seek(nowMs)
  const stop = stops[stopIndexAt(stops, nowMs)]
  const isBetweenStops = stop !== undefined && stop.atMs !== nowMs
  const picture = essayPicture(board === undefined ? FIRST_CLUSTER : withoutPreparation(board.view, fromMs), {
    nowMs,
    layers,
    highlights: showsHighlights && !isBetweenStops ? (stop?.highlights ?? []) : [],
    culprits: board?.verdict.culprits ?? [],
  })
  return (
    <Figure
      picture={picture}
      relatedPictures={relatedPictures}
      label={isBetweenStops ? 'The servers exchange messages.' : (stop?.sentence ?? 'Every server holds A.')}
      isNarrow
    />
  )
}
