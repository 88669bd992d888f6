import { useState } from 'preact/hooks'
import type { ClientOperation, ReadConsistency } from '../../board/action.ts'
import { memo } from '../parts/memo.tsx'
import { Select } from '../parts/select.tsx'
import { TextField } from '../parts/text-field.tsx'
import { usePageStore } from '../run/page-store.ts'

const OPERATION_TYPES = ['put', 'get', 'increment', ['cas', 'compare-and-set'], 'append', 'delete'] as const
const CONSISTENCY_LEVELS: readonly (readonly [ReadConsistency, string])[] = [
  ['strong', 'strong'],
  ['bounded-age', 'bounded by age'],
  ['bounded-versions', 'bounded by versions'],
  ['eventual', 'eventual'],
]

interface Draft {
  readonly type: ClientOperation['type']
  readonly key: string
  readonly value: string
  /** The value that a compare-and-set expects, or '' if the key must be absent. */
  readonly expect: string
  /** The replica that answers a read, or '' for any replica. */
  readonly at: string
  readonly consistency: ReadConsistency
  readonly bound: number
}

const INITIAL_DRAFT: Draft = {
  type: 'put',
  key: 'x',
  value: 'A',
  expect: '',
  at: '',
  consistency: 'strong',
  bound: 100,
}

function operationOf({ type, key, value, expect, at, consistency, bound }: Draft): ClientOperation {
  if (type === 'get') {
    const bounded = consistency === 'bounded-age' || consistency === 'bounded-versions' ? { bound } : {}
    return { type, key, consistency, ...bounded, ...(at === '' ? {} : { at }) }
  }
  if (type === 'increment') return { type, key, by: Number.parseInt(value, 10) || 1 }
  if (type === 'cas') return { type, key, expect: expect === '' ? null : expect, value }
  return type === 'delete' ? { type, key } : { type, key, value }
}

/** Suggests the next value to write, so that repeated writes have different values. */
function suggestNextValue(value: string): string {
  if (/^[A-Z]$/.test(value)) return value === 'Z' ? 'A' : String.fromCharCode(value.charCodeAt(0) + 1)
  return /^\d+$/.test(value) ? String((Number(value) + 1) % 1e9) : value
}

interface ClientOperationFormProps {
  /** The names of the clients, joined by spaces so that `memo` can compare them. */
  readonly clients: string
  /** The names of the servers, joined by spaces. */
  readonly servers: string
  readonly chosen: string
}

export const ClientOperationForm = memo(({ clients, servers, chosen }: ClientOperationFormProps) => {
  const page = usePageStore()
  const [draft, setDraft] = useState(INITIAL_DRAFT)
  const change = (part: Partial<Draft>) => setDraft({ ...draft, ...part })
  const clientNames = clients.split(' ')
  const client = clientNames.find((name) => name === chosen) ?? clientNames[0]
  const send = (event: Event) => {
    event.preventDefault()
    if (client === undefined) return
    void page.player.act({ type: 'client', client, op: operationOf(draft) })
    if (draft.type === 'put') change({ value: suggestNextValue(draft.value) })
  }
  const { type } = draft
  return (
    <form class="composer" onSubmit={send} aria-label="an operation">
      <Select
        name="client"
        value={client ?? ''}
        options={clientNames}
        onChange={(selected) => page.set({ client: selected })}
      />
      <Select
        name="operation"
        value={type}
        options={OPERATION_TYPES}
        onChange={(selected) => change({ type: selected, ...(selected === 'increment' && { value: '1' }) })}
      />
      <TextField label="key" value={draft.key} onChange={(key) => change({ key })} />
      {type === 'cas' && (
        <TextField
          label="expect"
          value={draft.expect}
          onChange={(expect) => change({ expect })}
          hint="absent"
        />
      )}
      {type !== 'get' && type !== 'delete' && (
        <TextField
          label={type === 'increment' ? 'by' : 'value'}
          value={draft.value}
          onChange={(value) => change({ value })}
        />
      )}
      {type === 'get' && <ReadChoices draft={draft} change={change} servers={servers} />}
      <button type="submit" class="primary">
        Send
      </button>
    </form>
  )
})

function ReadChoices(props: {
  readonly draft: Draft
  readonly change: (part: Partial<Draft>) => void
  readonly servers: string
}) {
  const { draft, change, servers } = props
  return (
    <>
      <Select
        name="replica that answers"
        value={draft.at}
        options={[['', 'at any replica'], ...servers.split(' ').map((name) => [name, `at ${name}`] as const)]}
        onChange={(at) => change({ at })}
      />
      <Select
        name="consistency"
        value={draft.consistency}
        options={CONSISTENCY_LEVELS}
        onChange={(consistency) => change({ consistency })}
      />
      {draft.consistency.startsWith('bounded') && (
        <TextField
          label={draft.consistency === 'bounded-age' ? 'ms' : 'versions'}
          value={String(draft.bound)}
          onChange={(bound) => change({ bound: Math.max(0, Number.parseInt(bound, 10) || 0) })}
        />
      )}
    </>
  )
}
