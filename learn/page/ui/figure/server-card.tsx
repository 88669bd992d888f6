import { useContext, useRef } from 'preact/hooks'
import type {
  ChainLogEntryView,
  KeyView,
  LeaseView,
  ProcessState,
  ReplicaView,
  ServerView,
} from '../../board/view.ts'
import { remainingLeaseFraction } from '../../board/view.ts'
import { memo } from '../parts/memo.tsx'
import { useAnimationPainter } from '../run/page.ts'
import { ProcessCard, type ProcessCardBounds } from './card.tsx'
import { CardSubcomponentsContext } from './card-parts.ts'
import { ProcessFaultNote } from './node-menu.tsx'

const RING = 2 * Math.PI * 8
const SLOTS_MAX = 7
/** The width of the box that shows one log entry. `WIDER_SLOT` is for sequence numbers with three digits. */
const SLOT_WIDTH = 20
const WIDER_SLOT = 25
const THREE_DIGITS = 100
/**
 * A log entry's box shows at most this many digits of its sequence number. The tooltip shows the whole
 * number.
 */
const DIGITS_SHOWN = 3

/** Draws a ring that empties as the lease runs out. It is crossed out unless the server is only idle. */
function LeaseRing({
  lease,
  mayGetLease = false,
}: {
  readonly lease: LeaseView | null
  readonly mayGetLease: boolean | undefined
}) {
  const arc = useRef<SVGCircleElement>(null)
  const root = useRef<SVGSVGElement>(null)
  let shown = -1
  useAnimationPainter(
    (nowMs) => {
      const left = Math.ceil(remainingLeaseFraction(lease, nowMs) * 100) / 100
      if (left === shown) return
      shown = left
      arc.current?.setAttribute('stroke-dashoffset', String(RING * (1 - left)))
      const absent = mayGetLease ? 'idle: needs no lease' : 'no lease'
      const text = left > 0 ? `lease: ${Math.round(left * 100)} % left` : absent
      root.current?.setAttribute('aria-label', text)
      root.current?.classList.toggle('gone', left === 0 && !mayGetLease)
    },
    [lease, mayGetLease],
  )
  return (
    <svg class="ring" ref={root} viewBox="0 0 22 22" role="img">
      <title>lease: local strong reads are answered while it lasts (docs/architecture/leases.md)</title>
      <circle class="ring-back" cx="11" cy="11" r="8" />
      <circle
        class="ring-arc"
        ref={arc}
        cx="11"
        cy="11"
        r="8"
        stroke-dasharray={RING}
        transform="rotate(-90 11 11)"
      />
      <path class="ring-cross" d="M7 7L15 15M15 7L7 15" />
    </svg>
  )
}

const ROLE_WORDS: Readonly<Record<ReplicaView['role'], string>> = {
  only: 'head + tail',
  head: 'head',
  middle: 'middle',
  tail: 'tail',
  joining: 'joining',
  removed: 'removed',
  outside: 'spare',
  leader: 'leader',
  follower: 'follower',
  candidate: 'candidate',
  'pre-candidate': 'pre-candidate',
}

const WITHOUT_REPLICA: Readonly<Record<ProcessState, string>> = {
  up: 'spare',
  paused: 'spare',
  crashed: 'down',
  silent: '',
}

/**
 * Draws the newest entries of a log as boxes. Marks beneath them show the committed, the durable and the last
 * position.
 */
function Log({ replica, width }: { readonly replica: ReplicaView; readonly width: number }) {
  const slotWidth = replica.last < THREE_DIGITS ? SLOT_WIDTH : WIDER_SLOT
  const slots = replica.log.slice(-Math.max(3, Math.min(SLOTS_MAX, Math.floor((width - 22) / slotWidth))))
  const marks: readonly [string, number, string][] = [
    ['c', replica.commit, 'commit'],
    ['d', replica.durable, 'durable'],
    ['l', replica.last, 'last'],
  ]
  return (
    <div
      class="log"
      role="img"
      aria-label={`log: ${marks.map(([, seq, name]) => `${name} ${seq}`).join(', ')}`}
    >
      <div class="slots">
        {slots.length === 0 && <span class="none">empty log</span>}
        {slots.map((entry) => (
          <Slot key={entry.seq} entry={entry} marks={marks.filter(([, seq]) => seq === entry.seq)} />
        ))}
      </div>
      <div class="numbers">
        {marks.map(([letter, seq, name]) => (
          <span key={letter} class={`mark ${letter}`}>
            {name} <b>{seq}</b>
          </span>
        ))}
      </div>
    </div>
  )
}

