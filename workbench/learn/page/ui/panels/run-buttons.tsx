import { useState } from 'preact/hooks'
import { LinkFaultItems } from '../figure/fault-menu.tsx'
import { memo } from '../parts/memo.tsx'
import { Menu, MenuItem } from '../parts/menu.tsx'
import { Select } from '../parts/select.tsx'
import { usePageStore } from '../run/page-store.ts'

interface RunButtonsProps {
  /** The names of all processes, joined by spaces so that `memo` can compare them. */
  readonly processes: string
}

/** The buttons that inject faults, start a new run, share the run, and list the keyboard shortcuts. */
export const RunButtons = memo(({ processes }: RunButtonsProps) => {
  const page = usePageStore()
  return (
    <div class="composer">
      <ClusterFaultMenu names={processes.split(' ')} />
      <button type="button" title="choose a seed and options" onClick={() => page.set({ dialog: 'setup' })}>
        New run
      </button>
      <button
        type="button"
        title="a link that replays this run exactly"
        onClick={() => page.set({ dialog: 'share' })}
      >
        Share
      </button>
      <button type="button" title="keyboard shortcuts (?)" onClick={() => page.set({ dialog: 'shortcuts' })}>
        Keys
      </button>
    </div>
  )
})

/** The menu of faults and changes that affect the whole cluster, or the link between any two processes. */
function ClusterFaultMenu({ names }: { readonly names: readonly string[] }) {
  const { player } = usePageStore()
  const [from, setFrom] = useState(names[0] ?? '')
  const [to, setTo] = useState(names[1] ?? '')
  return (
    <Menu label="Faults" name="faults of the cluster">
      <MenuItem danger onChoose={() => void player.act({ type: 'blackout' })}>
        Power cut of everything
      </MenuItem>
      <MenuItem onChoose={() => void player.act({ type: 'heal-all' })}>Heal every link</MenuItem>
      <MenuItem onChoose={() => void player.act({ type: 'add-server' })}>Add a server</MenuItem>
      <MenuItem onChoose={() => void player.act({ type: 'move-slot', key: 'x' })}>
        Move the slot of x to another chain
      </MenuItem>
      <fieldset class="link-faults">
        <legend>A link</legend>
        <Select name="one end" value={from} options={names} onChange={setFrom} />{' '}
        <Select name="other end" value={to} options={names} onChange={setTo} />
        <LinkFaultItems from={from} to={to} />
      </fieldset>
      <p class="hint">For the faults of one server, press “faults…” in its box.</p>
    </Menu>
  )
}
