import { useState } from 'preact/hooks'
import { memo } from '../parts/memo.tsx'
import { Menu, MenuItem } from '../parts/menu.tsx'
import { Select } from '../parts/select.tsx'
import { usePageStore } from '../run/page-store.ts'

/** The buttons that concern a whole run. `names` lists all processes, separated by spaces. */
export const RunButtons = memo(({ names }: { readonly names: string }) => {
  const page = usePageStore()
  return (
    <div class="composer">
      <FaultsMenu names={names.split(' ')} />
      <button
        type="button"
        title="another seed, other options, or a rule left out"
        onClick={() => page.set({ dialog: 'setup' })}
      >
        New run
      </button>
      <button
        type="button"
        title="a link that replays exactly this"
        onClick={() => page.set({ dialog: 'share' })}
      >
        Share
      </button>
      <button type="button" title="keys (?)" onClick={() => page.set({ dialog: 'keys' })}>
        Keys
      </button>
    </div>
  )
})

/** The menu of faults that affect the whole cluster, or the link between any two processes. */
function FaultsMenu({ names }: { readonly names: readonly string[] }) {
  const { player } = usePageStore()
  const [from, setFrom] = useState(names[0] ?? '')
  const [to, setTo] = useState(names[1] ?? '')
  const cut = (both: boolean) => void player.act({ type: 'cut', from, to, both })
  return (
    <Menu label="Faults" name="faults of everybody">
      <MenuItem danger onChoose={() => void player.act({ type: 'blackout' })}>
        Power cut of everything
      </MenuItem>
      <MenuItem onChoose={() => void player.act({ type: 'heal-all' })}>Repair every link</MenuItem>
      <MenuItem onChoose={() => void player.act({ type: 'add-server' })}>Add a server</MenuItem>
      <MenuItem onChoose={() => void player.act({ type: 'move-slot', key: 'x' })}>
        Move the slot of x to another chain
      </MenuItem>
      <fieldset class="link-faults">
        <legend>A link</legend>
        <Select name="one end" value={from} options={names} onChange={setFrom} />{' '}
        <Select name="other end" value={to} options={names} onChange={setTo} />
        <div class="choices">
          <MenuItem onChoose={() => cut(true)}>Cut both ways</MenuItem>
          <MenuItem onChoose={() => cut(false)}>Cut one way</MenuItem>
          <MenuItem onChoose={() => void player.act({ type: 'slow-link', from, to, factor: 10 })}>
            Slow ×10
          </MenuItem>
          <MenuItem onChoose={() => void player.act({ type: 'heal', from, to, both: true })}>Heal</MenuItem>
        </div>
      </fieldset>
      <p class="hint">Each process has its own faults in its box.</p>
    </Menu>
  )
}
