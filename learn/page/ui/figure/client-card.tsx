import type { ClientOperationView, ClientView } from '../../board/view.ts'
import { memo } from '../parts/memo.tsx'
import { usePageStore } from '../run/page.ts'
import { ProcessCard, type ProcessCardBounds } from './card.tsx'

const SHOWN = 3
const SIGNS: Readonly<Record<ClientOperationView['state'], string>> = {
  open: '…',
  ok: '✓',
  failed: '✕',
  unknown: '?',
}

function OperationLine(props: { readonly operation: ClientOperationView; readonly bad: boolean }) {
  const { text, state, answer, checked } = props.operation
  return (
    <li
      class={`operation ${state} ${props.bad ? 'bad' : ''}`}
      title={checked ? text : `${text} (weak: not checked)`}
    >
      <span class="sign" aria-hidden="true">
        {SIGNS[state]}
      </span>
      <span class="what">{text}</span>
      {answer !== null && <b class="answer">{answer}</b>}
      <span class="sr">{state}</span>
    </li>
  )
}

interface ClientCardProps {
  readonly client: ClientView
  readonly selected: boolean
  /** The ids of the operations that the checker reports as contradictory, joined into one string. */
  readonly culprits: string
  readonly at: ProcessCardBounds
}

export const ClientCard = memo(({ client, selected, culprits, at }: ClientCardProps) => {
  const page = usePageStore()
  const bad = new Set(
    culprits
      .split(',')
      .filter((id) => id !== '')
      .map(Number),
  )
  return (
    <ProcessCard
      name={client.name}
      label={client.name}
      class={`client ${client.state} ${selected ? 'selected' : ''}`}
      at={at}
    >
      <button
        type="button"
        class="client-name"
        aria-pressed={selected}
        title="send the next operation from this client"
        onClick={() => page.set({ client: client.name })}
      >
        {client.name.replace('-', ' ')}
      </button>
      <ul>
        {client.operations.slice(-SHOWN).map((operation) => (
          <OperationLine key={operation.id} operation={operation} bad={bad.has(operation.id)} />
        ))}
        {client.operations.length === 0 && <li class="none">nothing asked yet</li>}
      </ul>
    </ProcessCard>
  )
})
