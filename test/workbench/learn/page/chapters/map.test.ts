import { expect, test } from 'vitest'
import { PUBLISHED_WORKLOAD_NAMES } from '../../../../../workbench/compare/description/published-workloads.ts'
import { REGION_NAMES } from '../../../../../workbench/compare/description/regions.ts'
import {
  DEFAULT_MAP_CHOICE,
  DEFAULT_OWN_WORKLOAD,
  estimateChoice,
  formatMapChoice,
  type MapChoice,
  OWN_WORKLOAD_SLIDERS,
  parseMapChoice,
} from '../../../../../workbench/learn/page/map/choice.ts'

/** Changes that each set one control of the map to one of its values. */
const CHANGES: readonly Partial<MapChoice>[] = [
  { rival: 'raft-quorum-leases' },
  ...PUBLISHED_WORKLOAD_NAMES.map((workload) => ({ load: { workload } })),
  ...REGION_NAMES.map((region) => ({ regions: [region, 'eu-west-1', 'eu-west-1'] })),
  ...OWN_WORKLOAD_SLIDERS.flatMap(({ name, values }) =>
    values.map((value) => ({ load: { ...DEFAULT_OWN_WORKLOAD, [name]: value } })),
  ),
]

test('each setting of a control has an estimate for three protocols, and a URL that restores it', () => {
  for (const change of CHANGES) {
    const choice = { ...DEFAULT_MAP_CHOICE, ...change }
    const text = formatMapChoice(choice)
    expect(parseMapChoice(text)).toEqual({ type: 'valid', choice })
    const { rows } = estimateChoice(choice)
    expect(rows.length, text).toBeGreaterThan(0)
    for (const [, ...cells] of rows) expect(cells.join(), text).toMatch(/^([\d.]+ [mµ]s,?){3}$/)
  }
})

test.each([
  'workload=twitter-5',
  'regions=us-east-1',
  'regions=a,b,c',
  'rival=abd',
  'reads=101',
  'skew=',
  'x=1',
])('a URL with %s gets an error that names it', (field) => {
  expect(parseMapChoice(field)).toEqual({ type: 'invalid', error: expect.stringContaining(field) })
})
