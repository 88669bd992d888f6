import { useState } from 'preact/hooks'
import { createBoardRun } from '../../board/board-run.ts'
import { type BoardOptions, DEFAULT_BOARD_OPTIONS } from '../../board/options.ts'
import { leaveOutRule } from '../../board/rules.ts'
import { openBoard } from '../guide/navigation.ts'
import { Checkbox } from '../parts/checkbox.tsx'
import { Dialog } from '../parts/dialog.tsx'
import { Select } from '../parts/select.tsx'
import { usePageStore } from '../run/page-store.ts'

type NumericOptionName = {
  [Name in keyof BoardOptions]: BoardOptions[Name] extends number ? Name : never
}[keyof BoardOptions]

interface NumberField {
  readonly name: NumericOptionName
  readonly label: string
  readonly min: number
  readonly max: number
  readonly step: number
}

/** The fields for the numeric options. Their ranges must lie within those of `BOARD_OPTIONS_SCHEMA`. */
const NUMBER_FIELDS: readonly NumberField[] = [
  { name: 'seed', label: 'seed', min: 0, max: 2 ** 32 - 1, step: 1 },
  { name: 'servers', label: 'servers', min: 1, max: 7, step: 1 },
  { name: 'replicationFactor', label: 'members of a chain', min: 1, max: 7, step: 1 },
  { name: 'chains', label: 'chains', min: 1, max: 3, step: 1 },
  { name: 'coordinators', label: 'coordinators', min: 1, max: 5, step: 2 },
  { name: 'clients', label: 'clients', min: 1, max: 8, step: 1 },
  { name: 'latencyMs', label: 'ms on a link, one way', min: 0.1, max: 200, step: 0.1 },
  { name: 'fsyncMs', label: 'ms to reach the disk', min: 0.05, max: 500, step: 0.05 },
  { name: 'sessionTimeoutMs', label: 'ms until a silent session ends', min: 500, max: 60_000, step: 100 },
  { name: 'snapshotEntries', label: 'entries between two snapshots', min: 20, max: 100_000, step: 1 },
]

const REPLICATION_CHOICES: readonly (readonly [BoardOptions['replication'], string])[] = [
  ['craq', 'at any replica (CRAQ)'],
  ['chain', 'only at the tail (chain replication)'],
  ['abd', 'at a quorum (ABD)'],
]
const DURABILITY_CHOICES: readonly (readonly [BoardOptions['durability'], string])[] = [
  ['sync', 'sync: a write waits for the disks'],
  ['interval', 'interval: the disks follow within about 100 ms'],
  ['memory', 'memory: a write waits for no disk'],
]

/** A dialog that starts a new run from a seed and options. The run keeps all rules. */
export function SetupDialog({ onClose }: { readonly onClose: () => void }) {
  const page = usePageStore()
  const [options, setOptions] = useState(
    leaveOutRule(page.player.board?.options ?? DEFAULT_BOARD_OPTIONS, null),
  )
  const change = (part: Partial<BoardOptions>) => setOptions({ ...options, ...part })
  const start = (event: Event) => {
    event.preventDefault()
    page.set({ dialog: null })
    void openBoard(page, createBoardRun({ options }))
  }
  return (
    <Dialog title="A new run" onClose={onClose}>
      <form class="setup" onSubmit={start}>
        <div class="setup-numbers">
          {NUMBER_FIELDS.map(({ name, label, min, max, step }) => (
            <label key={name}>
              <span>{label}</span>
              <input
                type="number"
                name={name}
                min={min}
                max={max}
                step={step}
                required
                value={options[name]}
                onInput={(event) => change({ [name]: event.currentTarget.valueAsNumber })}
              />
            </label>
          ))}
        </div>
        <ProtocolAndClientFields options={options} change={change} />
        <p class="dialog-buttons">
          <button type="button" onClick={() => setOptions(DEFAULT_BOARD_OPTIONS)}>
            Reset
          </button>
          <button type="submit" class="primary">
            Start
          </button>
        </p>
      </form>
    </Dialog>
  )
}

/** The fields for the replication protocol, the durability, and the behaviour of the clients. */
function ProtocolAndClientFields(props: {
  readonly options: BoardOptions
  readonly change: (part: Partial<BoardOptions>) => void
}) {
  const { options, change } = props
  return (
    <div class="setup-choices">
      <label>
        <span>reads</span>
        <Select
          value={options.replication}
          options={REPLICATION_CHOICES}
          onChange={(replication) => change({ replication })}
        />
      </label>
      <label>
        <span>durability</span>
        <Select
          value={options.durability}
          options={DURABILITY_CHOICES}
          onChange={(durability) => change({ durability })}
        />
      </label>
      <Checkbox
        text="clients send random requests"
        on={options.workload}
        onChange={(workload) => change({ workload })}
      />
      <Checkbox
        text="clients have sessions: a retried write happens once, and the tail answers it"
        on={options.exactlyOnce}
        onChange={(exactlyOnce) => change({ exactlyOnce })}
      />
    </div>
  )
}
