/** The figures of the essay that put one or two protocols under load. */
import { useEffect, useState } from 'preact/hooks'
import { ESSAY_RACE_TIME_RANGE_MS, type EssayRaceChoice } from '../../essay/races.ts'
import { RACE_PROTOCOLS } from '../../race/conditions.ts'
import { ProtocolRunSimulator } from '../../race/lane.ts'
import {
  type ProtocolRunRecord,
  protocolStatisticsAtTime,
  replicaBusyFractionsAtTime,
} from '../../race/record.ts'
import { ChoiceButtons } from './choices.tsx'
import { prefersReducedMotion, useAnimationFrames, useIsNearViewport, yieldToBrowser } from './use-frames.ts'

/** The speed of playback. A message of 10 ms travels for a tenth of a second. */
const SPEED = 1 / 10
/** A server's bar shows how busy it was during this time. */
const BUSY_WINDOW_MS = 150
/** The median is computed again after this much virtual time, so that it stays readable. */
const MEDIAN_EVERY_MS = 25
const ROLES = { head: ['head', 'middle', 'tail'], leader: ['leader', 'follower', 'follower'] } as const

/** Simulates the part of a race that the essay shows. Returns null until that is done. */
function useLanes(load: EssayRaceChoice | undefined): readonly ProtocolRunSimulator[] | null {
  const [found, setFound] = useState<{ load: EssayRaceChoice; lanes: ProtocolRunSimulator[] } | Error | null>(
    null,
  )
  useEffect(() => {
    if (load === undefined) return
    let isWanted = true
    const lanes = load.conditions.protocols.map(
      (protocol) => new ProtocolRunSimulator(protocol, load.conditions),
    )
    const record = async () => {
      for (const lane of lanes)
        for await (const _ of lane.run()) {
          if (!isWanted || lane.recordedMs >= ESSAY_RACE_TIME_RANGE_MS.until) break
          await yieldToBrowser()
        }
      if (isWanted) setFound({ load, lanes })
    }
    record().catch(setFound)
    return () => {
      isWanted = false
    }
  }, [load])
  if (found instanceof Error) throw found
  return found !== null && found.load === load ? found.lanes : null
}

export function WorkloadComparisonFigure({ loads }: { readonly loads: readonly EssayRaceChoice[] }) {
  const { element, isInSight } = useIsNearViewport(0)
  const [{ chosen, nowMs }, setShown] = useState<{ chosen: number | null; nowMs: number }>({
    chosen: null,
    nowMs: ESSAY_RACE_TIME_RANGE_MS.from,
  })
  const load = chosen === null ? undefined : loads[chosen]
  const lanes = useLanes(load)
  const isOver = lanes !== null && nowMs === ESSAY_RACE_TIME_RANGE_MS.until
  useAnimationFrames(lanes !== null && isInSight && !isOver, (realMs) =>
    setShown({ chosen, nowMs: Math.min(ESSAY_RACE_TIME_RANGE_MS.until, nowMs + realMs * SPEED) }),
  )
  const { conditions, shows } = load ?? loads[0] ?? {}
  const caption = lanes === null ? 'The servers start…' : 'The requests arrive, in slow motion.'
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
        <LaneDrawing
          key={protocol}
          title={RACE_PROTOCOLS[protocol].title.replace(/,.*/, '')}
          roles={ROLES[RACE_PROTOCOLS[protocol].first === 'head' ? 'head' : 'leader']}
          slow={conditions.slowness > 1}
          lane={lanes?.[i] ?? null}
          shows={shows ?? 'read'}
          nowMs={nowMs}
        />
      ))}
      <figcaption aria-live="polite">
        {load === undefined ? 'Press a button above.' : isOver ? load.verdict : caption}
      </figcaption>
    </figure>
  )
}

interface LaneDrawingProps {
  readonly title: string
  readonly roles: readonly string[]
  /** Whether the second server is slow. */
  readonly slow: boolean
  readonly lane: ProtocolRunSimulator | null
  readonly shows: EssayRaceChoice['shows']
  readonly nowMs: number
}

/** Returns the place of a process of the record. The first three are servers, and the others are clients. */
const pointOf = (index: number) => (index < 3 ? { x: 44 + 136 * index, y: 62 } : { x: 180, y: 132 })

function LaneDrawing({ title, roles, slow, lane, shows, nowMs }: LaneDrawingProps) {
  const flying = nowMs < ESSAY_RACE_TIME_RANGE_MS.until ? (lane?.trafficAt(nowMs).flying ?? []) : []
  const median =
    lane && protocolStatisticsAtTime(lane.record, nowMs - (nowMs % MEDIAN_EVERY_MS))[shows].median
  const result =
    median === null || nowMs === ESSAY_RACE_TIME_RANGE_MS.from
      ? ''
      : `a ${shows} takes ${Math.round(median)} ms`
  const wires =
    roles[0] === 'head' ? 'M84 62Q112 84 140 62M220 62Q248 84 276 62' : 'M84 62H140M44 36Q180 4 316 36'
  return (
    <svg class="drawing is-lane" viewBox="0 0 360 152" role="img" aria-label={`${title}: ${result}`}>
      <text class="heading" x="4" y="12">
        {title}
      </text>
      <text class="heading is-result" x="356" y="12">
        {result}
      </text>
      <path class="wire" d={wires} />
      {flying.map(({ from, to, purpose, sentMs, arrivesMs }) => {
        const [a, b] = [pointOf(from), pointOf(to)]
        const share = (nowMs - sentMs) / (arrivesMs - sentMs)
        const lift = from < 3 && to < 3 && Math.abs(from - to) === 2 ? 168 * share * (1 - share) : 0
        return (
          <circle
            key={`${from} ${to} ${sentMs}`}
            class={`speck is-${purpose}`}
            cx={a.x + (b.x - a.x) * share}
            cy={a.y + (b.y - a.y) * share - lift}
            r={purpose === 'other' ? 2.5 : 4.5}
          />
        )
      })}
      {roles.map((role, i) => {
        const busy = lane === null ? 0 : busyShare(lane.record, { replica: i, nowMs })
        return (
          <g key={pointOf(i).x} transform={`translate(${pointOf(i).x} 36)`}>
            <rect class="box" x="-40" width="80" height="56" rx="10" />
            <text class={`name ${slow && i === 1 ? 'is-dead' : ''}`} y="14">
              {slow && i === 1 ? 'slow' : role}
            </text>
            <rect class="meter" x="-30" y="26" width="60" height="7" rx="3" />
            <rect
              class={`busy-bar ${busy > 0.9 ? 'is-full' : ''}`}
              x="-30"
              y="26"
              width={60 * busy}
              height="7"
              rx="3"
            />
            <text class="note" y="44">
              {Math.round(busy * 20) * 5} % busy
            </text>
          </g>
        )
      })}
      <g transform="translate(180 134)">
        <rect class="box" x="-40" y="-14" width="80" height="28" rx="14" />
        <text class="name">{shows === 'read' ? 'readers' : 'writers'}</text>
      </g>
    </svg>
  )
}

function busyShare(
  record: ProtocolRunRecord,
  at: { readonly replica: number; readonly nowMs: number },
): number {
  const { read, write, other } = replicaBusyFractionsAtTime(record, at, BUSY_WINDOW_MS)
  return Math.min(1, read + write + other)
}
