/** The figures of the essay that play told runs. */
import { useEffect, useState } from 'preact/hooks'
import { playedTo, recordRun, stopAt, type ToldRun } from '../../board/told-run.ts'
import { BEGINNING, pictureOf } from '../../essay/picture.ts'
import { OPENING, type Trial } from '../../essay/runs.ts'
import { ChainDrawing, type Introduced } from './chain-drawing.tsx'
import { Choices } from './choices.tsx'
import { breathe, prefersStillness, useFrames, useInSight } from './use-frames.ts'

/** The speed of playback. A message of 20 ms travels for 0.8 s. */
const SPEED = 1 / 40
/** Playback rests at a stop for this long for each letter of its sentence. */
const READING_MS = 40
const OPENING_REST_MS = 1500
/** A figure records its first run when it comes this close to the window. */
const AHEAD_PX = 500

const recorded = new Map<Trial, Promise<ToldRun>>()

/** Returns the run of a trial once it is recorded, and until then the run before. It throws if that fails. */
function useRun(trial: Trial | undefined): { readonly trial: Trial; readonly run: ToldRun } | null {
  const [found, setFound] = useState<{ trial: Trial; run: ToldRun } | Error | null>(null)
  useEffect(() => {
    if (trial === undefined) return
    let isWanted = true
    // The reader is waiting for the opening, so nothing may interrupt its recording.
    const run = recorded.get(trial) ?? recordRun(trial, trial === OPENING ? null : breathe)
    recorded.set(trial, run)
    run.then((run) => isWanted && setFound({ trial, run }), setFound)
    return () => {
      isWanted = false
    }
  }, [trial])
  if (found instanceof Error) throw found
  return found
}

function Scene(props: {
  shown: ReturnType<typeof useRun>
  nowMs: number
  introduced: Introduced
  look?: boolean
}) {
  const { shown, nowMs, introduced, look = false } = props
  if (shown === null)
    return (
      <ChainDrawing
        picture={BEGINNING}
        nowMs={0}
        introduced={introduced}
        look={[]}
        label="Every server holds A."
      />
    )
  const { board, stops } = shown.run
  board.seek(board.history.spanMs)
  const end = board.view
  board.seek(nowMs)
  const stop = stops[stopAt(stops, nowMs)]
  return (
    <ChainDrawing
      picture={pictureOf(board.view, { end, fromMs: shown.trial.fromMs })}
      nowMs={nowMs}
      introduced={introduced}
      look={look && stop?.atMs === nowMs ? stop.look : []}
      label={stop?.say ?? ''}
    />
  )
}

/** Plays one write and one dirty read again and again. With reduced motion, it stands at the dirty read. */
export function OpeningFigure() {
  const { element, isInSight } = useInSight(0)
  const shown = useRun(OPENING)
  const [isPlaying, setPlaying] = useState(!prefersStillness())
  const [at, setAt] = useState<{ ms: number; restedMs: number } | null>(null)
  const times = shown?.run.stops.map(({ atMs }) => atMs) ?? []
  const nowMs = at?.ms ?? times[isPlaying ? 0 : 1] ?? 0
  useFrames(isPlaying && isInSight && shown !== null, (realMs) => {
    if (shown === null) return
    const restedMs = nowMs === times.at(-1) ? (at?.restedMs ?? 0) + realMs : 0
    const ms = playedTo(shown.run, { nowMs, realMs, speed: SPEED })
    setAt(restedMs > OPENING_REST_MS ? null : { ms, restedMs })
  })
  return (
    <figure class="opening" ref={element}>
      <Scene shown={shown} nowMs={nowMs} introduced={{ dirty: true }} />
      <button type="button" class="quiet pause" onClick={() => setPlaying(!isPlaying)}>
        {isPlaying ? 'Pause' : 'Play'}
      </button>
    </figure>
  )
}

interface Playback {
  readonly chosen: number | null
  /** The moment that is shown, or null for the first stop. */
  readonly ms: number | null
  /** The real time for which playback has rested at the present stop. */
  readonly restedMs: number
  readonly isPlaying: boolean
}

/** A figure with one button for each trial. A trial plays by itself, and rests at each of its sentences. */
export function ChainFigure({
  trials,
  introduced = {},
}: {
  trials: readonly Trial[]
  introduced?: Introduced
}) {
  const { element, isInSight } = useInSight(AHEAD_PX)
  const [playback, setPlayback] = useState<Playback>({
    chosen: null,
    ms: null,
    restedMs: 0,
    isPlaying: false,
  })
  const { chosen, restedMs, isPlaying } = playback
  const trial = trials[chosen ?? 0]
  const shown = useRun(isInSight ? trial : undefined)
  const stops = shown?.run.stops ?? []
  const nowMs = playback.ms ?? stops[0]?.atMs ?? 0
  const index = stopAt(stops, nowMs)
  const stop = shown?.trial === trial ? stops[index] : undefined
  const restMs = (stop?.say.length ?? 0) * READING_MS
  useFrames(isPlaying && isInSight && shown?.trial === trial, (realMs) => {
    if (shown === null || stop === undefined) return
    if (index === stops.length - 1) setPlayback({ ...playback, isPlaying: false })
    else if (stop.atMs === nowMs && restedMs < restMs)
      setPlayback({ ...playback, restedMs: restedMs + realMs })
    else {
      const ms = playedTo(shown.run, { nowMs, realMs, speed: SPEED })
      setPlayback({ ...playback, ms, restedMs: stopAt(stops, ms) === index ? Infinity : 0 })
    }
  })
  const verdict = /^(Wrong|Right):/.exec(stop?.say ?? '')?.[1]?.toLowerCase() ?? 'plain'
  return (
    <figure ref={element}>
      <Choices
        choices={trials}
        chosen={chosen}
        onChoose={(chosen) => setPlayback({ chosen, ms: null, restedMs: 0, isPlaying: !prefersStillness() })}
      />
      <Scene shown={shown} nowMs={nowMs} introduced={introduced} look />
      <figcaption class={`is-${verdict} ${stop?.atMs === nowMs ? '' : 'is-past'}`} aria-live="polite">
        {chosen === null ? 'Press a button above.' : stop?.say}
      </figcaption>
      <div class="steps" style={{ '--rested': isPlaying && restMs > 0 ? Math.min(1, restedMs / restMs) : 0 }}>
        {chosen !== null && <span>{isPlaying ? 'Playing step' : 'Step'}</span>}
        {chosen !== null &&
          stops.map(({ atMs }, i) => (
            <button
              key={atMs}
              type="button"
              aria-label={`step ${i + 1}`}
              aria-pressed={i === index}
              onClick={() => setPlayback({ chosen, ms: atMs, restedMs: 0, isPlaying: false })}
            >
              {i + 1}
            </button>
          ))}
      </div>
    </figure>
  )
}
