/**
 * The *map* of the teaching page is a chart that shows for which workloads CRAQ is faster than Raft. This
 * file defines what a reader can choose there, and how a URL holds that choice. It derives a latency estimate
 * and a `catenary compare` command from the same settings, so that the two cannot disagree.
 */
import { buildExperiment } from '../../../compare/description/experiment.ts'
import { PUBLISHED_WORKLOAD_NAMES } from '../../../compare/description/published-workloads.ts'
import { REGION_NAMES } from '../../../compare/description/regions.ts'
import { MAP_RIVALS, type MapSubject, type MapWorkload } from '../../../compare/report/map-estimates.ts'
import { METRIC_DEFINITIONS } from '../../../compare/report/metrics.ts'
import { buildEstimateTables, type ReportTable } from '../../../compare/report/tables.ts'

/** The reader's choice: the regions, the kind of Raft to compare with (`rival`), and the workload. */
export interface MapChoice extends MapSubject {
  /** The name of a published workload, or the rate, reads and skew of the reader's own. */
  readonly load: MapWorkload
}

/** The choice with which the page opens. Its regions are those of the map in docs/comparing/COMPARISON.md. */
export const DEFAULT_MAP_CHOICE: MapChoice = {
  regions: ['us-east-1', 'eu-west-1', 'ap-northeast-1'],
  rival: 'raft-lease',
  load: { workload: 'twitter-34' },
}

/** The initial values of the sliders: requests a second, the percentage of reads, and the skew. */
export const DEFAULT_OWN_WORKLOAD = { rate: 5000, reads: 95, skew: 1.2 } as const

/** The sliders for the reader's own workload. */
export const OWN_WORKLOAD_SLIDERS = [
  {
    name: 'rate',
    label: 'Requests',
    unit: ' a second',
    values: [100, 200, 500, 1000, 2000, 5000, 10_000, 20_000],
  },
  { name: 'reads', label: 'Reads', unit: ' %', values: [50, 60, 70, 80, 90, 95, 98, 99] },
  { name: 'skew', label: 'Skew', unit: '', values: Array.from({ length: 15 }, (_, i) => i / 5) },
] as const

/** The metrics whose estimates the page shows, in this order. */
const SHOWN_METRICS = ['read-mean', 'write-mean', 'mean'] as const

/** Returns the settings of the experiment. Each setting has the name of its command-line flag. */
const settingsOf = ({ regions, load }: MapChoice) => ({ ...load, regions: [...regions] })

/** Returns the command that prints the estimate, and then checks it in the simulator. */
export function compareCommand(choice: MapChoice): string {
  const flags = Object.entries(settingsOf(choice)).map(([name, value]) => `--${name} ${value}`)
  return `npx catenary compare --simulate ${flags.join(' ')}`
}

/** Returns the first table that `compareCommand` would print, with only the rows of `SHOWN_METRICS`. */
export function estimateChoice(choice: MapChoice): ReportTable {
  const [table] = buildEstimateTables(buildExperiment(settingsOf(choice)))
  if (table === undefined) throw new RangeError('the formulas have no estimate for these regions')
  const rows = SHOWN_METRICS.flatMap((metric) =>
    table.rows.filter(([title]) => title === METRIC_DEFINITIONS[metric].title),
  )
  return { ...table, rows }
}

/** Returns the query of a URL, without its `?`, such as `workload=twitter-4&regions=…&rival=raft-lease`. */
export const formatMapChoice = (choice: MapChoice): string =>
  Object.entries({ ...settingsOf(choice), rival: choice.rival })
    .map(([name, value]) => `${name}=${value}`)
    .join('&')

type ParsedMapChoice =
  | { readonly type: 'valid'; readonly choice: MapChoice }
  | { readonly type: 'invalid'; readonly error: string }

/** Parses the result of `formatMapChoice`. An absent field has its default. The page shows the `error`. */
export function parseMapChoice(text: string): ParsedMapChoice {
  let choice = DEFAULT_MAP_CHOICE
  for (const field of text.split('&').filter((each) => each !== '')) {
    const [name = '', value = ''] = field.split('=')
    const change = parseField(choice, { name, value })
    if (change === null) return { type: 'invalid', error: `The map does not offer “${field}”.` }
    choice = { ...choice, ...change }
  }
  return { type: 'valid', choice }
}

/** Returns how one field of a URL changes a choice, or null if the map offers no such field or value. */
function parseField(
  { regions, load }: MapChoice,
  { name, value }: { readonly name: string; readonly value: string },
): Partial<MapChoice> | null {
  if (name === 'workload')
    return PUBLISHED_WORKLOAD_NAMES.includes(value) ? { load: { workload: value } } : null
  if (name === 'rival') {
    const rival = MAP_RIVALS.find((known) => known === value)
    return rival === undefined ? null : { rival }
  }
  if (name === 'regions') {
    const names = value.split(',')
    const areValid = names.length === regions.length && names.every((each) => REGION_NAMES.includes(each))
    return areValid ? { regions: names } : null
  }
  const slider = OWN_WORKLOAD_SLIDERS.find((each) => each.name === name)
  const sliderValue = slider?.values.find((each) => String(each) === value)
  if (sliderValue === undefined) return null
  return { load: { ...('workload' in load ? DEFAULT_OWN_WORKLOAD : load), [name]: sliderValue } }
}
