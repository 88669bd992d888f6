/**
 * Displays one of the student's replicas: its state, the possible actions, and the messages in flight to it.
 */
import type { StudentChosenEvent } from '../../../grade/run-record.ts'
import type { ChainLabState } from '../../../grade/student-board.ts'
import type { StudentNodeState } from '../../../grade/student-cluster.ts'

interface Props {
  readonly node: StudentNodeState
  readonly state: ChainLabState
  readonly make: (move: StudentChosenEvent) => void
}

const MESSAGES_MAX = 12

export function StudentReplicaCard({ node, state, make }: Props) {
  const { name, alive, epoch, role, log, versions } = node
  const { config, requests, possible, steps } = state
  const putText = (id: number) => {
    const request = requests[id - 1]
    return request?.put ? `#${id} ${request.key}=${request.put}` : `#${id}`
  }
  return (
    <section class="replica" aria-label={`replica ${name}`}>
      <div class={`box ${alive ? '' : 'crashed'} ${steps.at(-1)?.move?.at === name ? 'acted' : ''}`}>
        <h3>
          {name} <i>{alive ? role : 'crashed'}</i>{' '}
          <small class={epoch < config.epoch ? 'failed' : ''}>epoch {epoch}</small>
        </h3>
        <p class="hint">Log</p>
        <ol class="chips" aria-label="log">
          {log.map((id, i) => (
            <li key={`${i} ${id}`}>{putText(id)}</li>
          ))}
        </ol>
        <p class="hint">Versions</p>
        <ul class="chips" aria-label="versions">
          {versions.map(({ key, value, clean }, i) => (
            <li key={`${i} ${key}`} class={clean ? 'is-clean' : 'is-dirty'}>
              {key}={value} {clean ? 'clean' : 'dirty'}
            </li>
          ))}
        </ul>
        <p class="buttons">
          {possible
            .filter((move) => move.at === name && labelOf(move) !== null)
            .map((move) => (
              <button
                key={labelOf(move)}
                type="button"
                class={move.type === 'crash' ? 'danger' : ''}
                onClick={() => make(move)}
              >
                {labelOf(move)}
              </button>
            ))}
        </p>
      </div>
      <Inbox node={node} state={state} make={make} />
    </section>
  )
}

function labelOf(move: StudentChosenEvent): string | null {
  if (move.type === 'crash') return move.losesSent ? 'Crash and lose its messages' : 'Crash'
  return 'key' in move ? `${move.type} ${move.key}` : null
}

/** Only the oldest message of each sender can be delivered, because links keep their order. */
function Inbox({ node: { name: at, configs, inbox }, state, make }: Props) {
  const waiting = [
    ...configs.map((message) => ({ from: 'the manager', message, move: { type: 'config', at } as const })),
    ...inbox.map(({ from, message }) => ({ from, message, move: { type: 'deliver', at, from } as const })),
  ]
  return (
    <div class="inbox">
      {waiting.map(({ from, message, move }, i) => {
        const isNext = waiting.findIndex((other) => other.from === from) === i
        if (i >= MESSAGES_MAX && !isNext) return null
        return (
          <button
            key={`${i} ${from}`}
            type="button"
            disabled={!isNext || state.possible.length === 0}
            onClick={() => make(move)}
          >
            <b>
              {isNext ? '↑ Deliver' : 'A later message'} from {from}
            </b>{' '}
            <code>{JSON.stringify(message)}</code>
          </button>
        )
      })}
      {waiting.length > MESSAGES_MAX && <p class="hint">{waiting.length} messages are waiting in all.</p>}
    </div>
  )
}
