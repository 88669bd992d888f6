import { useState } from 'preact/hooks'
import { DEMONSTRATED_MUTANT_NAMES, demonstrationOf } from '../../board/mutants.ts'
import { type BoardOptions, DEFAULT_BOARD_OPTIONS } from '../../board/options.ts'
import { Checkbox } from '../parts/checkbox.tsx'
import { Dialog } from '../parts/dialog.tsx'
import { Select } from '../parts/select.tsx'
import { usePageStore } from '../run/page-store.ts'

type NumericOptionName = {
  [Name in keyof BoardOptions]: BoardOptions[Name] extends number ? Name : never
}[keyof BoardOptions]

type NumberField = readonly [name: NumericOptionName, label: string, min: number, max: number, step: number]

const NUMBER_FIELDS: readonly NumberField[] = [
  ['seed', 'seed', 0, 2 ** 31, 1],
  ['servers', 'servers', 1, 7, 1],
  ['replicationFactor', 'members of a chain', 1, 7, 1],
  ['chains', 'chains', 1, 3, 1],
  ['coordinators', 'coordinators', 1, 5, 2],
  ['clients', 'clients', 1, 8, 1],
  ['latencyMs', 'ms on a link, one way', 0.1, 200, 0.1],
  ['fsyncMs', 'ms to reach the disk', 0.05, 500, 0.05],
  ['sessionTimeoutMs', 'ms until a silent session ends', 500, 60_000, 100],
  ['snapshotEntries', 'entries between two snapshots', 20, 100_000, 1],
]

const READ_MODES: readonly (readonly [BoardOptions['replication'], string])[] = [
  ['craq', 'at any replica (CRAQ)'],
  ['chain', 'only at the tail (chain replication)'],
  ['abd', 'at a quorum (ABD)'],
  ['abd-no-write-back', 'at a quorum, without write-back'],
]
const DURABILITIES: readonly (readonly [BoardOptions['durability'], string])[] = [
  ['sync', 'sync: a write waits for the disks'],
  ['interval', 'interval: the disks follow within about 100 ms'],
  ['memory', 'memory: a write waits for no disk'],
]

/** A dialog that starts a new run from a seed and options. It can also switch off a protocol rule. */
export function SetupDialog({ onClose }: { readonly onClose: () => void }) {
  const page = usePageStore()
  const [options, setOptions] = useState<BoardOptions>(page.player.board?.options ?? DEFAULT_BOARD_OPTIONS)
  const change = (part: Partial<BoardOptions>) => setOptions({ ...options, ...part })
  const demonstration = options.mutant === null ? null : demonstrationOf(options.mutant)
  const start = (event: Event) => {
    event.preventDefault()
    page.set({
      dialog: null,
      chapter: null,
      scenario: null,
      quiz: null,
      pinned: null,
      chain: null,
      client: 'client-1',
    })
    void page.player.load({ options })
  }
  return (
    <Dialog title="A new run" onClose={onClose}>
      <form class="setup" onSubmit={start}>
        <div class="setup-numbers">
          {NUMBER_FIELDS.map(([name, label, min, max, step]) => (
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
        <Choices options={options} change={change} />
        <label class="what-if">
          <span>Leave out a rule</span>
          <Select
            name="rule that is left out"
            value={options.mutant ?? ''}
            options={[
              ['', 'no rule is left out'],
              ...DEMONSTRATED_MUTANT_NAMES.map((name) => [name, demonstrationOf(name).rule] as const),
            ]}
            onChange={(name) => change({ mutant: name === '' ? null : name })}
          />
        </label>
        {demonstration !== null && (
          <p class="hint">
            {demonstration.tryThis} <cite>{demonstration.paper}</cite>
          </p>
        )}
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

function Choices(props: {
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
          options={READ_MODES}
          onChange={(replication) => change({ replication })}
        />
      </label>
      <label>
        <span>durability</span>
        <Select
          value={options.durability}
          options={DURABILITIES}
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
