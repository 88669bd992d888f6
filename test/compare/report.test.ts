import { describe, expect, test } from 'vitest'
import { parseExperimentDescription } from '../../compare/description/description.ts'
import { buildExperiment } from '../../compare/description/experiment.ts'
import type { MetricName } from '../../compare/description/metrics.ts'
import { ResultsAnalysis } from '../../compare/report/analysis.ts'
import { predictMetricByFormula } from '../../compare/report/formulas.ts'
import { buildComparisonReport } from '../../compare/report/report.ts'
import {
  type ExperimentResults,
  RESULTS_FORMAT_VERSION,
  type TimeSliceResult,
} from '../../compare/results.ts'
import { parseResults, serializeResults } from '../../compare/results-file.ts'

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

const winnerOf = (rates: Parameters<typeof resultsOf>[1]) =>
  buildComparisonReport(resultsOf({}, rates), 'x').tables[0]?.rows.at(-1)?.[1]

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

  test('is not named after a single slice', () => {
    expect(winnerOf({ craq: [100], control: [100], raft: [10] })).toBe('too few samples')
  })

  test('has no factor against an overloaded system, whose latency shows only how long the slice was', () => {
    const results = resultsOf({ rate: 100 }, { craq: [50, 50], control: [50, 50], raft: [100, 100] })
    expect(buildComparisonReport(results, 'x').tables[0]?.rows.at(-1)?.[1]).toBe(
      'Raft, ReadIndex; the rest is overloaded',
    )
  })

  test('can be a group, and warns of stale reads', () => {
    const rates = { craq: [100, 100], control: [95, 100], 'craq-eventual': [102, 102], raft: [51, 51] }
    expect(winnerOf(rates)).toBe('CRAQ, eventual reads (may be stale) = CRAQ, by 2.00×')
  })
})

describe('a report', () => {
  test('says in every file whether the control holds', () => {
    const { files } = buildComparisonReport(resultsOf({}, { craq: [100, 100], control: [115, 115] }), 'x')
    for (const file of ['x.svg', 'x.md']) expect(files[file]).toContain('THE CONTROL DOES NOT HOLD')
    const held = buildComparisonReport(resultsOf({}, { craq: [100, 100], control: [108, 95] }), 'x')
    expect(held.files['x.md']).toContain('The control holds')
  })

  test('has at most six lines in a chart, drawn without a style sheet, and says that it was simulated', () => {
    const names = ['craq', 'chain', 'raft', 'raft-lease', 'abd', 'hermes', 'primary-backup', 'control']
    const rates = Object.fromEntries(names.map((name) => [name, [100, 0]]))
    const { files } = buildComparisonReport(
      resultsOf({ replicas: '3,5', simulate: true, title: 'a < b' }, rates),
      'x',
    )
    const lines = (file: string) => files[file]?.match(/L[^"]*" fill="none" stroke="#\w+" stroke-width="2"/g)
    // Each line is also in the legend.
    expect([lines('x.svg')?.length, lines('x-2.svg')?.length]).toEqual([12, 4])
    expect(files['x.svg']).toMatch(/SIMULATED.*costs/)
    expect(files['x.svg']).not.toMatch(/<style|class=|NaN|Infinity|a < b/)
  })

  test('marks a system that falls behind the offered rate', () => {
    const { tables, files } = buildComparisonReport(
      resultsOf({ rate: '100,200', starts: 2 }, { craq: [100, 100] }),
      'x',
    )
    expect(tables[0]?.rows.map((row) => row.at(-1))).toEqual(['', '', 'overloaded at 100/s', ''])
    expect(files['x.csv']).toContain('measured,,rate,200,craq,p99,microseconds,2000,2000,2000,,,,true\n')
  })

  test('is the same from the saved file, and refuses another file', () => {
    const results = resultsOf({ values: '1,10' }, { craq: [1, 2], control: [2, 2], raft: [3, 4] })
    expect(buildComparisonReport(parseResults(serializeResults(results)), 'x')).toEqual(
      buildComparisonReport(results, 'x'),
    )
    expect(() => parseResults('{"version":1}')).toThrow('version 2 of the results')
  })
})

describe('the formulas, for CRAQ, Raft with a lease, primary/backup, Hermes and ABD', () => {
  function predictions(data: object, metric: MetricName) {
    const names = ['craq', 'raft-lease', 'primary-backup-local', 'hermes', 'abd']
    const analysis = new ResultsAnalysis(
      resultsOf(data, Object.fromEntries(names.map((name) => [name, [1]]))),
    )
    return analysis.experiment.cases.flatMap((one) =>
      one.points.flatMap((point) =>
        analysis.contenders.map((contender) =>
          predictMetricByFormula({ analysis, one, point, contender }, metric),
        ),
      ),
    )
  }

  test('count 2n, 4, 4, 4 and 6 delays for a write', () => {
    expect(predictions({ replicas: 5, delay: 1 }, 'write-median')).toEqual([10_000, 4000, 4000, 4000, 6000])
  })

  test('let only the quorums ignore a distant replica', () => {
    const found = predictions({ delay: 1, link: ['last=10ms'] }, 'write-median')
    expect(found).toEqual([26_000, 4000, 24_000, 24_000, 6000])
  })

  test('let a leader send each value to all others', () => {
    const found = predictions({ replicas: 5, reads: 0, values: 1000, bandwidth: 8 }, 'throughput')
    expect(found).toEqual([1000, 250, 250, 1000, 1000])
  })
})
