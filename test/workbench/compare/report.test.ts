/**
 * Tests the report of a comparison. A start is one repetition of the experiment. The control measures the
 * first contender again, to show the noise. It fails if it differs from that contender by more than
 * 10 %, and holds otherwise. The report calls the contender `raft` "Raft (ReadIndex)".
 */
import { marked } from 'marked'
import { describe, expect, test } from 'vitest'
import { formatReportTable } from '../../../cli/compare/terminal-report.ts'
import { parseExperimentDescription } from '../../../workbench/compare/description/description.ts'
import { buildExperiment } from '../../../workbench/compare/description/experiment.ts'
import { adviseOnEstimate } from '../../../workbench/compare/report/estimate-advice.ts'
import { buildComparisonReport } from '../../../workbench/compare/report/report.ts'
import { buildEstimateTables } from '../../../workbench/compare/report/tables.ts'
import {
  type ExperimentResults,
  RESULTS_FORMAT_VERSION,
  type TimeSliceResult,
} from '../../../workbench/compare/results.ts'
import { parseResults, serializeResults } from '../../../workbench/compare/results-file.ts'
import { escapeHtml } from '../../../workbench/sim/checker/explain/text.ts'

/**
 * Makes results in which each contender has the given throughput in each start, at every point. Each slice
 * has 10 reads and 10 writes, with a median of 1 ms and a p99 of 2 ms. The name `control` stands for the
 * control. `settings` is the rest of the experiment's description.
 */
