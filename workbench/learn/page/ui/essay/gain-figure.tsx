/**
 * A figure of the essay that compares the read times of CRAQ and a plain chain, at a write rate that the
 * visitor sets with a slider. The more writes there are, the less CRAQ gains.
 */
import { useEffect, useState } from 'preact/hooks'
import {
  describeGain,
  GAIN_RUN_MS,
  GAIN_WRITE_RATES,
  type GainRun,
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
import { createRecordingHook, type Recorded } from './use-recording.ts'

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
      <GainCurve recorded={recorded} />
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
      <Lane title="CRAQ" protocol="craq" run={run} nowMs={nowMs} />
      <Lane title="Plain chain" protocol="chain" run={run} nowMs={nowMs} />
      <div class="pills steps">
        <PlayButton isPlaying={isPlaying} onToggle={() => setPlaying(!isPlaying)} />
      </div>
    </figure>
  )
}

/** The gains at the lower and the upper edge of the curve's chart. */
const GAIN_AXIS = { bottom: 0.5, top: 5.5 }
const GAIN_GRID_LINES = [1, 3, 5]

/**
 * Draws the gain over the write rate, with the slider below it as its axis. The curve grows as the slider
 * moves. If the slider skips some rates, they are simulated afterwards.
 */
function GainCurve({ recorded }: { readonly recorded: Recorded<number, GainRun> | null }) {
  const [gains] = useState(() => new Map<number, number>())
  if (recorded !== null) gains.set(recorded.input, recorded.recording.gain)
  const highestRate = Math.max(-1, ...gains.keys())
  const [skippedRate, setSkippedRate] = useState<number | null>(null)
  const skipped = useGainRun(skippedRate)
  if (skipped !== null) gains.set(skipped.input, skipped.recording.gain)
  const nextSkippedRate = GAIN_WRITE_RATES.find((rate) => rate < highestRate && !gains.has(rate)) ?? null
  useEffect(() => setSkippedRate(nextSkippedRate), [nextSkippedRate])

  const x = (rate: number) => `${(100 * rate) / Math.max(...GAIN_WRITE_RATES)}%`
  const y = (gain: number) => `${(100 * (GAIN_AXIS.top - gain)) / (GAIN_AXIS.top - GAIN_AXIS.bottom)}%`
  return (
    <svg
      class="gain-curve"
      role="img"
      aria-label="CRAQ’s gain at each write rate, up to the highest that you tried"
    >
      {GAIN_GRID_LINES.map((gain) => (
        <g key={gain} class="grid">
          <line x2="100%" y1={y(gain)} y2={y(gain)} />
          {/* Each label is at the end of its line that the curve keeps clear of. */}
          <text x={gain === 1 ? 0 : '100%'} y={y(gain)} dy="-5" text-anchor={gain === 1 ? 'start' : 'end'}>
            {gain === 1 ? 'no gain' : `CRAQ reads ${gain} times as fast`}
          </text>
        </g>
      ))}
      {[...gains].map(([rate, gain]) => {
        const previous = gains.get(rate - 1)
        return (
          <g key={rate}>
            {previous !== undefined && <line x1={x(rate - 1)} y1={y(previous)} x2={x(rate)} y2={y(gain)} />}
            <circle cx={x(rate)} cy={y(gain)} r={rate === recorded?.input ? 7 : 2.5} />
          </g>
        )
      })}
    </svg>
  )
}

interface LaneProps {
  readonly title: string
  readonly protocol: 'chain' | 'craq'
  /** Undefined until the first run is recorded. */
  readonly run: GainRun | undefined
  readonly nowMs: number
}

/** Draws one protocol at the simulated time `nowMs`, below a bar that shows its mean read time. */
function Lane({ title, protocol, run, nowMs }: LaneProps) {
  const meanReadMs = run?.[protocol].meanReadMs ?? 0
  return (
    <>
      <p class="lane-title">
        <b>{title}</b> <b>{run !== undefined && `mean read: ${Math.round(meanReadMs)} ms`}</b>
      </p>
      <div class="read-time" style={{ '--share': meanReadMs / FULL_BAR_MS }} />
      <Figure picture={gainPicture(protocol, run, nowMs)} label={title} isNarrow={false} />
    </>
  )
}
