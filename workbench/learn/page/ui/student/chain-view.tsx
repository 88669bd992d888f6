/** Labs 1 to 3 on the board: the student's replicas, and the messages that wait between them. */
import { describeGraderRequest } from '../../../grade/clients.ts'
import type { ChainLabState } from '../../../grade/lab-page-backend.ts'
import type { StudentMove } from '../../../grade/run-record.ts'
import type { StudentReplicaState } from '../../../grade/student-cluster.ts'
import {
  boldText,
  type Item,
  type Link,
  type Machine,
  type Message,
  plainText,
  rowIfAny,
} from '../../drawing/picture.ts'
import { Figure } from '../figure/figure.tsx'
import { waitingLook } from './waiting-look.ts'

interface Props {
  readonly state: ChainLabState
  readonly makeMove: (move: StudentMove) => void
}

/** An inbox lists this many messages. After them, it lists only those that can be delivered now. */
const LISTED_MESSAGES_MAX = 12

export function ChainLabView({ state, makeMove }: Props) {
  const { nodes: replicas, config, requests, possible } = state
  const chain = [...config.members, ...(config.joining === null ? [] : [config.joining])]
  const links = chain.slice(1).map((to, i): Link => ({ from: chain[i] ?? to, to, shape: 'wire' }))
  const messages = replicas.flatMap(({ name: to, inbox }) =>
    inbox.map(({ from, message }, i): Message => {
      const press = () => makeMove({ type: 'deliver', at: to, from })
      const isTowardsTail = chain.indexOf(from) < chain.indexOf(to)
      return {
        id: `${to} ${i}`,
        from,
        to,
        hint: JSON.stringify(message),
        ...waitingLook(isTowardsTail),
        control: {
          label: `the oldest message from ${from} to ${to}`,
          isDisabled: possible.length === 0,
          press,
        },
      }
    }),
  )
  const machines = replicas.map((replica) => replicaMachine(replica, { state, makeMove }))
  return (
    <>
      <p class="hint">
        Send a request with a button in a box. A message waits until you press it, or until Next delivers it.
      </p>
      <Figure
        picture={{ layout: 'chain', isDetailed: true, machines, links, messages }}
        label="Your replicas"
      />
      <div class="inboxes">
        {replicas.map((replica) => (
          <Inbox key={replica.name} replica={replica} state={state} makeMove={makeMove} />
        ))}
      </div>
      <ul class="transcript" aria-label="requests">
        {requests.map((request) => {
          const answered = request.put === null ? `got ${request.value ?? 'nothing'}` : 'got ok'
          const outcome = { answered, open: 'waits', refused: 'was refused', lost: 'got no answer' }[
            request.state
          ]
          return (
            <li key={request.id}>
              {request.client}: {describeGraderRequest(request)}{' '}
              <span class={`word is-${request.put === null ? 'read' : 'write'}`}>{outcome}</span>
            </li>
          )
        })}
      </ul>
    </>
  )
}

/** Returns a replica's box: its role, the buttons for its moves, its versions, its epoch and its log. */
function replicaMachine(
  { name, alive, epoch, role, log, versions }: StudentReplicaState,
  { state, makeMove }: Props,
): Machine {
  const { config, requests, possible, steps } = state
  // The log holds the ids of requests, which count from 1.
  const entries = log.map((id): Item => {
    const request = requests[id - 1]
    const text = request?.put ? `#${id} ${request.key}=${request.put}` : `#${id}`
    return { type: 'entry', text, tone: 'soft', mark: 'committed', hint: 'an entry of its log' }
  })
  const keyRows = [...new Set(versions.map(({ key }) => key))].map((key) => [
    boldText(key, 'soft'),
    ...versions
      .filter((version) => version.key === key)
      .map(({ value, clean }): Item => {
        const tone = clean ? 'clean' : 'dirty'
        return { type: 'value', text: String(value), tone, hint: `${key}=${value} ${tone}` }
      }),
  ])
  const buttons = possible.flatMap((move): Item[] => {
    const text = move.at === name ? labelOf(move) : null
    const tone = toneOf(move)
    return text === null
      ? []
      : [{ type: 'button', text, tone, control: { label: text, press: () => makeMove(move) } }]
  })
  return {
    name,
    kind: 'server',
    label: `replica ${name}`,
    isOut: !alive,
    isHighlighted: steps.at(-1)?.move?.at === name,
    rows: [
      [boldText(name), alive ? plainText(role) : boldText('dead', 'bad')],
      ...rowIfAny(buttons),
      ...keyRows,
      [plainText(`epoch ${epoch}`, epoch < config.epoch ? 'bad' : 'soft')],
      ...rowIfAny(entries),
    ],
  }
}

function toneOf({ type }: StudentMove): 'bad' | 'write' | 'read' {
  if (type === 'crash') return 'bad'
  return type === 'put' ? 'write' : 'read'
}

/**
 * Returns the text of a move's button, or null if the move has no button in the replica's box. In a crash
 * with `losesSent`, the replica's messages that are still in flight are lost.
 */
function labelOf(move: StudentMove): string | null {
  if (move.type === 'crash') return move.losesSent ? 'crash, lose sent' : 'crash'
  return 'key' in move ? `${move.type} ${move.key}` : null
}

/**
 * Lists the messages that wait for one replica. Only the oldest message of each sender can be delivered,
 * because links keep their order.
 */
function Inbox({
  replica: { name: at, configs, inbox },
  state,
  makeMove,
}: Props & { readonly replica: StudentReplicaState }) {
  const waiting = [
    ...configs.map((message) => ({ from: 'the manager', message, move: { type: 'config', at } as const })),
    ...inbox.map(({ from, message }) => ({ from, message, move: { type: 'deliver', at, from } as const })),
  ]
  return (
    <div class="inbox">
      {waiting.map(({ from, message, move }, i) => {
        const isNext = waiting.findIndex((other) => other.from === from) === i
        if (i >= LISTED_MESSAGES_MAX && !isNext) return null
        return (
          <button
            key={`${i} ${from}`}
            type="button"
            disabled={!isNext || state.possible.length === 0}
            onClick={() => makeMove(move)}
          >
            <b>
              {isNext ? 'Deliver' : 'A later message'} from {from} to {at}
            </b>{' '}
            <code>{JSON.stringify(message)}</code>
          </button>
        )
      })}
      {waiting.length > LISTED_MESSAGES_MAX && (
        <p class="hint">{waiting.length} messages are waiting in all.</p>
      )}
    </div>
  )
}