function resultsOf(settings: object, rates: Readonly<Record<string, readonly number[]>>): ExperimentResults {
  const protocols = Object.keys(rates).filter((name) => name !== 'control')
  const description = parseExperimentDescription({ protocols, ...settings })
  const latencies = { count: 10, meanUs: 1000, p50Us: 1000, p99Us: 2000, maxUs: 3000 }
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

/** Builds a report whose files are named `x.md`, `x.csv`, `x.svg`, `x-2.svg` and so on. */
const reportOf = (results: ExperimentResults) => buildComparisonReport(results, 'x')

/** Returns the sentences of the advice for the first case. */
const adviceOf = (results: ExperimentResults) => reportOf(results).advice[0]?.sentences ?? []
const adviceForRates = (rates: Parameters<typeof resultsOf>[1]) => adviceOf(resultsOf({}, rates))
const WITHIN_NOISE = 'This run names no winner, because the differences are within the noise.'

/** Returns all text of a chart in one line. */
const textOf = (svg = '') => [...svg.matchAll(/<text[^>]*>([^<]*)/g)].map(([, text]) => text).join(' ')

/** Returns the path of each contender's line in a chart. Those lines are unfilled and 2 px wide. */
function linePathsOf(svg = '') {
  const linePath = /d="([^"]*L[^"]*)" fill="none" stroke="#\w+" stroke-width="2"/g
  return [...svg.matchAll(linePath)].map(([, path]) => path)
}

/** Returns one object for each row of a CSV file that has no quoted cells. */
function parseCsv(text = '') {
  const [header = [], ...rows] = text
    .trimEnd()
    .split('\n')
    .map((line) => line.split(','))
  return rows.map((cells) => Object.fromEntries(cells.map((cell, column) => [header[column], cell])))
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
    expect(adviceForRates(rates)).toEqual([
      'Choose CRAQ, by the throughput.',
      'CRAQ reaches 200/s, which is 2.00 times the 100/s of Raft (ReadIndex).',
      'The price of CRAQ is that its writes pause if any one replica fails.',
    ])
  })

  test('is not named if its lead is smaller than the noise that the control shows', () => {
    // CRAQ leads by 25 %, but in one start the control differs by 30 %.
    const rates = { craq: [100, 100, 100], control: [100, 100, 130], raft: [80, 80, 80] }
    expect(adviceForRates(rates)).toContain(WITHIN_NOISE)
  })

  test('is not named if it loses in one start', () => {
    const rates = { craq: [100, 100, 100], control: [100, 100, 100], raft: [50, 50, 101] }
    expect(adviceForRates(rates)).toContain(WITHIN_NOISE)
  })

  describe('after a second round', () => {
    /** Returns the advice for three starts in which Raft is twice as fast. `change` alters round two. */
    function adviceWithSecondRound(change: (slice: TimeSliceResult) => Partial<TimeSliceResult>): string {
      const first = resultsOf({}, { craq: [100, 100, 100], control: [100, 100, 100], raft: [200, 200, 200] })
      const second = withChangedSlices(first, (slice) => ({ ...change(slice), round: 1 }))
      return adviceOf({ ...first, slices: [...first.slices, ...second.slices] }).join(' ')
    }

    test('is not named if a rate climbs in all three starts, but is named if it climbs in only two', () => {
      const adviceIfCraqClimbs = ({ inStarts }: { inStarts: number }) =>
        adviceWithSecondRound(({ contender, start }) =>
          contender === 'craq' && start < inStarts ? { perSecond: 120 } : {},
        )
      expect(adviceIfCraqClimbs({ inStarts: 2 })).toContain('Choose Raft')
      expect(adviceIfCraqClimbs({ inStarts: 3 })).toContain('a rate still climbs')
    })

    test('is not named if a rate still climbed at the end of its warm-up', () => {
      expect(adviceWithSecondRound(({ contender }) => ({ isCold: contender === 'craq' }))).toContain(
        'a rate still climbs',
      )
    })
  })

  test('is not named after a single start, and the advice asks for more starts', () => {
    expect(adviceForRates({ craq: [100], control: [100], raft: [10] })).toEqual([
      'This run names no winner, because there are too few samples.',
      'The throughput was 100/s with CRAQ and 10/s with Raft (ReadIndex).',
      'Use --starts 2 or more.',
    ])
  })

  test('is not compared by a factor with an overloaded system', () => {
    // CRAQ answers only half of the 100 requests a second that are offered.
    const results = resultsOf({ rate: 100 }, { craq: [50, 50], control: [50, 50], raft: [100, 100] })
    expect(adviceOf(results)).toContain('Raft (ReadIndex) takes 1.00 ms, and CRAQ is overloaded.')
  })

  test('is not named at a point where the control fails, however large its lead', () => {
    const pointWithFiveReplicas = 1
    const results = withChangedSlices(
      resultsOf({ replicas: '3,5,7' }, { craq: [100, 100], control: [100, 100], raft: [10, 10] }),
      ({ isControl, point }) => (isControl && point === pointWithFiveReplicas ? { perSecond: 139 } : {}),
    )
    expect(adviceOf(results)[0]).toContain('CRAQ at 3 and 7; no winner at 5')
    expect(reportOf(results).tables[0]?.notes).toContainEqual(
      expect.stringContaining('At 5: There is no winner in the throughput, because the control fails.'),
    )
    // The chart marks the point with `!`, and gives the reason.
    expect(reportOf(results).files['x.svg']).toMatch(/>!<.*the control fails/s)
  })

  test('is not named if it beats the second in every start, but not the third', () => {
    const rates = { craq: [100, 100, 100], control: [100, 100, 100], raft: [90, 90, 90], abd: [80, 80, 101] }
    expect(adviceForRates(rates)).toContain(WITHIN_NOISE)
  })

  test('is named together with its price, a figure in which it loses', () => {
    const results = withChangedSlices(
      resultsOf({}, { craq: [100, 100], control: [100, 100], raft: [50, 50] }),
      ({ contender }) =>
        contender === 'craq' ? { writes: { count: 10, p50Us: 2000, p99Us: 24_000, maxUs: 24_000 } } : {},
    )
    const [_choice, _lead, price] = adviceOf(results)
    expect(price).toContain('its p99 of writes is 24.0 ms, against 2.00 ms with Raft (ReadIndex)')
  })

  test('can be a tie, in which a contender with stale reads is marked', () => {
    const rates = { craq: [100, 100], control: [95, 100], 'craq-eventual': [102, 102], raft: [51, 51] }
    expect(adviceForRates(rates)[0]).toBe(
      'Choose CRAQ (eventual reads; may be stale) or CRAQ, by the throughput.',
    )
  })

  test('of a tie is described with the figure and the price of each contender', () => {
    const rates = { craq: [100, 100], control: [95, 100], 'raft-quorum-leases': [102, 102], raft: [51, 51] }
    expect(adviceForRates(rates)).toEqual([
      'Choose Raft (quorum leases) or CRAQ, by the throughput.',
      'Raft (quorum leases) reaches 102/s, which is 2.00 times the 51/s of Raft (ReadIndex).',
      'CRAQ reaches 100/s, which counts as a tie.',
      'The price of Raft (quorum leases) is that its writes pause if any one replica fails.',
      'The price of CRAQ is that its writes pause if any one replica fails.',
      'Between CRAQ and plain Raft, choose CRAQ.',
      'CRAQ reaches 100/s, which is 1.96 times the 51/s of Raft (ReadIndex).',
      'In Catenary, only CRAQ is meant for production. The other protocols exist for comparison.',
    ])
  })

  test('leads by the median of the ratios of neighbouring starts, and not by the ratio of the medians', () => {
    // The ratios in the three starts are 2, 3 and 1.5, so their median is 2.
    const rates = { craq: [100, 300, 180], control: [100, 300, 180], raft: [50, 100, 120] }
    expect(textOf(reportOf(resultsOf({}, rates)).files['x.svg'])).toContain(
      'CRAQ reaches 180/s, and Raft (ReadIndex) reaches 100/s. Start by start, the ratio is 2.00.',
    )
  })
})

