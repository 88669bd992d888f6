import { useLayoutEffect, useState } from 'preact/hooks'
import type { ProtocolRaceScenario } from '../../chapters/chapter.ts'
import { LOAD_START_MS, RACE_MACHINE_AND_NETWORK_TIMINGS, raceDurationMs } from '../../race/conditions.ts'
import { ScenarioNotes } from '../guide/chapter-text.tsx'
import { BETWEEN_STOPS, NarrationBar } from '../guide/narration-bar.tsx'
import { Select } from '../parts/select.tsx'
import { StopSentence } from '../parts/stop-sentence.tsx'
import { AnimationClockContext, usePageStore } from '../run/page-store.ts'
import { LaneCard } from './lane-card.tsx'
import { RaceControls } from './race-controls.tsx'
import { RacePlayer } from './race-player.ts'
import './race.css'

const SPEEDS = [
  ['0.02', '1/50×'],
  ['0.1', '1/10×'],
  ['1', '1×'],
] as const

/** Two to four protocols side by side, with the same requests on the same machines. */
export function RaceView({ scenario }: { readonly scenario: ProtocolRaceScenario }) {
  const page = usePageStore()
  const [, setRenderCount] = useState(0)
  const [player] = useState(() => new RacePlayer(page, scenario, () => setRenderCount((count) => count + 1)))
  useLayoutEffect(() => player.open(), [player])
  const { shownLanes, nowMs, stops, stopIndex, isAtStop, isWaiting } = player
  const cards = shownLanes.map((lane) => ({ lane, view: lane.viewAt(nowMs) }))
  const allStatistics = cards.map(({ view }) => view.figures)
  const highlights = isAtStop ? (stops[stopIndex]?.highlights ?? []) : []
  const undo = () => {
    page.keepRunInHistory()
    page.set({ changes: '', stopIndex: 0 })
  }
  return (
    <div class="race">
      <AnimationClockContext.Provider value={player}>
        <div class="lanes" aria-busy={isWaiting} data-moves={player.playing}>
          {cards.map((card) => (
            <LaneCard
              key={card.lane.protocol}
              {...card}
              nowMs={nowMs}
              allStatistics={allStatistics}
              isHighlighted={highlights.includes(card.lane.protocol)}
            />
          ))}
        </div>
      </AnimationClockContext.Provider>
      <p class="race-legend">
        {isWaiting && !player.playing
          ? 'The clusters are still running up to this moment. The results will follow.'
          : 'A bar shows how busy a replica is. Each dot of a chart is an answer. The best times are framed.'}
      </p>
      <NarrationBar
        at={isAtStop ? stopIndex : stopIndex + BETWEEN_STOPS}
        count={stops.length}
        playing={player.playing}
        onGo={(to) => player.goTo(stops[to]?.atMs ?? 0)}
        onPlayToNextStop={() => player.playQuicklyToNextStop()}
        detailsTitle="Change the race"
        onTogglePlaying={() => player.toggle()}
      >
        {/* The lanes begin to move before the next redraw of this view, so `isAtStop` alone would be late. */}
        <StopSentence isAtStop={isAtStop && !player.playing}>{stops[stopIndex]?.sentence} </StopSentence>
        {player.isChanged && (
          <button type="button" class="link" onClick={undo}>
            Undo all changes
          </button>
        )}
      </NarrationBar>
      {page.state.details && (
        <div class="details">
          <div class="race-time">
            <input
              type="range"
              aria-label="time"
              max={raceDurationMs(player.conditions)}
              value={nowMs}
              onInput={(event) => player.goTo(event.currentTarget.valueAsNumber)}
            />
            <b>{Math.round(nowMs)} ms</b>
            {nowMs < LOAD_START_MS ? (
              <i>slow motion</i>
            ) : (
              <Select
                name="speed"
                value={String(player.speed)}
                options={SPEEDS}
                onChange={(speed) => player.setSpeed(Number(speed))}
              />
            )}
          </div>
          <RaceControls player={player} conditions={player.conditions} />
          <Rules />
          <ScenarioNotes />
        </div>
      )}
    </div>
  )
}

function Rules() {
  return (
    <p class="race-rules">
      Every protocol gets the same requests at the same moments, and every read is linearizable. The servers
      and the clients run the store’s real code on simulated machines. A message travels for{' '}
      {RACE_MACHINE_AND_NETWORK_TIMINGS.delayMs} ms, and a disk sync takes{' '}
      {RACE_MACHINE_AND_NETWORK_TIMINGS.syncMs} ms. A replica works for{' '}
      {RACE_MACHINE_AND_NETWORK_TIMINGS.messageMs} ms on each message that it sends or receives, and for{' '}
      {RACE_MACHINE_AND_NETWORK_TIMINGS.kilobyteMs} ms on each 1000 bytes of values in it. So these values
      cost as much as very large ones do on real machines. Reads are green. Writes, and all values between
      replicas, are orange. Acknowledgements, heartbeats and queries between replicas are grey. The two ovals
      are the clients A and B, each with its latest answer. Half of the requests took at most the median, and
      99 % took at most p99. A request without an answer counts once it has waited longer than any answer
      took. The best time is framed, and so are those close to it.
    </p>
  )
}