function Slot(props: {
  readonly entry: ChainLogEntryView
  readonly marks: readonly [string, number, string][]
}) {
  const { entry, marks } = props
  return (
    <span class="slot-position">
      <span
        class={`slot ${entry.state}`}
        title={`${entry.seq}: ${entry.text} (${entry.state}, epoch ${entry.epoch})`}
      >
        {String(entry.seq).slice(-DIGITS_SHOWN)}
      </span>
      <span class="slot-marks">
        {marks.map(([letter, , name]) => (
          <i key={letter} class={`tick ${letter}`} title={name} />
        ))}
      </span>
    </span>
  )
}

function Key({ shown }: { readonly shown: KeyView }) {
  return (
    <li>
      <span class="key">{shown.key}</span>
      {shown.versions.map(({ version, value, state }) => (
        <span key={version} class={`version ${state}`} title={`version ${version}, ${state}`}>
          <span class="sr">{state} </span>
          <b>{value ?? '∅'}</b>
          <small>{version}</small>
        </span>
      ))}
      {shown.slot !== undefined && <em class="hint">{shown.slot}</em>}
    </li>
  )
}

function Replica({ replica, width }: { readonly replica: ReplicaView; readonly width: number }) {
  const { waitingReads, query } = replica
  return (
    <>
      <Log replica={replica} width={width} />
      <ul class="keys" aria-label="keys and their versions">
        {replica.keys.map((key) => (
          <Key key={key.key} shown={key} />
        ))}
      </ul>
      {(waitingReads > 0 || query !== null) && (
        <p class="waits">
          {waitingReads} {waitingReads === 1 ? 'read waits' : 'reads wait'}
          {query === 'version' ? ' for the tail' : query === 'barrier' ? ' for the chain' : ''}
        </p>
      )}
    </>
  )
}

interface ServerCardProps {
  readonly server: ServerView
  readonly chain: string
  /** True if the card must name its chain, because other chains are drawn beside it. */
  readonly namesChain: boolean
  /**
   * The epoch of the chain's committed configuration. The card uses it to show that a replica has an older
   * epoch.
   */
  readonly epoch: number
  readonly isWide: boolean
  readonly at: ProcessCardBounds
}

export const ServerCard = memo(({ server, chain, namesChain, epoch, isWide, at }: ServerCardProps) => {
  const { Name, More } = useContext(CardSubcomponentsContext)
  const replica = server.replicas.find((each) => each.chain === chain) ?? null
  const stale = replica !== null && replica.epoch > 0 && replica.epoch < epoch
  const role = replica === null ? WITHOUT_REPLICA[server.state] : ROLE_WORDS[replica.role]
  return (
    <ProcessCard
      name={server.name}
      label={`server ${server.name}, ${role === '' ? 'does not answer' : role}`}
      class={`server ${server.state} ${replica?.serving === true ? 'serving' : 'idle'}`}
      at={at}
    >
      <header>
        <Name node={server} kind="server" />
        <LeaseRing lease={server.lease} mayGetLease={server.mayGetLease} />
        {replica !== null && replica.epoch > 0 && (
          <span
            class={stale ? 'epoch stale' : 'epoch'}
            title={stale ? `the chain is at epoch ${epoch}` : 'epoch of its configuration'}
          >
            {`${isWide ? 'epoch ' : 'e'}${replica.epoch}`}
          </span>
        )}
      </header>
      <p class="role">
        {role}
        {namesChain && replica !== null && ` of ${chain}`}
        {replica !== null && !replica.serving && role !== 'spare' && <em> not serving</em>}
        {replica?.leaving === true && <em> leaving</em>}
        <ProcessFaultNote node={server} />
      </p>
      {replica !== null && <Replica replica={replica} width={at.width} />}
      {More !== null && <More name={server.name} />}
    </ProcessCard>
  )
})
