/** Draws three servers, two clients and the messages between them. Sizes are units of a picture 360 wide. */
import { remainingLeaseFraction } from '../../board/view.ts'
import type {
  EssayFigureMessage,
  EssayFigureOperation,
  EssayFigureServer,
  EssayFigureState,
} from '../../essay/picture.ts'
import { READING_CLIENT_NAME, WRITING_CLIENT_NAME } from '../../essay/runs.ts'
import { type Point, pointOnCurve, type QuadraticBezierCurve } from '../figure/geometry.ts'

/** The ideas that the text has introduced before a figure. The figure shows no others. */
export interface IntroducedConcepts {
  readonly dirty?: boolean
  readonly coordinator?: boolean
  readonly lease?: boolean
}

const CARD = { width: 80, top: 46, bottom: 122 }
const CLIENT_Y = 196
const X: Readonly<Record<string, number>> = {
  n1: 44,
  n2: 180,
  n3: 316,
  [WRITING_CLIENT_NAME]: 44,
  [READING_CLIENT_NAME]: 300,
}
const xOf = (name: string) => X[name] ?? 180

interface DrawingProps {
  readonly picture: EssayFigureState
  readonly nowMs: number
  readonly introduced: IntroducedConcepts
  /** The processes to highlight. */
  readonly look: readonly string[]
  readonly label: string
}

export function ChainDrawing({ picture, nowMs, introduced, look, label }: DrawingProps) {
  const { servers, members, messages, operations, cut } = picture
  const marked = (name: string) => (look.includes(name) ? 'looked' : '')
  return (
    <svg class="drawing" viewBox="0 0 360 228" role="img" aria-label={label}>
      {members.slice(1).map((to, i) => {
        const from = members[i] ?? to
        const isCut = cut.some(([one, other]) => one === from && other === to)
        return <path key={to} class={`wire ${isCut ? 'is-cut' : ''}`} d={pathOf(wayOf(from, to))} />
      })}
      {messages
        .filter(({ sort }) => sort === 'query' || sort === 'read')
        .map(({ id, from, to, sort }) => (
          <path key={id} class={`trail is-${sort}`} d={pathOf(wayOf(from, to))} />
        ))}
      {introduced.lease &&
        members
          .filter((name) => !cut.some(([from, to]) => from === name && to === 'coordinator-1'))
          .map((name) => (
            <path key={name} class="trail is-lease" d={`M164 ${CLIENT_Y}L${xOf(name)} ${CARD.bottom}`} />
          ))}
      {servers.map((server) => (
        <g key={server.name} class={marked(server.name)}>
          <Server
            server={server}
            isMember={members.includes(server.name)}
            nowMs={nowMs}
            introduced={introduced}
          />
        </g>
      ))}
      <g class={marked(WRITING_CLIENT_NAME)}>
        <Client
          x={xOf(WRITING_CLIENT_NAME)}
          width={80}
          title="writer"
          operations={operations[WRITING_CLIENT_NAME] ?? []}
        />
      </g>
      <g class={marked(READING_CLIENT_NAME)}>
        <Client
          x={xOf(READING_CLIENT_NAME)}
          width={112}
          title="reader"
          operations={operations[READING_CLIENT_NAME] ?? []}
        />
      </g>
      {introduced.coordinator && (
        <g class={marked('coordinator-1')} transform={`translate(164 ${CLIENT_Y})`}>
          <rect class="box" x="-46" y="-15" width="92" height="30" rx="15" />
          <text class="name">coordinator</text>
        </g>
      )}
      {messages.map((message) => (
        <Message key={message.id} message={message} nowMs={nowMs} />
      ))}
    </svg>
  )
}