describe('the choice between CRAQ and plain Raft, if quorum leases win', () => {
  const leasesWin = { 'raft-quorum-leases': [400, 400], control: [400, 400], craq: [100, 100] }

  test('compares CRAQ with the best kind of plain Raft', () => {
    expect(adviceForRates({ ...leasesWin, raft: [50, 50], 'raft-lease': [200, 200] }).join(' ')).toContain(
      'Between CRAQ and plain Raft, choose Raft (leader reads). Raft (leader reads) reaches 200/s, which is 2.00 times the 100/s of CRAQ.',
    )
  })

  test('is not made if the leader of the two loses in one start', () => {
    expect(adviceForRates({ ...leasesWin, raft: [50, 101] })).toContain(
      'Between CRAQ and plain Raft, there is no winner, because the differences are within the noise.',
    )
  })
})

describe('the advice of the estimate', () => {
  function estimatedAdvice(settings: object): string {
    const { contenders, cases } = buildExperiment(parseExperimentDescription(settings))
    return cases.flatMap((one) => adviseOnEstimate(contenders, one)).join(' ')
  }

  test('chooses between CRAQ and plain Raft at each value of a parameter', () => {
    const advice = estimatedAdvice({ regions: ['us-east-1', 'eu-west-1', 'ap-northeast-1'], reads: '20,95' })
    expect(advice).toContain('choose Raft (leader reads) at 20 %; CRAQ or Raft (quorum leases) at 95 %.')
    expect(advice).toContain('Between CRAQ and plain Raft, choose Raft (leader reads) at 20 %; CRAQ at 95 %.')
    expect(advice).toContain(
      'At 95 %, CRAQ takes 11.0 ms, and Raft (leader reads) takes 77.9 ms, or 7.06 times as long.',
    )
  })

  test('does not choose a protocol whose links cannot carry the rate', () => {
    const settings = { protocols: ['craq', 'raft'], reads: 0, values: '10kB', bandwidth: '8Mbit' }
    // A link carries 100 values a second, and Raft's leader sends each value twice.
    expect(estimatedAdvice({ ...settings, rate: '40,80,160' })).toContain(
      'choose Raft (ReadIndex) at 40; CRAQ at 80; none (all are overloaded) at 160.',
    )
  })

  test('gives no factor if the winner crosses no delayed link', () => {
    const settings = { protocols: ['craq', 'raft'], reads: 0, link: ['last=10ms'], show: ['write-median'] }
    expect(estimatedAdvice(settings)).toContain('choose Raft (ReadIndex).')
    expect(estimatedAdvice(settings)).not.toContain('times')
  })
})

describe('a figure', () => {
  const rowOf = (results: ExperimentResults, protocol: string) =>
    parseCsv(reportOf(results).files['x.csv']).find((row) => row.protocol === protocol)

  test('is the median of all starts of a system, including those of its control', () => {
    const results = resultsOf({}, { craq: [33, 34, 35], control: [20, 21, 22] })
    expect(rowOf(results, 'craq')).toMatchObject({ median: '27.5', min: '20', max: '35', starts: '6' })
  })

  test('counts the slices of one start as one sample, which is too few for a winner', () => {
    const first = resultsOf({}, { craq: [100], control: [100], raft: [10] })
    const second = withChangedSlices(first, ({ perSecond }) => ({ round: 1, perSecond: 1.02 * perSecond }))
    const results = { ...first, slices: [...first.slices, ...second.slices] }
    expect(rowOf(results, 'raft')).toMatchObject({ min: '10.1', max: '10.1' })
    expect(adviceOf(results)[0]).toContain('too few samples')
  })

  test('is compared with the start that ran next to it', () => {
    // Both rivals are half as fast as CRAQ. The machine gets four times as fast between CRAQ and its control.
    const order = ['raft', 'craq', 'control', 'abd']
    const results = withChangedSlices(
      resultsOf({}, { craq: [100], control: [400], raft: [50], abd: [200] }),
      ({ contender, isControl }) => ({ stage: order.indexOf(isControl ? 'control' : contender) }),
    )
    expect([rowOf(results, 'raft')?.ratio, rowOf(results, 'abd')?.ratio]).toEqual(['0.5', '0.5'])
  })
})

