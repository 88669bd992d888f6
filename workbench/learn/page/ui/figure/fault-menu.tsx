import { useState } from 'preact/hooks'
import type { VisitorAction } from '../../board/action.ts'
import type { ProcessView } from '../../board/view.ts'
import { MenuItem, MenuPanel } from '../parts/menu.tsx'
import { Select } from '../parts/select.tsx'
import { usePageStore } from '../run/page-store.ts'

const SLOW_COST_MS = 50
const SLOW_CLOCK_RATE = 0.7

function LinkFaults({ name, act }: { readonly name: string; readonly act: (action: VisitorAction) => void }) {
  const { view } = usePageStore().player
  const processes = view === null ? [] : [...view.servers, ...view.coordinators, ...view.clients]
  const others = processes.map((each) => each.name).filter((each) => each !== name)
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

interface FaultMenuProps {
  readonly node: ProcessView
  readonly isServer: boolean
  readonly onClose: () => void
}

/** The menu of faults that the visitor can inject into one process, and of their repairs. */
export function FaultMenu({ node, isServer, onClose }: FaultMenuProps) {
  const { player } = usePageStore()
  const { name, state, slowMs, clockRate } = node
  const isSlow = slowMs > 0
  const toggledClockRate = clockRate === 1 ? SLOW_CLOCK_RATE : 1
  const act = (action: VisitorAction) => void player.act(action)
  return (
    <MenuPanel onClose={onClose}>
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
          <MenuItem onChoose={() => act({ type: 'slow', node: name, costMs: isSlow ? 0 : SLOW_COST_MS })}>
            {isSlow ? 'Normal speed again' : 'Slow'}
          </MenuItem>
          <MenuItem onChoose={() => act({ type: 'skew', node: name, rate: toggledClockRate })}>
            {clockRate === 1 ? 'Clock 30 % too slow' : 'Normal clock again'}
          </MenuItem>
        </>
      )}
      <MenuItem danger onChoose={() => act({ type: 'isolate', node: name })}>
        Cut off from everybody
      </MenuItem>
      <MenuItem onChoose={() => act({ type: 'rejoin', node: name })}>Connect again</MenuItem>
      {isServer && state === 'up' && (
        <>
          <MenuItem onChoose={() => act({ type: 'drain', node: name })}>Remove from the chain</MenuItem>
          <MenuItem onChoose={() => act({ type: 'undrain', node: name })}>Add to the chain again</MenuItem>
        </>
      )}
      <LinkFaults name={name} act={act} />
    </MenuPanel>
  )
}
