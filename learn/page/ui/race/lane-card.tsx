import { useLayoutEffect, useMemo } from 'preact/hooks'
import { RACE_PROTOCOLS, replicaCountInMajoritySite, replicaIndexAtPosition } from '../../race/conditions.ts'
import {
  MESSAGE_PURPOSES,
  type ProtocolPanelDataSource,
  type ProtocolPanelView,
  type ProtocolRunLatencies,
  type ProtocolRunStatistics,
} from '../../race/record.ts'
import { useAnimationPainter } from '../run/page.ts'
import { drawLatencyMarks, drawMessagesInFlight } from './track-drawing.ts'
import { useCanvasSurface } from './use-canvas-surface.ts'

interface Moment {
  readonly lane: ProtocolPanelDataSource
  readonly view: ProtocolPanelView
  readonly nowMs: number
}

interface LaneCardProps extends Moment {
  /** The statistics of all protocols in the race. */
  readonly field: readonly ProtocolRunStatistics[]
  readonly isLookedAt: boolean
}

type Columns = readonly (readonly [keyof ProtocolRunLatencies, string])[]
const ONE_SITE: Columns = [
  ['median', 'median'],
  ['p99', 'p99'],
]
const TWO_SITES: Columns = [
  ['medianAtA', 'at A'],
  ['medianAtB', 'at B'],
  ['p99', 'p99'],
]
/** Two latencies count as a tie if they differ by less than `TIE_FACTOR`, or by less than `TIE_MS`. */
const [TIE_FACTOR, TIE_MS] = [1.15, 7]

/** Displays one protocol: its replicas and clients, a chart of all answers so far, and the statistics. */
export function ProtocolPanel(props: LaneCardProps) {
  const { lane, nowMs, view, isLookedAt } = props
  const { conditions } = lane
  const { title } = RACE_PROTOCOLS[lane.protocol]
  const [messages, answers] = [useCanvasSurface(), useCanvasSurface()]
  useAnimationPainter(
    (atMs) => {
      if (messages.sheet !== null) drawMessagesInFlight(messages.sheet, lane, atMs)
    },
    [messages.sheet, lane],
  )
  const chart = useMemo(() => ({ drawnMs: Infinity }), [answers.sheet, lane])
  useLayoutEffect(() => {
    const drawnMs = chart.drawnMs <= nowMs ? chart.drawnMs : null
    if (answers.sheet !== null) drawLatencyMarks(answers.sheet, lane, { drawnMs, nowMs })
    chart.drawnMs = nowMs
  }, [answers.sheet, lane, nowMs, chart])
  return (
    <section class={`lane ${isLookedAt ? 'lane-looked-at' : ''}`} aria-label={title}>
      <h3>{title}</h3>
      <div class={`lane-track ${conditions.replicas > 4 ? 'lane-crowded' : ''}`}>
        {conditions.distanceMs > 0 && (
          <span
            class="lane-site"
            style={{ '--from': `${(100 * replicaCountInMajoritySite(conditions)) / conditions.replicas}%` }}
          >
            site B
          </span>
        )}
        <div class="lane-replicas">
          {view.busy.map((busy, replica) => (
            <ReplicaBox key={replica} lane={lane} nowMs={nowMs} view={view} replica={replica} busy={busy} />
          ))}
        </div>
        <div class="lane-clients">
          <ClientBox name="A" last={view.clients[0] ?? null} />
          <ClientBox name="B" last={view.clients[1] ?? null} />
        </div>
        <canvas ref={messages.canvas} role="img" aria-label="messages on their way" />
      </div>
      <div class="lane-answers">
        <canvas ref={answers.canvas} role="img" aria-label="the time that each answer took" />
      </div>
      <FigureTable {...props} />
    </section>
  )
}

