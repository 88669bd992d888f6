/** The figures of the essay that put one or two protocols under load. */
import { useState } from 'preact/hooks'
import { raceMomentPicture } from '../../drawing/race-picture.ts'
import { ESSAY_RACE_TIME_RANGE_MS, type EssayLoad, recordLoad } from '../../essay/loads.ts'
import {
  advancePlayback,
  type Playback,
  playbackPosition,
  revealAnswer,
  startPlayback,
  type Timeline,
  togglePlayback,
} from '../../essay/playback.ts'
import { RACE_PROTOCOLS, type RaceConditions, type RaceProtocolName } from '../../race/conditions.ts'
import { laneStatisticsAtTime, replicaBusyFractionsAtTime } from '../../race/record.ts'
import type { SimulatedLane } from '../../race/simulated-lane.ts'
import { Figure } from '../figure/figure.tsx'
import {
  prefersReducedMotion,
  useAnimationFrames,
  useVisibility,
  yieldToBrowser,
} from '../parts/animation.ts'
import { ChoiceButtons, PlayButton } from './buttons.tsx'
import { createRecordingHook } from './use-recording.ts'

/** The speed of playback. A message of 10 ms travels for a tenth of a second. */
const SPEED = 1 / 10
/** A server's bar shows how busy the server was in a sliding window of this length. */
const BUSY_WINDOW_MS = 150
/** The statistics change only at this interval of virtual time, so that they stay readable. */
const STATISTICS_EVERY_MS = 25

const useLanes = createRecordingHook((load: EssayLoad) => recordLoad(load, yieldToBrowser))

/**
 * A figure with one button for each load. While it is in view, it plays the loads in order. A load with a
 * question plays only after the reader has guessed its winner.
 */
export function LoadFigure({ loads }: { readonly loads: readonly [EssayLoad, ...EssayLoad[]] }) {
  const { element, isNearViewport, isInView } = useVisibility()
  const start = (chosen: number, { playsAll = false } = {}): Playback => {
    const isPlaying = !prefersReducedMotion()
    const showsOutcome = !isPlaying && loads[chosen]?.quiz === undefined
    const ms = showsOutcome ? ESSAY_RACE_TIME_RANGE_MS.until : null
    return { ...startPlayback({ chosen, playsAll, isPlaying }), ms }
  }
  const [playback, setPlayback] = useState(() => start(0, { playsAll: true }))
  const [guess, setGuess] = useState<RaceProtocolName | null>(null)
  const { chosen, isPlaying, playsAll } = playback
  const load = loads[chosen] ?? loads[0]
  const { conditions, shows, quiz } = load
  const recorded = useLanes(isNearViewport ? load : null)
  const lanes = recorded?.script === load ? recorded.recording : null
  const timeline = timelineOf(load)
  const { nowMs, sentence, isAtEnd, isAtQuestion } = playbackPosition(playback, timeline)
  useAnimationFrames(isPlaying && isInView && lanes !== null && !isAtQuestion, (realMs) =>
    setPlayback(advancePlayback(playback, timeline, { realMs, runCount: loads.length })),
  )
  const onGuess = (protocol: RaceProtocolName) => {
    setGuess(protocol)
    setPlayback(revealAnswer(playback, timeline, { jumps: prefersReducedMotion() }))
  }
  const caption = () => {
    if (isAtQuestion) return sentence
    if (lanes === null) return 'The servers start…'
    if (!isAtEnd) return 'The requests arrive, in slow motion.'
    return guess === quiz?.winner ? `You were right: ${sentence}` : sentence
  }
  return (
    <figure class="load" ref={element} aria-busy={lanes === null}>
      <ChoiceButtons choices={loads} chosen={chosen} onChoose={(i) => setPlayback(start(i))} />
      <figcaption aria-live={playsAll ? 'off' : 'polite'}>{caption()}</figcaption>
      {quiz !== undefined && (
        <div class="pills guesses">
          {conditions.protocols.map((protocol) => (
            <button
              key={protocol}
              type="button"
              class={isAtQuestion ? 'primary' : ''}
              aria-pressed={!isAtQuestion && protocol === guess}
              aria-disabled={!isAtQuestion}
              onClick={() => isAtQuestion && onGuess(protocol)}
            >
              I guess {shortTitleOf(protocol)}
            </button>
          ))}
        </div>
      )}
      {conditions.protocols.map((protocol, i) => (
        <Lane
          key={protocol}
          protocol={protocol}
          conditions={conditions}
          lane={lanes?.[i] ?? null}
          shows={shows}
          nowMs={nowMs}
        />
      ))}
      <div class="pills steps">
        {!isAtQuestion && (
          <PlayButton
            isPlaying={isPlaying}
            onToggle={() => setPlayback(togglePlayback(playback, timeline))}
          />
        )}
      </div>
    </figure>
  )
}

const timelineOf = ({ quiz, verdict }: EssayLoad): Timeline => ({
  stops: [
    { atMs: ESSAY_RACE_TIME_RANGE_MS.from, sentence: quiz?.question ?? '' },
    { atMs: ESSAY_RACE_TIME_RANGE_MS.until, sentence: verdict },
  ],
  advance: ({ nowMs, realMs }) => Math.min(ESSAY_RACE_TIME_RANGE_MS.until, nowMs + realMs * SPEED),
})

/** The essay has only one kind of Raft, so a title ends before the comma that introduces the kind. */
const shortTitleOf = (protocol: RaceProtocolName): string => RACE_PROTOCOLS[protocol].title.replace(/,.*/, '')

interface LaneProps {
  readonly protocol: RaceProtocolName
  readonly conditions: RaceConditions
  /** Null until the race has been simulated. */
  readonly lane: SimulatedLane | null
  readonly shows: EssayLoad['shows']
  readonly nowMs: number
}

const MEMBERS = [0, 1, 2]

function Lane({ protocol, conditions, lane, shows, nowMs }: LaneProps) {
  const title = shortTitleOf(protocol)
  const flying = nowMs < ESSAY_RACE_TIME_RANGE_MS.until ? (lane?.trafficAt(nowMs).flying ?? []) : []
  const statisticsAtMs = nowMs - (nowMs % STATISTICS_EVERY_MS)
  const median = lane && laneStatisticsAtTime(lane.record, statisticsAtMs)[shows].median
  const result =
    median === null || nowMs === ESSAY_RACE_TIME_RANGE_MS.from
      ? ''
      : `a ${shows} takes ${Math.round(median)} ms`
  const busy = MEMBERS.map((replica) =>
    lane === null
      ? { read: 0, write: 0, other: 0 }
      : replicaBusyFractionsAtTime(lane.record, { replica, nowMs: statisticsAtMs }, BUSY_WINDOW_MS),
  )
  const clients = { type: 'shared', title: shows === 'read' ? 'readers' : 'writers' } as const
  return (
    <>
      <p class="lane-title">
        <b>{title}</b> <b>{result}</b>
      </p>
      <Figure
        picture={raceMomentPicture({ protocol, conditions, nowMs, members: MEMBERS, flying, busy, clients })}
        label={title}
        isNarrow={false}
      />
    </>
  )
}
