import { useState } from 'preact/hooks'
import type { VisitorAction } from '../../board/action.ts'
import type { ProcessView } from '../../board/view.ts'
import { MenuItem, MenuPanel } from '../parts/menu.tsx'
import { Select } from '../parts/select.tsx'
import { usePageStore } from '../run/page-store.ts'

/** A slow process needs this much extra time for every event. */
const SLOW_EVENT_COST_MS = 50
/** A slow clock loses this share of the time. */
const SLOW_CLOCK_PERCENT = 30
const SLOW_CLOCK_RATE = (100 - SLOW_CLOCK_PERCENT) / 100
/** A message on a slow link takes this many times as long. */
const SLOW_LINK_FACTOR = 10

interface FaultMenuProps {
  /** The server or coordinator that the faults hit. */
  readonly target: ProcessView
  /** Whether it is a data server. Only a data server can leave its chain. */
  readonly isServer: boolean
  readonly onClose: () => void
}

/** The menu with which the visitor injects faults into one process, and repairs them. */
export function FaultMenu({ target, isServer, onClose }: FaultMenuProps) {
  const { player } = usePageStore()
  const { name, state, slowMs, clockRate } = target
  const isSlow = slowMs > 0
  const toggledCostMs = isSlow ? 0 : SLOW_EVENT_COST_MS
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
          <MenuItem onChoose={() => act({ type: 'slow', node: name, costMs: toggledCostMs })}>
            {isSlow ? 'Normal speed again' : 'Slow'}
          </MenuItem>
          <MenuItem onChoose={() => act({ type: 'skew', node: name, rate: toggledClockRate })}>
            {clockRate === 1 ? `Clock ${SLOW_CLOCK_PERCENT} % too slow` : 'Normal clock again'}
          </MenuItem>
        </>
      )}
      <MenuItem danger onChoose={() => act({ type: 'isolate', node: name })}>
        Cut off from the cluster
      </MenuItem>
      <MenuItem onChoose={() => act({ type: 'rejoin', node: name })}>Connect again</MenuItem>
      {isServer && state === 'up' && (
        <>
          <MenuItem onChoose={() => act({ type: 'drain', node: name })}>Remove from the chain</MenuItem>
          <MenuItem onChoose={() => act({ type: 'undrain', node: name })}>Add to the chain again</MenuItem>
        </>
      )}
      <LinkFaults name={name} />
    </MenuPanel>
  )
}

interface LinkFaultsProps {
  /** The process at one end of the link. The visitor chooses the other end. */
  readonly name: string
}

/** The part of the menu that cuts, slows or heals the link between two processes. */
function LinkFaults({ name }: LinkFaultsProps) {
  const { view } = usePageStore().player
  const processes = view === null ? [] : [...view.servers, ...view.coordinators, ...view.clients]
  const others = processes.map((each) => each.name).filter((each) => each !== name)
  const [other, setOther] = useState(others[0] ?? '')
  return (
    <fieldset class="link-faults">
      <legend>Its link with</legend>
      <Select name={`other end of ${name}'s link`} value={other} options={others} onChange={setOther} />
      <LinkFaultItems from={name} to={other} />
    </fieldset>
  )
}

/** The menu items that cut, slow or heal one link. */
export function LinkFaultItems({ from, to }: { readonly from: string; readonly to: string }) {
  const { player } = usePageStore()
  const act = (action: VisitorAction) => void player.act(action)
  return (
    <div class="choices">
      <MenuItem onChoose={() => act({ type: 'cut', from, to, both: true })}>Cut both ways</MenuItem>
      <MenuItem onChoose={() => act({ type: 'cut', from, to, both: false })}>
        {`Cut ${from} → ${to}`}
      </MenuItem>
      <MenuItem onChoose={() => act({ type: 'slow-link', from, to, factor: SLOW_LINK_FACTOR })}>
        {`Slow ${from} → ${to} ×${SLOW_LINK_FACTOR}`}
      </MenuItem>
      <MenuItem onChoose={() => act({ type: 'heal', from, to, both: true })}>Heal</MenuItem>
    </div>
  )
}
