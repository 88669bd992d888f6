/** The figures of the essay that put one or two protocols under load. */
import { useEffect, useState } from 'preact/hooks'
import { raceMomentPicture } from '../../drawing/race-picture.ts'
import { ESSAY_RACE_TIME_RANGE_MS, type EssayLoad } from '../../essay/loads.ts'
import { RACE_PROTOCOLS, type RaceConditions, type RaceProtocolName } from '../../race/conditions.ts'
import { laneStatisticsAtTime, replicaBusyFractionsAtTime } from '../../race/record.ts'
import { SimulatedLane } from '../../race/simulated-lane.ts'
import { Figure } from '../figure/figure.tsx'
import {
  prefersReducedMotion,
  useAnimationFrames,
  useIsNearViewport,
  yieldToBrowser,
} from '../parts/animation.ts'
import { ChoiceButtons } from './choice-buttons.tsx'

/** The speed of playback. A message of 10 ms travels for a tenth of a second. */
const SPEED = 1 / 10
/** A server's bar shows how busy it was during this time. */
const BUSY_WINDOW_MS = 150
/** The numbers are computed again after this much virtual time, so that they stay readable. */
const STATISTICS_EVERY_MS = 25

/** Simulates the part of a race that the essay shows. Returns null until that is done. */
function useLanes(load: EssayLoad | undefined): readonly SimulatedLane[] | null {
  const [simulated, setSimulated] = useState<{ load: EssayLoad; lanes: SimulatedLane[] } | Error | null>(null)
  useEffect(() => {
    if (load === undefined) return
    let isWanted = true
    const lanes = load.conditions.protocols.map((protocol) => new SimulatedLane(protocol, load.conditions))
    const record = async () => {
      for (const lane of lanes)
        for await (const _ of lane.run()) {
          if (!isWanted || lane.recordedMs >= ESSAY_RACE_TIME_RANGE_MS.until) break
          await yieldToBrowser()
        }
      if (isWanted) setSimulated({ load, lanes })
    }
    record().catch(setSimulated)
    return () => {
      isWanted = false
    }
  }, [load])
  if (simulated instanceof Error) throw simulated
  return simulated !== null && simulated.load === load ? simulated.lanes : null
}

export function LoadFigure({ loads }: { readonly loads: readonly EssayLoad[] }) {
  const { element, isNearViewport } = useIsNearViewport(0)
  const [{ chosen, nowMs }, setShown] = useState<{ chosen: number | null; nowMs: number }>({
    chosen: null,
    nowMs: ESSAY_RACE_TIME_RANGE_MS.from,
  })
  const load = chosen === null ? undefined : loads[chosen]
  const lanes = useLanes(load)
  const isOver = lanes !== null && nowMs === ESSAY_RACE_TIME_RANGE_MS.until
  useAnimationFrames(lanes !== null && isNearViewport && !isOver, (realMs) =>
    setShown({ chosen, nowMs: Math.min(ESSAY_RACE_TIME_RANGE_MS.until, nowMs + realMs * SPEED) }),
  )
  const { conditions, shows } = load ?? loads[0] ?? {}
  const progress = lanes === null ? 'The servers start…' : 'The requests arrive, in slow motion.'
  const caption = isOver ? load?.verdict : progress
  return (
    <figure ref={element}>
      <ChoiceButtons
        choices={loads}
        chosen={chosen}
        onChoose={(chosen) =>
          setShown({ chosen, nowMs: ESSAY_RACE_TIME_RANGE_MS[prefersReducedMotion() ? 'until' : 'from'] })
        }
      />
      {conditions?.protocols.map((protocol, i) => (
        <Lane
          key={protocol}
          protocol={protocol}
          conditions={conditions}
          lane={lanes?.[i] ?? null}
          shows={shows ?? 'read'}
          nowMs={nowMs}
        />
      ))}
      <figcaption aria-live="polite">{load === undefined ? 'Press a button above.' : caption}</figcaption>
    </figure>
  )
}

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
  const title = RACE_PROTOCOLS[protocol].title.replace(/,.*/, '')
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
