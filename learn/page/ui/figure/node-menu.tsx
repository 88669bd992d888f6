import { useState } from 'preact/hooks'
import type { VisitorAction } from '../../board/action.ts'
import type { ProcessState, ProcessView } from '../../board/view.ts'
import { Menu, MenuItem } from '../parts/menu.tsx'
import { Select } from '../parts/select.tsx'
import { usePageStore } from '../run/page.ts'

export type ProcessCardKind = 'server' | 'coordinator'

const SLOW_MS = 50

const STATES: Readonly<Record<ProcessState, string>> = {
  up: '',
  paused: 'paused',
  crashed: 'crashed',
  silent: 'does not answer',
}

/**
 * Shortens `coordinator-1` to `Z1`, as in the chapter on ZooKeeper. `c1` is the name of a chain. The
 * coordinator of a node shows that node's name.
 */
export const abbreviateIfCoordinatorName = (name: string): string =>
  name.replace('coordinator-', 'Z').replace('coordinator ', '')

/** Says in words what is wrong with a process. */
export function ProcessFaultNote({ node }: { readonly node: ProcessView }) {
  const notes = [
    STATES[node.state],
    node.slowMs > 0 ? `slow: ${node.slowMs} ms each` : '',
    node.clockRate !== 1 ? `clock ×${node.clockRate}` : '',
  ].filter((note) => note !== '')
  return notes.length === 0 ? null : <span class="fault"> {notes.join(', ')}</span>
}

function CutLink({ name, act }: { readonly name: string; readonly act: (action: VisitorAction) => void }) {
  const { view } = usePageStore().runner
  const all = view === null ? [] : [...view.servers, ...view.coordinators, ...view.clients]
  const others = all.map((each) => each.name).filter((each) => each !== name)
  const [other, setOther] = useState(others[0] ?? '')
  const choices = [
    ['cut', 'Cut both ways', { type: 'cut', from: name, to: other, both: true }],
    ['cut-to', `Cut ${name} → ${other}`, { type: 'cut', from: name, to: other, both: false }],
    ['slow', 'Slow ×10', { type: 'slow-link', from: name, to: other, factor: 10 }],
    ['heal', 'Heal', { type: 'heal', from: name, to: other, both: true }],
  ] as const
  return (
    <fieldset class="link-faults">
      <legend>Its link with</legend>
      <Select name={`other end of ${name}'s link`} value={other} options={others} onChange={setOther} />
      <div class="choices">
        {choices.map(([key, text, action]) => (
          <MenuItem key={key} onChoose={() => act(action)}>
            {text}
          </MenuItem>
        ))}
      </div>
    </fieldset>
  )
}

interface NodeMenuProps {
  readonly node: ProcessView
  readonly kind: ProcessCardKind
}

/** The menu of faults that the visitor can inject into one process, and of their repairs. */
export function FaultInjectionMenu({ node, kind }: NodeMenuProps) {
  const { runner } = usePageStore()
  const { name, state, slowMs, clockRate } = node
  const act = (action: VisitorAction) => void runner.act(action)
  return (
    <Menu
      label={
        <>
          {abbreviateIfCoordinatorName(name)} <i aria-hidden="true">▾</i>
        </>
      }
      name={`${name}: faults`}
      class="node-menu"
    >
      {state === 'crashed' && (
        <MenuItem onChoose={() => act({ type: 'restart', node: name })}>Restart</MenuItem>
      )}
      {state === 'paused' && (
        <MenuItem onChoose={() => act({ type: 'resume', node: name })}>Continue</MenuItem>
      )}
      {state === 'up' && <MenuItem onChoose={() => act({ type: 'pause', node: name })}>Pause</MenuItem>}
      {state !== 'crashed' && (
        <>
          <MenuItem danger onChoose={() => act({ type: 'crash', node: name })}>
            Crash
          </MenuItem>
          <MenuItem danger onChoose={() => act({ type: 'power-cut', node: name })}>
            Power cut
          </MenuItem>
          <MenuItem onChoose={() => act({ type: 'slow', node: name, costMs: slowMs > 0 ? 0 : SLOW_MS })}>
            {slowMs > 0 ? 'Normal speed again' : 'Slow'}
          </MenuItem>
          <MenuItem onChoose={() => act({ type: 'skew', node: name, rate: clockRate === 1 ? 0.7 : 1 })}>
            {clockRate === 1 ? 'Clock 30 % too slow' : 'Normal clock again'}
          </MenuItem>
        </>
      )}
      <MenuItem danger onChoose={() => act({ type: 'isolate', node: name })}>
        Cut off from everybody
      </MenuItem>
      <MenuItem onChoose={() => act({ type: 'rejoin', node: name })}>Connect again</MenuItem>
      {kind === 'server' && state === 'up' && (
        <>
          <MenuItem onChoose={() => act({ type: 'drain', node: name })}>Remove from the chain</MenuItem>
          <MenuItem onChoose={() => act({ type: 'undrain', node: name })}>Add to the chain again</MenuItem>
        </>
      )}
      <CutLink name={name} act={act} />
    </Menu>
  )
}
