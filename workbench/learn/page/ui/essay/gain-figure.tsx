/**
 * A figure of the essay that compares the read times of CRAQ and a plain chain, at a write rate that the
 * visitor sets with a slider. The more writes there are, the less CRAQ gains.
 */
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

/** Simulated time per real time. A message that takes 10 ms in the simulation is shown for 250 ms. */
const PLAYBACK_SPEED = 1 / 25
const INITIAL_WRITES_PER_SECOND = 2
/** Playback begins at this time, so that even a paused figure shows a write under way (at any rate but 0). */
const FIRST_SHOWN_MS = 50
/** The mean read time at which a lane's bar fills the width of the figure. */
const FULL_BAR_MS = 120

const useGainRun = createRecordingHook((writesPerSecond: number) =>
  recordGainRun(writesPerSecond, yieldToBrowser),
)

export function GainFigure() {
  const { element, isNearViewport, isInView } = useVisibility()
  const [writesPerSecond, setWritesPerSecond] = useState(INITIAL_WRITES_PER_SECOND)
  const [isPlaying, setPlaying] = useState(!prefersReducedMotion())
  const [nowMs, setNowMs] = useState(FIRST_SHOWN_MS)
  const recorded = useGainRun(isNearViewport ? writesPerSecond : null)
  const run = recorded?.recording
  useAnimationFrames(isPlaying && isInView && run !== undefined, (realMs) =>
    setNowMs((nowMs + realMs * PLAYBACK_SPEED) % GAIN_RUN_MS),
  )
  return (
    <figure class="gain" ref={element} aria-busy={recorded?.input !== writesPerSecond}>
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
      <Lane title="CRAQ" result={run?.craq} nowMs={nowMs} />
      <Lane title="Plain chain" result={run?.chain} nowMs={nowMs} />
      <div class="pills steps">
        <PlayButton isPlaying={isPlaying} onToggle={() => setPlaying(!isPlaying)} />
      </div>
    </figure>
  )
}

interface LaneProps {
  readonly title: string
  /** The protocol's simulated cluster and its mean read time. Undefined until the first run is recorded. */
  readonly result: GainLane | undefined
  readonly nowMs: number
}

/** Draws one protocol at the simulated time `nowMs`, below a bar that shows its mean read time. */
function Lane({ title, result, nowMs }: LaneProps) {
  const { lane = null, meanReadMs = 0 } = result ?? {}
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
