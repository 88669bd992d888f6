import { useState } from 'preact/hooks'
import type { ZnodeOperation } from '../../board/action.ts'
import type { SimulatedClusterView } from '../../board/view.ts'
import { Checkbox } from '../parts/checkbox.tsx'
import { memo } from '../parts/memo.tsx'
import { Select } from '../parts/select.tsx'
import { TextField } from '../parts/text-field.tsx'
import { usePageStore } from '../run/page-store.ts'

const INDENT_REM = 1.1
const PATH_CHARACTERS_MAX = 80

/** Returns the number of ancestors of a znode, not counting the root. */
const depthOf = (path: string): number => Math.max(0, path.split('/').length - 2)

const Tree = memo(({ znodes, sessions }: Pick<SimulatedClusterView, 'znodes' | 'sessions'>) => {
  const owners = new Map(sessions.map(({ id, who }) => [id, who ?? id]))
  return (
    <ul class="znodes" aria-label="znode tree">
      {znodes.map(({ path, data, dataVersion, mzxid, owner }) => (
        <li key={path} style={{ paddingLeft: `${depthOf(path) * INDENT_REM}rem` }}>
          <code>{path.slice(path.lastIndexOf('/')) || '/'}</code>
          {owner !== null && (
            <span class="tag" title="ephemeral: it ends with its session">
              {owners.get(owner) ?? owner}
            </span>
          )}
          <span class="data">{data}</span>
          <small>
            v{dataVersion} · zxid {mzxid}
          </small>
        </li>
      ))}
    </ul>
  )
})

const Sessions = memo(({ sessions, watches }: Pick<SimulatedClusterView, 'sessions' | 'watches'>) => (
  <div class="sessions">
    <h3>Sessions</h3>
    <ul>
      {sessions.map(({ id, timeoutMs, at, ephemerals, who }) => (
        <li key={id}>
          <b>{who ?? id}</b> at {at}, {timeoutMs} ms
          {ephemerals.length > 0 && <small> holds {ephemerals.join(', ')}</small>}
        </li>
      ))}
    </ul>
    <h3>Watches</h3>
    <ul>
      {watches.map(({ coordinator, count }) => (
        <li key={coordinator}>
          {coordinator}: {count}
        </li>
      ))}
    </ul>
  </div>
))

const ANSWERS_SHOWN_MAX = 5

const Answers = memo(({ answers }: Pick<SimulatedClusterView, 'answers'>) => (
  <ol class="znode-answers" aria-label="answers of the coordinators" aria-live="polite">
    {answers.slice(-ANSWERS_SHOWN_MAX).map(({ text, calledMs, answer }) => (
      <li key={`${calledMs} ${text}`}>
        <code>{text}</code>: {answer ?? 'no answer yet'}
      </li>
    ))}
  </ol>
))

const OPERATION_TYPES: readonly ZnodeOperation['type'][] = ['create', 'set', 'get', 'delete', 'sync']

type Flag = 'ephemeral' | 'sequential' | 'watch'
const FLAGS_BY_TYPE: Partial<Record<ZnodeOperation['type'], readonly Flag[]>> = {
  create: ['ephemeral', 'sequential'],
  get: ['watch'],
}

function ZnodeOperationForm() {
  const { player } = usePageStore()
  const [type, setType] = useState<ZnodeOperation['type']>('create')
  const [path, setPath] = useState('/mine')
  const [data, setData] = useState('1')
  const [flags, setFlags] = useState({ ephemeral: false, sequential: false, watch: false })
  const buildOperation = (): ZnodeOperation => {
    const { watch, ...createFlags } = flags
    if (type === 'create') return { type, path, data, ...createFlags }
    if (type === 'set') return { type, path, data }
    if (type === 'get') return { type, path, watch }
    return { type, path }
  }
  const send = (event: Event) => {
    event.preventDefault()
    void player.act({ type: 'znode', op: buildOperation() })
  }
  const shownFlags = FLAGS_BY_TYPE[type] ?? []
  return (
    <form class="composer" onSubmit={send} aria-label="a znode operation">
      <Select name="znode operation" value={type} options={OPERATION_TYPES} onChange={setType} />
      <TextField label="path" value={path} onChange={setPath} wide charactersMax={PATH_CHARACTERS_MAX} />
      {(type === 'create' || type === 'set') && <TextField label="data" value={data} onChange={setData} />}
      {shownFlags.map((flag) => (
        <Checkbox
          key={flag}
          text={flag}
          on={flags[flag]}
          onChange={(on) => setFlags({ ...flags, [flag]: on })}
        />
      ))}
      <button type="submit" class="primary">
        Ask
      </button>
    </form>
  )
}

/** Shows the coordinators' znodes, sessions and watches, and lets the visitor send a znode operation. */
export function ZnodesAndSessionsPanel({ view }: { readonly view: SimulatedClusterView }) {
  return (
    <div class="znode-panel">
      <ZnodeOperationForm />
      <Answers answers={view.answers} />
      <div class="znode-columns">
        <Tree znodes={view.znodes} sessions={view.sessions} />
        <Sessions sessions={view.sessions} watches={view.watches} />
      </div>
    </div>
  )
}