describe('a report', () => {
  test('of a rising rate begins with the median and the p99 over the rate that was served', () => {
    // CRAQ serves 100 requests a second, whatever it is offered. Its line ends at the first overload.
    const chart = reportOf(resultsOf({ rate: [100, 400, 800] }, { craq: [100] })).files['x.svg']
    expect(textOf(chart)).toMatch(/median of reads.*p99 of reads.*median of writes.*p99 of writes/)
    expect(textOf(chart)).toContain('100/s rate that was served')
    // The first line is that of the legend. In each panel, both points lie at the same place.
    const [, ...curves] = linePathsOf(chart)
    expect(curves).toEqual(Array(4).fill(expect.stringMatching(/^M(.*)L\1$/)))
  })

  test('says in its chart and its text whether the control holds', () => {
    const { files } = reportOf(resultsOf({}, { craq: [100, 100], control: [115, 115], raft: [1, 1] }))
    expect(textOf(files['x.svg'])).toContain('no winner, because the control fails')
    expect(files['x.md']).toContain('THE CONTROL FAILS for 1 of 1 figures (throughput)')
    const held = reportOf(resultsOf({}, { craq: [100, 100], control: [108, 95] }))
    expect(held.files['x.md']).toContain('The control holds')
  })

  test('gives the range of the sample sizes, and marks a figure that has too few requests', () => {
    const results = withChangedSlices(resultsOf({}, { craq: [1, 1, 1], raft: [1, 1, 1] }), ({ contender }) =>
      contender === 'raft' ? { writes: { count: 2, p50Us: 1, p99Us: 1, maxUs: 1 }, isCapped: true } : {},
    )
    expect(reportOf(results).tables[0]?.notes).toContain(
      'Raft (ReadIndex): a slice ended with too few requests, and a higher --seconds helps.',
    )
    // In three starts, CRAQ has 3 × 10 writes, and Raft has 3 × 2.
    expect(reportOf(results).files['x.md']).toContain(
      '30 reads and 6 to 30 writes. 1 of 2 have slices that ended with too few requests',
    )
  })

  test('has a chart for each figure of each case, in which only the winners are bold', () => {
    const cases = [
      { name: 'first', show: ['throughput', 'read-median'] },
      { name: 'second', show: ['throughput'] },
    ]
    const { files } = reportOf(
      resultsOf({ cases }, { craq: [100, 100], control: [100, 100], abd: [200, 200] }),
    )
    const boldIn = (file: string) =>
      [...(files[file]?.matchAll(/"bold"[^>]*>([^<]*)/g) ?? [])].map(([, text]) => text)
    // The name of the case is always bold. The read medians are equal, so the second chart has no winner.
    expect(boldIn('x.svg'), 'throughput of the first case').toEqual(['first', 'ABD', '200/s'])
    expect(boldIn('x-2.svg'), 'read median of the first case').toEqual(['first'])
    expect(boldIn('x-3.svg'), 'throughput of the second case').toEqual(['second', 'ABD', '200/s'])
  })

  test('draws equal figures at the same place', () => {
    const { files } = reportOf(resultsOf({ replicas: '3,5' }, { craq: [497], raft: [497] }))
    // The legend comes first, so the last two paths are the curves of the two contenders.
    const [craq, raft] = linePathsOf(files['x.svg']).slice(-2)
    expect(craq, 'an SVG path with a line').toMatch(/^M.*L/)
    expect(craq).toBe(raft)
  })

  test('has at most six lines in a chart, which is plain SVG and says that it was simulated', () => {
    const names = ['craq', 'chain', 'raft', 'raft-lease', 'abd', 'hermes', 'primary-backup', 'control']
    const rates = Object.fromEntries(names.map((name) => [name, [100, 0]]))
    const { files } = reportOf(resultsOf({ replicas: '3,5', simulate: true, title: 'a < b' }, rates))
    // The eight lines are divided among two charts. Each line is also drawn in the legend.
    expect(linePathsOf(files['x.svg'])).toHaveLength(2 * 6)
    expect(linePathsOf(files['x-2.svg'])).toHaveLength(2 * 2)
    expect(files['x.svg']).toContain('SIMULATED')
    expect(files['x.svg'], 'no style sheet').not.toMatch(/<style|class=/)
    expect(files['x.svg'], 'a throughput of 0 gives valid coordinates').not.toMatch(/NaN|Infinity/)
    expect(files['x.svg'], 'the title is escaped').not.toContain('a < b')
  })

  test('marks a system that falls behind the offered rate', () => {
    const { tables, files } = reportOf(resultsOf({ rate: [100, 200], starts: 2 }, { craq: [100, 100] }))
    expect(tables[0]?.notes).toEqual(['At 200: CRAQ: overloaded at 100/s.'])
    // The row counts the reads and writes of both starts.
    expect(parseCsv(files['x.csv'])).toContainEqual({
      origin: 'measured',
      case: '',
      parameter: 'rate',
      x: '200',
      protocol: 'craq',
      figure: 'read-p99',
      unit: 'microseconds',
      median: '2000',
      min: '2000',
      max: '2000',
      reads: '20',
      writes: '20',
      starts: '2',
      is_capped: 'false',
      formula: '',
      control: '',
      noise: '',
      is_best: '',
      is_overloaded: 'true',
      ratio: '1',
    })
  })

  test('has a row for each site, with the figure of the clients there', () => {
    const atSite = (meanUs: number) => {
      const latencies = { count: 10, meanUs, p50Us: 1, p99Us: 1, maxUs: 1 }
      return { errors: 0, all: latencies, reads: latencies, writes: null }
    }
    const results = withChangedSlices(
      resultsOf({ regions: ['us-east-1', 'eu-west-1'], show: ['read-mean'] }, { craq: [1000] }),
      () => ({ sites: { 'us-east-1': atSite(500), 'eu-west-1': atSite(1500) } }),
    )
    const { rows = [] } = reportOf(parseResults(serializeResults(results))).tables[0] ?? {}
    expect(rows.map(([title, craq]) => ({ title, craq }))).toEqual([
      { title: 'mean of reads', craq: '1.00 ms' },
      { title: '– in us-east-1', craq: '500 µs' },
      { title: '– in eu-west-1', craq: '1.50 ms' },
    ])
  })

  test('fits 100 columns, also with long names, many protocols and a varying rate', () => {
    const names = ['primary-backup-local', 'primary-backup-spared', 'primary-backup', 'raft-followers-only']
    const rates = Object.fromEntries([...names, 'control'].map((name, i) => [name, [100 * (i + 1), 12_345]]))
    const results = resultsOf({ regions: ['ap-northeast-1', 'ap-southeast-2'], rate: '100,100k' }, rates)
    const tables = [...buildEstimateTables(buildExperiment(results.description)), ...reportOf(results).tables]
    const firstWordsOfTitles = tables.map(({ title }) => title.split(/\W/)[0])
    expect(firstWordsOfTitles).toEqual(['ESTIMATED', 'MEASURED'])
    const lines = tables.flatMap((table) => formatReportTable(table).split('\n'))
    expect(lines.filter((line) => line.length > 100)).toEqual([])
  })

  test('is the same from the saved file', () => {
    const results = resultsOf({ values: '1,10' }, { craq: [1, 2], control: [2, 2], raft: [3, 4] })
    expect(reportOf(parseResults(serializeResults(results)))).toEqual(reportOf(results))
  })

  test('refuses a file of another version', () => {
    expect(() => parseResults('{"version":5}')).toThrow('version 1 to 4 of the results')
    expect(() => parseResults('{"version":1}')).toThrow('these are not the results of a comparison')
  })

  test('reads a file of version 1, with a table for each load and a column for each way of reading', () => {
    const latencies = { count: 320, meanUs: 500, p50Us: 400, p99Us: 2000, maxUs: 3000 }
    const point = (system, variant, level, rates, more = {}) => ({
      system,
      variant,
      level,
      experiment: 'read-ratio',
      workload: {
        name: 'reads',
        shares: { read: 1 },
        keys: { type: 'uniform' },
        recordCount: 10_000,
        valueBytes: 100,
      },
      loop: { type: 'closed', outstanding: 64 },
      x: null,
      runs: rates.map((perSecond) => ({
        load: {
          seconds: 1,
          perSecond,
          errors: 0,
          all: latencies,
          byType: { read: latencies },
          clientCpuSeconds: 0.1,
        },
      })),
      ...more,
    })
    const system = (id, title, kind) => ({
      id,
      title,
      kind,
      version: '1',
      replicas: 3,
      durability: 'synced',
      flags: [],
      client: '',
    })
    const saved = {
      version: 1,
      began: '2026-12-01T12:00:00Z',
      ended: null,
      command: 'catenary compare',
      commit: 'f5eb53a',
      machine: { cpu: 'x', cores: 2, memoryGiB: 8, kernel: '', node: '20', fileSystem: '', fdatasyncUs: 200 },
      systems: [system('catenary-craq', 'CRAQ', 'catenary'), system('bare-read', 'Bare', 'yardstick')],
      points: [
        point('catenary-craq', 'any replica', 'linearizable', [900, 1000, 1100]),
        point('bare-read', 'one process', 'none', [5000]),
        point('catenary-craq', 'any replica', 'linearizable', [700], { experiment: 'chain-length', x: 5 }),
      ],
      problems: [{ system: 'etcd', what: 'not installed' }],
    }
    const { tables, remarks } = reportOf(parseResults(JSON.stringify(saved)))
    expect(tables.slice(1)).toMatchObject([
      {
        title: expect.stringContaining('read-ratio, reads: 3 replicas, only reads, 10,000 uniform keys'),
        head: ['', 'CRAQ, any replica', 'Bare, one process (may be stale)', 'control'],
        rows: [
          ['throughput', '1,000/s ±10%', '5,000/s', 'none'],
          ['p99 of reads', '2.00 ms', '2.00 ms', 'none'],
        ],
      },
      {
        title: expect.stringContaining('5 replicas'),
        rows: [['throughput', '700/s', 'none', 'none'], expect.anything()],
      },
    ])
    expect(remarks).toContain('Not measured: etcd: not installed')
    // A run that has measured nothing has saved its reasons.
    expect(reportOf(parseResults(JSON.stringify({ ...saved, points: [] }))).remarks).toContain(
      'Not measured: etcd: not installed',
    )
  })

  test('reads a file of version 2 with the protocols and the placement that it was measured with', () => {
    const results = resultsOf({}, { craq: [1] })
    // This description names neither protocols nor a placement. Both had other defaults in version 2.
    const text = JSON.stringify({ ...results, version: 2, description: { site: ['a=n1,n2', 'b=n3'] } })
    expect(parseResults(text).description).toMatchObject({
      protocols: ['craq', 'raft-lease', 'abd'],
      placement: 'given',
    })
  })
})