function Server(props: {
  server: EssayFigureServer
  isMember: boolean
  nowMs: number
  introduced: IntroducedConcepts
}) {
  const { server, isMember, nowMs, introduced } = props
  const { name, role, lease } = server
  const versions = introduced.dirty ? server.versions : server.versions.slice(-1)
  const { width, top, bottom } = CARD
  return (
    <g transform={`translate(${xOf(name)} ${top})`} class={role === 'dead' || !isMember ? 'is-out' : ''}>
      <rect class="box" x={-width / 2} width={width} height={bottom - top} rx="10" />
      <text class={`name ${role === 'dead' ? 'is-dead' : ''}`} y="16">
        {role}
      </text>
      {versions.map(({ version, value, state }, i) => (
        <Value
          key={version}
          at={{ x: 34 * (i - (versions.length - 1) / 2), y: 45 }}
          tone={introduced.dirty ? state : 'plain'}
          sign={value ?? ''}
        />
      ))}
      {introduced.lease && (
        <rect
          class="lease-bar"
          x="-30"
          y="66"
          width={60 * remainingLeaseFraction(lease, nowMs)}
          height="4"
          rx="2"
        />
      )}
      {!isMember && (
        <text class="name is-dead" y={bottom - top + 12}>
          removed
        </text>
      )}
    </g>
  )
}

function Value({ at, tone, sign }: { at: Point; tone: string; sign: string }) {
  return (
    <g class={`chip is-${tone}`} transform={`translate(${at.x} ${at.y})`}>
      <rect x="-14" y="-14" width="28" height="28" rx="6" />
      <text>{sign}</text>
    </g>
  )
}

function Client(props: {
  x: number
  width: number
  title: string
  operations: readonly EssayFigureOperation[]
}) {
  const { x, width, title, operations } = props
  const texts = operations.map(({ state, value }) => {
    if (state === 'open') return 'waits'
    if (state !== 'ok') return 'no answer'
    return title === 'writer' ? `wrote ${value}` : `got ${value}`
  })
  return (
    <g transform={`translate(${x} ${CLIENT_Y})`}>
      <rect class="box" x={-width / 2} y="-22" width={width} height="44" rx="22" />
      <text class="name" y={texts.length === 0 ? 0 : -8}>
        {title}
      </text>
      <text class="said" y="9">
        {texts.join(', ').replace(', got', ', then')}
      </text>
    </g>
  )
}

function Message({ message, nowMs }: { message: EssayFigureMessage; nowMs: number }) {
  const { from, to, sentMs, dueMs, sort, sign } = message
  const share = Math.min(1, (nowMs - sentMs) / ((dueMs ?? Infinity) - sentMs))
  const { x, y } = pointOnCurve(wayOf(from, to), share)
  return (
    <g class={`letter is-${sort}`} transform={`translate(${x} ${y})`}>
      <circle r={sort === 'ack' ? 9 : 11} />
      <text>{sign}</text>
    </g>
  )
}

/**
 * Returns the path of a message. It hangs between neighbours, and arches over a server between two others.
 */
function wayOf(from: string, to: string): QuadraticBezierCurve {
  const [fromX, toX] = [xOf(from), xOf(to)]
  const curve = (a: Point, b: Point, sag: number) => ({
    from: a,
    bend: { x: (a.x + b.x) / 2, y: (a.y + b.y) / 2 + sag },
    to: b,
  })
  const isClient = (name: string) => name === WRITING_CLIENT_NAME || name === READING_CLIENT_NAME
  if (isClient(from) || isClient(to)) {
    const yOf = (name: string) => (isClient(name) ? CLIENT_Y - 22 : CARD.bottom)
    return curve({ x: fromX, y: yOf(from) }, { x: toX, y: yOf(to) }, 0)
  }
  if (Math.abs(fromX - toX) > 200) return curve({ x: fromX, y: CARD.top }, { x: toX, y: CARD.top }, -64)
  const edge = (Math.sign(toX - fromX) * CARD.width) / 2
  return curve({ x: fromX + edge, y: 80 }, { x: toX - edge, y: 80 }, 26)
}

const pathOf = ({ from, bend, to }: QuadraticBezierCurve) =>
  `M${from.x} ${from.y}Q${bend.x} ${bend.y} ${to.x} ${to.y}`
