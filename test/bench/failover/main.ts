/**
 * Measures the failover of several stores in turns, on real processes with default settings, and prints the
 * medians as Markdown. A store is the folder of a built checkout, `etcd` or `zookeeper`. Each measurement
 * starts its store anew. `--only` is a regular expression that selects rows by their names.
 *
 *     npm run bench failover -- --rounds 3 --only '^killed,' . ../before etcd zookeeper
 */
import { parseArgs } from 'node:util'
import { formatMarkdownTable } from '../../../workbench/compare/report/markdown-table.ts'
import { formatMedianAndRange, medianAndRange } from '../../../workbench/compare/statistics.ts'
import { createEtcdSystemUnderTest } from '../../../workbench/compare/systems/etcd.ts'
import { createZooKeeperSystemUnderTest } from '../../../workbench/compare/systems/zookeeper.ts'
import { type Figures, measure } from './measure.ts'
import { buildIn, type Failure, peer, type Store } from './stores.ts'

/** A JVM that has just started writes so slowly that it would look like a failure. */
const PEERS = [
  { title: 'etcd', system: createEtcdSystemUnderTest('linearizable'), warmUpMs: 2500 },
  { title: 'ZooKeeper', system: createZooKeeperSystemUnderTest('sync'), warmUpMs: 8000 },
]

const FAILURES: readonly Failure[] = [false, true].flatMap((hasCache) =>
  (['killed', 'frozen', "killed with the coordinators' leader"] as const).flatMap((how) =>
    (['head', 'middle', 'tail'] as const).map((position) => ({ how, position, hasCache })),
  ),
)

const nameOf = ({ how, position, hasCache }: Failure) =>
  `${how}, ${position}, ${hasCache ? 'caching client' : 'no cache'}`

const msText = (ms: number) => (Number.isFinite(ms) ? Math.round(ms).toLocaleString('en') : 'never')

async function storeOf(name: string): Promise<Store> {
  const found = PEERS.find(({ title }) => title.toLowerCase() === name)
  if (found === undefined) return buildIn(name)
  const missing = await found.system.findInstallProblem()
  if (missing !== null) throw new Error(missing)
  return peer(found)
}

const { values, positionals } = parseArgs({
  options: { rounds: { type: 'string', default: '3' }, only: { type: 'string', default: '' } },
  allowPositionals: true,
})
const rounds = Number(values.rounds)
if (!Number.isInteger(rounds) || rounds < 1) throw new RangeError('--rounds must be a whole number from 1')
const stores = await Promise.all((positionals.length > 0 ? positionals : ['.']).map(storeOf))
const rows = FAILURES.filter((failure) => new RegExp(values.only).test(nameOf(failure))).map((failure) => ({
  failure,
  cells: stores.map((store) => ({ store, runs: [] as Figures[] })),
}))
if (rows.length === 0) throw new RangeError(`--only matches none of:\n${FAILURES.map(nameOf).join('\n')}`)

for (let round = 0; round < rounds; round++) {
  for (const { failure, cells } of rows) {
    for (const { store, runs } of cells.filter(({ store }) => store.has(failure))) {
      const figures = await measure(store, failure)
      runs.push(figures)
      const { withoutWriteMs, slowestReadMs } = figures
      const read = slowestReadMs === null ? '' : `, slowest read ${msText(slowestReadMs)} ms`
      console.error(`${nameOf(failure)}: ${store.title}: no write for ${msText(withoutWriteMs)} ms${read}`)
    }
  }
}

function tableOf(title: string, figure: keyof Figures): string {
  const cellOf = (runs: readonly Figures[]) => {
    const spread = medianAndRange(runs.flatMap((run) => run[figure] ?? []))
    return spread === null ? '' : formatMedianAndRange(spread, msText)
  }
  return formatMarkdownTable(
    [title, ...stores.map((store) => store.title)],
    rows.map(({ failure, cells }) => [nameOf(failure), ...cells.map(({ runs }) => cellOf(runs))]),
  )
}

console.log(
  [
    tableOf('Time without a write, ms', 'withoutWriteMs'),
    tableOf('Slowest read of a clean key, ms', 'slowestReadMs'),
    `Medians and ranges of ${rounds} rounds. For etcd and ZooKeeper, the head is the leader and the middle a follower.`,
  ].join('\n\n'),
)