describe('text of the user', () => {
  const filesWith = (text: string) => {
    const results = resultsOf({ title: text, note: text, cases: [{ name: text }] }, { craq: [9], raft: [1] })
    const problems = [{ contender: 'abd', what: text }]
    return buildComparisonReport({ ...results, command: text, problems }, 'x (1)').files
  }

  test.each(['=1+1', '+1', '-1+1', '@SUM(A1)', ' =1+1'])('%j is no formula in the CSV', (name) => {
    expect(parseCsv(filesWith(name)['x (1).csv'])[0]?.['case']).toBe(`'${name}`)
  })

  const tagsOf = (html: string) => html.match(/<\w+/g)
  const render = (text: string) => marked.parse(filesWith(text)['x (1).md'] ?? '', { async: false })
  test.each([
    '<b id=a>&amp;',
    '[a](b) ![c](d)',
    '*a* _b_ ~~c~~ `d` \\',
    '# a | b',
    '- a',
    '1. a',
    '> a',
    'https://example.com www.example.com a@example.com',
  ])('%j is no markup in the Markdown', (text) => {
    const html = render(text)
    expect(tagsOf(html)).toEqual(tagsOf(render('plain')))
    expect(html).toContain(`<p>${escapeHtml(text)}</p>`)
    expect(html).toContain('src="x%20%281%29.svg"')
  })

  test('begins no line in the Markdown, and puts no control character into a file', () => {
    const text = 'a\n\n# b\x1b[31m\x9b\r'
    expect(tagsOf(render(text))).toEqual(tagsOf(render('plain')))
    for (const content of Object.values(filesWith(text))) expect(content).not.toMatch(/(?!\n)\p{Cc}/u)
    expect(filesWith('a\x1b\uffff\ud800')['x (1).svg']).toContain('a\\x1b\\uffff\\ud800')
  })
})