function roleOf({ lane, nowMs, view: { members } }: Moment, replica: number): string {
  const { conditions } = lane
  const { crash, slow, slowness } = conditions
  const { first } = RACE_PROTOCOLS[lane.protocol]
  if (crash !== null && crash.atMs <= nowMs && replicaIndexAtPosition(crash.position, conditions) === replica)
    return 'dead'
  if (first !== null && members[0] === replica) return first
  if (first === 'head' && members.at(-1) === replica) return 'tail'
  if (members.length > 0 && !members.includes(replica)) return 'out'
  if (slowness > 1 && replicaIndexAtPosition(slow, conditions) === replica) return 'slow'
  if (conditions.replicas > 3) return ''
  return first === null ? 'member' : { head: 'middle', leader: 'follower', primary: 'backup' }[first]
}

/** Draws a replica as a box, which is filled in proportion to its load in the last second. */
function ReplicaBox(
  props: Moment & { readonly replica: number; readonly busy: ProtocolPanelView['busy'][number] },
) {
  const { lane, replica, busy } = props
  const { conditions } = lane
  const role = roleOf(props, replica)
  const percent = (share: number) => `${Math.round(100 * share)}%`
  const total = busy.read + busy.write + busy.other
  const isSlow = conditions.slowness > 1 && replicaIndexAtPosition(conditions.slow, conditions) === replica
  return (
    <div
      class="lane-replica"
      data-role={role}
      data-slow={isSlow}
      data-full={total > 0.95}
      title={`This replica spends ${percent(busy.read)} of its time on reads, ${percent(busy.write)} on writes and ${percent(busy.other)} on other messages.`}
    >
      {MESSAGE_PURPOSES.map((purpose) => (
        <i key={purpose} data-purpose={purpose} style={{ height: percent(busy[purpose]) }} />
      ))}
      <b>
        {role === 'dead' ? (
          '✕'
        ) : (
          <>
            {Math.round(100 * total)}
            <span>%</span>
          </>
        )}
      </b>
      <em>{role}</em>
    </div>
  )
}

function ClientBox({
  name,
  last,
}: {
  readonly name: string
  readonly last: ProtocolPanelView['clients'][number]
}) {
  if (last === null) return <span>client {name}</span>
  if (last === 'waits') return <span>{name} waits</span>
  return (
    <span data-purpose={last.kind} title={`The newest answer that client ${name} has got`}>
      {last.kind} <b>{last.tookMs}</b> ms
    </span>
  )
}

function FigureTable({ lane, view: { figures }, field }: LaneCardProps) {
  const columns = lane.conditions.distanceMs > 0 ? TWO_SITES : ONE_SITE
  const cell = (kind: 'read' | 'write', column: keyof ProtocolRunLatencies) => {
    const ms = figures[kind][column]
    const all = field.map((each) => each[kind][column] ?? Infinity)
    const limitMs = Math.max(Math.min(...all) * TIE_FACTOR, Math.min(...all) + TIE_MS)
    const wins = ms !== null && ms <= limitMs && Math.max(...all) > limitMs
    return <td key={column}>{wins ? <mark>{Math.round(ms)}</mark> : (ms?.toFixed(0) ?? '–')}</td>
  }
  return (
    <table>
      <tbody>
        <tr>
          <th>ms</th>
          {columns.map(([column, text]) => (
            <th key={column} scope="col">
              {text}
            </th>
          ))}
        </tr>
        {(['read', 'write'] as const).map((kind) => (
          <tr key={kind}>
            <th scope="row" data-purpose={kind}>
              {kind === 'read' ? '●' : '■'} {kind}
            </th>
            {columns.map(([column]) => cell(kind, column))}
          </tr>
        ))}
        <tr>
          <th scope="row" colSpan={columns.length}>
            messages / answer
          </th>
          <td>{figures.messagesPerAnswer?.toFixed(1) ?? '–'}</td>
        </tr>
        <tr>
          <th scope="row" colSpan={columns.length}>
            waiting requests
          </th>
          <td>{figures.waiting}</td>
        </tr>
      </tbody>
    </table>
  )
}
