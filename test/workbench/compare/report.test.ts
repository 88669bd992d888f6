/**
 * Tests the report of a comparison. A start is one repetition of the experiment. The control measures the
 * first contender again, to show the noise. It fails if it differs too much from that contender.
 */
import { describe, expect, test } from 'vitest'
import { parseExperimentDescription } from '../../../workbench/compare/description/description.ts'
import { buildExperiment } from '../../../workbench/compare/description/experiment.ts'
import type { MetricName } from '../../../workbench/compare/description/metrics.ts'
import { predictMetricByFormula } from '../../../workbench/compare/report/formulas.ts'
import { buildComparisonReport } from '../../../workbench/compare/report/report.ts'
import {
  type ExperimentResults,
  RESULTS_FORMAT_VERSION,
  type TimeSliceResult,
} from '../../../workbench/compare/results.ts'
import { parseResults, serializeResults } from '../../../workbench/compare/results-file.ts'

/** Makes results in which each contender has the given throughput in each start, at every point. */
function resultsOf(data: object, rates: Readonly<Record<string, readonly number[]>>): ExperimentResults {
  const protocols = Object.keys(rates).filter((name) => name !== 'control')
  const description = parseExperimentDescription({ protocols, ...data })
  const latencies = { count: 10, p50Us: 1000, p99Us: 2000, maxUs: 3000 }
  const slices = buildExperiment(description).points.flatMap((_, point) =>
    Object.entries(rates).flatMap(([name, starts]) =>
      starts.map(
        (perSecond, start): TimeSliceResult => ({
          contender: name === 'control' ? (protocols[0] ?? '') : name,
          isControl: name === 'control',
          point,
          start,
          round: 0,
          perSecond,
          errors: 0,
          all: latencies,
          reads: latencies,
          writes: latencies,
          cpuUs: null,
          clientCpuShare: null,
          machineCpuShare: null,
          timeline: null,
          events: [],
        }),
      ),
    ),
  )
  return {
    version: RESULTS_FORMAT_VERSION,
    description,
    command: 'catenary compare',
    began: '2026-01-01T00:00:00Z',
    seconds: 1,
    commit: 'abc',
    machine: null,
    servers: null,
    systems: [],
    problems: [],
    slices,
  }
}

/** Returns the cells of the rows with this title. */
const rowsOf = (results: ExperimentResults, title: string) =>
  (buildComparisonReport(results, 'x').tables[0]?.rows ?? [])
    .filter((row) => row.includes(title))
    .map((row) => row.slice(row.indexOf(title) + 1).filter((cell) => cell !== ''))
const winnerOf = (rates: Parameters<typeof resultsOf>[1]) => rowsOf(resultsOf({}, rates), '→ winner')[0]?.[0]

/** Returns the path of each contender's line in a chart. Those lines are unfilled and 2 px wide. */
function linePathsOf(svg = '') {
  const linePath = /d="([^"]*L[^"]*)" fill="none" stroke="#\w+" stroke-width="2"/g
  return [...svg.matchAll(linePath)].map(([, path]) => path)
}

const withChangedSlices = (
  results: ExperimentResults,
  change: (slice: TimeSliceResult) => Partial<TimeSliceResult>,
) => ({
  ...results,
  slices: results.slices.map((slice) => ({ ...slice, ...change(slice) })),
})

