import { useState } from 'preact/hooks'
import type { ClientOperation, ReadConsistency } from '../../board/action.ts'
import { memo } from '../parts/memo.tsx'
import { Select } from '../parts/select.tsx'
import { TextField } from '../parts/text-field.tsx'
import { usePageStore } from '../run/page-store.ts'

/** The options of a `Select`: each is a value, or a pair of a value and its display text. */
const OPERATION_TYPES = ['put', 'get', 'increment', ['cas', 'compare-and-set'], 'append', 'delete'] as const
const CONSISTENCY_LEVELS: readonly (readonly [ReadConsistency, string])[] = [
  ['strong', 'strong'],
  ['bounded-age', 'bounded by age'],
  ['bounded-versions', 'bounded by versions'],
  ['eventual', 'eventual'],
]

/** A suggested number wraps around to 0 here, long before it could lose precision. */
const SUGGESTED_NUMBER_LIMIT = 1e9

/** The content of the form. Each type of operation uses only some of the fields. */
interface Draft {
  readonly type: ClientOperation['type']
  readonly key: string
  /** The value to write or append, or the amount of an increment. */
  readonly value: string
  /** The value that a compare-and-set expects, or '' if the key must be absent. */
  readonly expect: string
  /** The replica that answers a read, or '' for any replica. */
  readonly at: string
  readonly consistency: ReadConsistency
  /** How stale a bounded read may be: in ms for `bounded-age`, in versions for `bounded-versions`. */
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

const isBounded = (consistency: ReadConsistency): boolean =>
  consistency === 'bounded-age' || consistency === 'bounded-versions'

function operationOf({ type, key, value, expect, at, consistency, bound }: Draft): ClientOperation {
  if (type === 'get') {
    return { type, key, consistency, ...(isBounded(consistency) && { bound }), ...(at !== '' && { at }) }
  }
  // An amount that is 0 or not a number becomes 1.
  if (type === 'increment') return { type, key, by: Number.parseInt(value, 10) || 1 }
  if (type === 'cas') return { type, key, expect: expect === '' ? null : expect, value }
  return type === 'delete' ? { type, key } : { type, key, value }
}

/** Suggests the next value to write, so that repeated writes have different values. */
function suggestNextValue(value: string): string {
  if (/^[A-Z]$/.test(value)) return value === 'Z' ? 'A' : String.fromCharCode(value.charCodeAt(0) + 1)
  return /^\d+$/.test(value) ? String((Number(value) + 1) % SUGGESTED_NUMBER_LIMIT) : value
}

interface ClientOperationFormProps {
  /** The names of the clients, joined by spaces so that `memo` can compare them. */
  readonly clients: string
  /** The names of the servers, joined by spaces. */
  readonly servers: string
  /** The client that sends the operation. If the run has no such client, the first one sends it. */
  readonly chosenClient: string
}

/** The form with which the visitor lets a client send one operation to the simulated cluster. */
export const ClientOperationForm = memo(({ clients, servers, chosenClient }: ClientOperationFormProps) => {
  const page = usePageStore()
  const [draft, setDraft] = useState(INITIAL_DRAFT)
  const change = (part: Partial<Draft>) => setDraft({ ...draft, ...part })
  const clientNames = clients.split(' ')
  const client = clientNames.find((name) => name === chosenClient) ?? clientNames[0]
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
          placeholder="absent"
        />
      )}
      {type !== 'get' && type !== 'delete' && (
        <TextField
          label={type === 'increment' ? 'by' : 'value'}
          value={draft.value}
          onChange={(value) => change({ value })}
        />
      )}
      {type === 'get' && <ReadFields draft={draft} change={change} servers={servers} />}
      <button type="submit" class="primary">
        Send
      </button>
    </form>
  )
})

/** The fields that only a read has: the replica that answers, the consistency, and its bound. */
function ReadFields(props: {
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
      {isBounded(draft.consistency) && (
        <TextField
          label={draft.consistency === 'bounded-age' ? 'ms' : 'versions'}
          value={String(draft.bound)}
          onChange={(bound) => change({ bound: Math.max(0, Number.parseInt(bound, 10) || 0) })}
        />
      )}
    </>
  )
}
