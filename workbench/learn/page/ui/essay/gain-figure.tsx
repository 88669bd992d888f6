/** The essay's figure of how CRAQ's gain over a plain chain shrinks as a slider raises the write rate. */
import { useState } from 'preact/hooks'
import {
  describeGain,
  GAIN_RUN_MS,
  GAIN_WRITE_RATES,
  type GainLane,
  gainPicture,
  recordGainRun,
} from '../../essay/gain.ts'
import { Figure } from '../figure/figure.tsx'
import {
  prefersReducedMotion,
  useAnimationFrames,
  useVisibility,
  yieldToBrowser,
} from '../parts/animation.ts'
import { Slider } from '../parts/slider.tsx'
import { PlayButton } from './buttons.tsx'
import { createRecordingHook } from './use-recording.ts'

/** The speed of playback. A message of 10 ms travels for a quarter of a second. */
const SPEED = 1 / 25
const INITIAL_WRITES_PER_SECOND = 2
/** Playback begins at this time, so that even a paused figure shows a write under way (at any rate but 0). */
const FIRST_SHOWN_MS = 50
/** A bar of this many milliseconds fills the width of the figure. */
const FULL_BAR_MS = 120

const useGainRun = createRecordingHook((writesPerSecond: number) =>
  recordGainRun(writesPerSecond, yieldToBrowser),
)

export function GainFigure() {
  const { element, isNearViewport, isInView } = useVisibility()
  const [writesPerSecond, setWritesPerSecond] = useState(INITIAL_WRITES_PER_SECOND)
  const [isPlaying, setPlaying] = useState(!prefersReducedMotion())
  const [nowMs, setNowMs] = useState(FIRST_SHOWN_MS)
  const shown = useGainRun(isNearViewport ? writesPerSecond : null)
  const run = shown?.recording
  useAnimationFrames(isPlaying && isInView && run !== undefined, (realMs) =>
    setNowMs((nowMs + realMs * SPEED) % GAIN_RUN_MS),
  )
  return (
    <figure class="gain" ref={element} aria-busy={shown?.script !== writesPerSecond}>
      <Slider
        label="Writes"
        values={GAIN_WRITE_RATES}
        value={writesPerSecond}
        valueText={`${writesPerSecond} a second`}
        onChange={setWritesPerSecond}
      />
      <figcaption aria-live="polite">
        {run === undefined ? 'The servers start…' : describeGain(run)}
      </figcaption>
      <Lane title="CRAQ" recorded={run?.craq} nowMs={nowMs} />
      <Lane title="Plain chain" recorded={run?.chain} nowMs={nowMs} />
      <div class="pills steps">
        <PlayButton isPlaying={isPlaying} onToggle={() => setPlaying(!isPlaying)} />
      </div>
    </figure>
  )
}

interface LaneProps {
  readonly title: string
  readonly recorded: GainLane | undefined
  readonly nowMs: number
}

function Lane({ title, recorded, nowMs }: LaneProps) {
  const { lane = null, meanReadMs = 0 } = recorded ?? {}
  return (
    <>
      <p class="lane-title">
        <b>{title}</b> <b>{lane !== null && `mean read: ${Math.round(meanReadMs)} ms`}</b>
      </p>
      <div class="read-time" style={{ '--share': meanReadMs / FULL_BAR_MS }} />
      <Figure picture={gainPicture(lane, nowMs)} label={title} isNarrow={false} />
    </>
  )
}