describe('the winner', () => {
  test('is named if it leads by more than the control differs, even on a machine whose speed triples', () => {
    const rates = { craq: [100, 300, 200], control: [105, 290, 200], raft: [50, 150, 100] }
    expect(winnerOf(rates)).toBe('CRAQ, by 2.00×')
  })

  test('is not named inside the control’s spread', () => {
    const rates = { craq: [100, 100, 100], control: [100, 100, 130], raft: [80, 80, 80] }
    expect(winnerOf(rates)).toBe('none: within the noise')
  })

  test('is not named if it loses in one start', () => {
    const rates = { craq: [100, 100, 100], control: [100, 100, 100], raft: [50, 50, 101] }
    expect(winnerOf(rates)).toBe('none: within the noise')
  })

  test('is not named while a rate climbs in every start, or climbed at the end of its warm-up', () => {
    const level = resultsOf({}, { craq: [100, 100, 100], control: [100, 100, 100], raft: [200, 200, 200] })
    const winnerWith = (change: Parameters<typeof withChangedSlices>[1]) => {
      const later = withChangedSlices(level, (slice) => ({ ...change(slice), round: 1 })).slices
      return rowsOf({ ...level, slices: [...level.slices, ...later] }, '→ winner')[0]?.[0]
    }
    const faster = (starts: number) => (slice: TimeSliceResult) =>
      slice.contender === 'craq' && slice.start < starts ? { perSecond: 120 } : {}
    expect(winnerWith(faster(2))).toMatch(/^Raft/)
    expect(winnerWith(faster(3))).toBe('none: a rate still climbs')
    expect(winnerWith(({ contender }) => ({ isCold: contender === 'craq' }))).toBe(
      'none: a rate still climbs',
    )
  })

  test('is not named after a single slice', () => {
    expect(winnerOf({ craq: [100], control: [100], raft: [10] })).toBe('too few samples')
  })

  test('has no factor against an overloaded system, whose latency shows only how long the slice was', () => {
    const results = resultsOf({ rate: 100 }, { craq: [50, 50], control: [50, 50], raft: [100, 100] })
    expect(rowsOf(results, '→ winner')[0]?.[0]).toBe('Raft, ReadIndex; the rest is overloaded')
  })

  test('is not named at a point where the control fails, however large its lead', () => {
    const results = withChangedSlices(
      resultsOf({ replicas: '3,5,7' }, { craq: [100, 100], control: [100, 100], raft: [10, 10] }),
      ({ isControl, point }) => (isControl && point === 1 ? { perSecond: 139 } : {}),
    )
    expect(rowsOf(results, '→ winner').flat()).toEqual([
      'CRAQ, by 10.0×',
      'none: the control fails',
      'CRAQ, by 10.0×',
    ])
    expect(buildComparisonReport(results, 'x').files['x.svg']).toMatch(/>!<.*the control fails/s)
  })

  test('does not leave out a contender whose median is better than that of one that is named', () => {
    const rates = { craq: [100, 100, 100], control: [100, 100, 100], raft: [90, 90, 90], abd: [80, 80, 101] }
    expect(winnerOf(rates)).toBe('none: within the noise')
  })

  test('is named together with its drawbacks', () => {
    const results = withChangedSlices(
      resultsOf({}, { craq: [100, 100], control: [100, 100], raft: [50, 50] }),
      ({ contender }) =>
        contender === 'craq' ? { writes: { count: 10, p50Us: 2000, p99Us: 24_000, maxUs: 24_000 } } : {},
    )
    expect(rowsOf(results, '→ price')).toEqual([['CRAQ: Raft, ReadIndex is 12.0× better in p99 of writes']])
  })

  test('can be a group, and warns of stale reads', () => {
    const rates = { craq: [100, 100], control: [95, 100], 'craq-eventual': [102, 102], raft: [51, 51] }
    expect(winnerOf(rates)).toBe('CRAQ, eventual reads (may be stale) = CRAQ, by 2.00×')
  })
})

