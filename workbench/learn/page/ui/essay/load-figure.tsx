/**
 * The figures of the essay that put one or two protocols under load. Each protocol runs in its own simulated
 * cluster, which is drawn as one *lane* of the figure.
 */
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

/** Simulated time per real time. A message that takes 10 ms in the simulation is shown for 100 ms. */
const PLAYBACK_SPEED = 1 / 10
/** The length of the sliding window, in simulated time, over which a server's bar shows how busy it was. */
const BUSY_WINDOW_MS = 150
/** The statistics change only at this interval of simulated time, so that they stay readable. */
const STATISTICS_EVERY_MS = 25
/** The indices of the members that each lane shows. */
const MEMBER_INDICES = [0, 1, 2]

const useLanes = createRecordingHook((load: EssayLoad) => recordLoad(load, yieldToBrowser))

/**
 * A figure with one button for each load. While it is in view, it plays the loads in order. A load with a
 * question plays only after the visitor has guessed its winner.
 */
export function LoadFigure({ loads }: { readonly loads: readonly [EssayLoad, ...EssayLoad[]] }) {
  const { element, isNearViewport, isInView } = useVisibility()
  const playbackForLoad = (chosen: number, { playsAll = false } = {}): Playback => {
    const isPlaying = !prefersReducedMotion()
    // Without animation, show the end at once, unless that would give away the answer to a question.
    const showsOutcome = !isPlaying && loads[chosen]?.quiz === undefined
    const ms = showsOutcome ? ESSAY_RACE_TIME_RANGE_MS.until : null
    return { ...startPlayback({ chosen, playsAll, isPlaying }), ms }
  }
  const [playback, setPlayback] = useState(() => playbackForLoad(0, { playsAll: true }))
  const [guess, setGuess] = useState<RaceProtocolName | null>(null)
  const { chosen, isPlaying, playsAll } = playback
  const load = loads[chosen] ?? loads[0]
  const { conditions, shows, quiz } = load
  const recorded = useLanes(isNearViewport ? load : null)
  // Just after the visitor has chosen another load, `recorded` still belongs to the previous one.
  const lanes = recorded?.input === load ? recorded.recording : null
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
      <ChoiceButtons choices={loads} chosen={chosen} onChoose={(i) => setPlayback(playbackForLoad(i))} />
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

/** Returns a timeline that stops at the start, for the question if there is one, and at the verdict. */
const timelineOf = ({ quiz, verdict }: EssayLoad): Timeline => ({
  stops: [
    { atMs: ESSAY_RACE_TIME_RANGE_MS.from, sentence: quiz?.question ?? '' },
    { atMs: ESSAY_RACE_TIME_RANGE_MS.until, sentence: verdict },
  ],
  advance: ({ nowMs, realMs }) => Math.min(ESSAY_RACE_TIME_RANGE_MS.until, nowMs + realMs * PLAYBACK_SPEED),
})

/** Returns a protocol's title without the variant after the comma. The essay has only one kind of Raft. */
const shortTitleOf = (protocol: RaceProtocolName): string => RACE_PROTOCOLS[protocol].title.replace(/,.*/, '')

interface LaneProps {
  readonly protocol: RaceProtocolName
  readonly conditions: RaceConditions
  /** The recorded simulation, or null until the load has been simulated. */
  readonly lane: SimulatedLane | null
  /** The kind of request whose latency the lane shows. */
  readonly shows: EssayLoad['shows']
  readonly nowMs: number
}

/** Draws one protocol at the simulated time `nowMs`, with its median latency. */
function Lane({ protocol, conditions, lane, shows, nowMs }: LaneProps) {
  const title = shortTitleOf(protocol)
  const flying = nowMs < ESSAY_RACE_TIME_RANGE_MS.until ? (lane?.trafficAt(nowMs).flying ?? []) : []
  const statisticsAtMs = nowMs - (nowMs % STATISTICS_EVERY_MS)
  const medianMs = lane === null ? null : laneStatisticsAtTime(lane.record, statisticsAtMs)[shows].median
  const latencyText =
    medianMs === null || nowMs === ESSAY_RACE_TIME_RANGE_MS.from
      ? ''
      : `a ${shows} takes ${Math.round(medianMs)} ms`
  const busy = MEMBER_INDICES.map((replica) =>
    lane === null
      ? { read: 0, write: 0, other: 0 }
      : replicaBusyFractionsAtTime(lane.record, { replica, nowMs: statisticsAtMs }, BUSY_WINDOW_MS),
  )
  const clients = { type: 'shared', title: shows === 'read' ? 'readers' : 'writers' } as const
  const picture = raceMomentPicture({
    protocol,
    conditions,
    nowMs,
    members: MEMBER_INDICES,
    flying,
    busy,
    clients,
  })
  return (
    <>
      <p class="lane-title">
        <b>{title}</b> <b>{latencyText}</b>
      </p>
      <Figure picture={picture} label={title} isNarrow={false} />
    </>
  )
}
