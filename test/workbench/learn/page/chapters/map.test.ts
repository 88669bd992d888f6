/** Tests the controls of the teaching page's world map, which estimates latencies between cloud regions. */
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

const A_TIME = expect.stringMatching(/^[\d.]+ [mµ]s$/)

test('each setting of a control has an estimate for three protocols, and a URL that restores it', () => {
  for (const change of CHANGES) {
    const choice = { ...DEFAULT_MAP_CHOICE, ...change }
    const urlText = formatMapChoice(choice)
    expect(parseMapChoice(urlText)).toEqual({ type: 'valid', choice })
    const { rows } = estimateChoice(choice)
    expect(rows.length, urlText).toBeGreaterThan(0)
    for (const [_metric, ...timeByProtocol] of rows)
      expect(timeByProtocol, urlText).toEqual([A_TIME, A_TIME, A_TIME])
  }
})

test.each([
  ['an unknown workload', 'workload=twitter-5'],
  ['too few regions', 'regions=us-east-1'],
  ['unknown regions', 'regions=a,b,c'],
  ['a rival that the map does not offer', 'rival=abd'],
  ['more than 100 percent of reads', 'reads=101'],
  ['an empty value', 'skew='],
  ['an unknown field', 'x=1'],
])('a URL with %s gets an error that quotes %s', (_, field) => {
  expect(parseMapChoice(field)).toEqual({ type: 'invalid', error: expect.stringContaining(field) })
})