describe('a report', () => {
  test('says in every file whether the control holds', () => {
    const { files } = buildComparisonReport(
      resultsOf({}, { craq: [100, 100], control: [115, 115], raft: [1, 1] }),
      'x',
    )
    expect(files['x.svg']).toContain('none: the control fails')
    expect(files['x.md']).toContain('THE CONTROL FAILS')
    const held = buildComparisonReport(resultsOf({}, { craq: [100, 100], control: [108, 95] }), 'x')
    expect(held.files['x.md']).toContain('The control holds')
  })

  test('gives each figure its sample size, and marks one that has too few requests', () => {
    const results = withChangedSlices(resultsOf({}, { craq: [1, 1, 1], raft: [1, 1, 1] }), ({ contender }) =>
      contender === 'raft' ? { writes: { count: 2, p50Us: 1, p99Us: 1, maxUs: 1 }, isCapped: true } : {},
    )
    // The cells are the throughput, the numbers of reads and of writes in all three starts, and a remark.
    expect(rowsOf(results, 'Raft, ReadIndex')).toEqual([['1/s', '30', '6', expect.stringMatching(/^capped/)]])
    expect(buildComparisonReport(results, 'x').files['x.md']).toContain(
      '30 reads and 6 to 30 writes. 1 of 2 have',
    )
  })

  test('has a picture for each figure of each case, in which only the winners are bold', () => {
    const cases = [
      { name: 'first', show: ['throughput', 'read-median'] },
      { name: 'second', show: ['throughput'] },
    ]
    const { files } = buildComparisonReport(
      resultsOf({ cases }, { craq: [100, 100], control: [100, 100], abd: [200, 200] }),
      'x',
    )
    const boldIn = (file: string) =>
      [...(files[file]?.matchAll(/"bold"[^>]*>([^<]*)/g) ?? [])].map(([, text]) => text)
    expect(['x.svg', 'x-2.svg', 'x-3.svg'].map(boldIn)).toEqual([
      ['first', 'ABD', '200/s'],
      ['first'],
      ['second', 'ABD', '200/s'],
    ])
  })

  test('draws equal figures at the same place', () => {
    const { files } = buildComparisonReport(resultsOf({ replicas: '3,5' }, { craq: [497], raft: [497] }), 'x')
    // The last two paths are the curves of the two contenders.
    const [craq, raft] = linePathsOf(files['x.svg']).slice(-2)
    expect(craq).toMatch(/^M.*L/)
    expect(craq).toBe(raft)
  })

  test('has at most six lines in a chart, drawn without a style sheet, and says that it was simulated', () => {
    const names = ['craq', 'chain', 'raft', 'raft-lease', 'abd', 'hermes', 'primary-backup', 'control']
    const rates = Object.fromEntries(names.map((name) => [name, [100, 0]]))
    const { files } = buildComparisonReport(
      resultsOf({ replicas: '3,5', simulate: true, title: 'a < b' }, rates),
      'x',
    )
    // Each line is also in the legend.
    expect(linePathsOf(files['x.svg'])).toHaveLength(2 * 6)
    expect(linePathsOf(files['x-2.svg'])).toHaveLength(2 * 2)
    expect(files['x.svg']).toContain('SIMULATED')
    expect(files['x.svg']).not.toMatch(/<style|class=|NaN|Infinity|a < b/)
  })

  test('marks a system that falls behind the offered rate', () => {
    const { tables, files } = buildComparisonReport(
      resultsOf({ rate: '100,200', starts: 2 }, { craq: [100, 100] }),
      'x',
    )
    expect(tables[0]?.rows.map((row) => row.at(-1))).toEqual(['', '', 'overloaded at 100/s', ''])
    expect(files['x.csv']).toContain(
      'measured,,rate,200,craq,read-p99,microseconds,2000,2000,2000,20,20,2,false,,,,,true\n',
    )
  })

  test('is the same from the saved file', () => {
    const results = resultsOf({ values: '1,10' }, { craq: [1, 2], control: [2, 2], raft: [3, 4] })
    expect(buildComparisonReport(parseResults(serializeResults(results)), 'x')).toEqual(
      buildComparisonReport(results, 'x'),
    )
  })

  test('refuses a file of another version', () => {
    expect(() => parseResults('{"version":1}')).toThrow('version 2 of the results')
  })
})

describe('the formulas, for CRAQ, Raft with a lease, primary/backup, Hermes and ABD', () => {
  /** Returns one prediction for each protocol, in the order of `names`. Latencies are in microseconds. */
  function predictions(data: object, metric: MetricName) {
    const names = ['craq', 'raft-lease', 'primary-backup-local', 'hermes', 'abd']
    const { points, contenders } = buildExperiment(parseExperimentDescription({ protocols: names, ...data }))
    return points.flatMap((point) => contenders.map((one) => predictMetricByFormula(one, point, metric)))
  }

  test('count n + 1, 4, 4, 4 and 6 delays for a write', () => {
    expect(predictions({ replicas: 5, delay: 1 }, 'write-median')).toEqual([6000, 4000, 4000, 4000, 6000])
  })

  test('let only the quorums ignore a distant replica', () => {
    const found = predictions({ delay: 1, link: ['last=10ms'] }, 'write-median')
    expect(found).toEqual([24_000, 4000, 24_000, 24_000, 6000])
  })

  test('let five leaders on five servers tie with five chains, but not two leaders', () => {
    const found = predictions(
      { replicas: 5, chains: '2,5', reads: 0, values: 1000, bandwidth: 8 },
      'relative-throughput',
    )
    const shares = found.map((share) => share?.toFixed(2))
    expect(shares.slice(0, 5), 'two chains').toEqual(['1.00', '0.50', '0.50', '1.00', '1.00'])
    expect(shares.slice(5), 'five chains').toEqual(['1.00', '1.00', '1.00', '1.00', '1.00'])
  })

  test('let a leader send each value to all others', () => {
    const found = predictions({ replicas: 5, reads: 0, values: 1000, bandwidth: 8 }, 'throughput')
    expect(found).toEqual([1000, 250, 250, 1000, 1000])
  })
})
