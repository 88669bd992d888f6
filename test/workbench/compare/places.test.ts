/** Tests the settings that describe a user's own places: sites, links, tables of round trips, and shares. */
import { describe, expect, test } from 'vitest'
import { parseExperimentDescription } from '../../../workbench/compare/description/description.ts'
import { buildExperiment } from '../../../workbench/compare/description/experiment.ts'
import { findLinkConditions } from '../../../workbench/compare/description/network.ts'
import { parseSweepParameterValues } from '../../../workbench/compare/description/parameters.ts'
import { predictMetricByFormula } from '../../../workbench/compare/formulas/formulas.ts'
import { ResultsAnalysis } from '../../../workbench/compare/report/analysis.ts'
import { adviseOnEstimate } from '../../../workbench/compare/report/estimate-advice.ts'
import { buildEstimateTables } from '../../../workbench/compare/report/tables.ts'
import { parseResults } from '../../../workbench/compare/results-file.ts'

const SITES = { clients: 3, rate: 1000, site: ['a=n1,client1', 'b=n2,client2', 'c=n3,client3'] }
const PAIRS = ['a-b=40ms', 'a-c=80ms', 'b-c=110ms']
const TABLE = [
  ['a', 'b', 70],
  ['b', 'a', 90],
  ['a', 'c', 160],
  ['c', 'b', 220],
]
const REGIONS = ['us-east-1', 'eu-central-1', 'ap-northeast-1']

const experiment = (data, inputs = {}) => buildExperiment(parseExperimentDescription(data), inputs)
const pointOf = (data, inputs = {}) => experiment(data, inputs).points[0]
const link = ({ network }, from, to) => findLinkConditions(network, { from, to })
const delays = (point) =>
  [link(point, 'n1', 'n2'), link(point, 'n3', 'client1'), link(point, 'n2', 'n3')].map(
    ({ delayMs }) => delayMs,
  )
const adviceOn = (data) => {
  const { contenders, cases } = experiment({ protocols: ['craq', 'raft-lease'], ...data })
  return adviseOnEstimate(contenders, cases[0]).join(' ')
}

describe('links', () => {
  test('a pair that is given twice takes the mean, and a rule with one end adds', () => {
    expect(delays(pointOf({ ...SITES, link: [...PAIRS, 'b-a=50ms', 'a-c=80ms'] }))).toEqual([45, 80, 110])
    expect(delays(pointOf({ ...SITES, link: [...PAIRS, 'c=5ms', 'c=5ms'] }))).toEqual([40, 90, 120])
    expect(link(pointOf({ link: ['n1-last=4ms', 'n3-n1=6ms', 'n1-n3=9Mbit'] }), 'n1', 'n3')).toMatchObject({
      delayMs: 5,
      megabits: 9,
    })
  })

  test.each([[['a-b=40ms', 'a-c=80ms']], [['a=40ms']], [['a-b=40ms', 'a-c=80ms', 'b-c=1Mbit']]])(
    '%j lacks a pair',
    (links) => {
      expect(() => pointOf({ ...SITES, delay: 1, link: links })).toThrow(
        'the delay between b and c is missing',
      )
    },
  )

  test('sites need no delays if none has one, and a delay may be 0', () => {
    expect(delays(pointOf(SITES))).toEqual([0, 0, 0])
    expect(delays(pointOf({ ...SITES, link: ['a=40ms', 'b-c=0ms'] }))).toEqual([40, 40, 0])
  })

  test('the name of a site may have hyphens', () => {
    const site = ['europe-west1=n1,client1', 'us-east4=n2,n3']
    expect(delays(pointOf({ site, link: ['us-east4-europe-west1=45ms'] }))).toEqual([45, 45, 0])
    expect(() => pointOf({ site, link: ['europe-west1-us-west1=45ms'] })).toThrow('"us-west1" is not one of')
    expect(() => pointOf({ site: ['a=n1', 'b=n2', 'a-b=n3'], link: ['a-b=1ms'] })).toThrow('two ways')
  })

  test.each(['n1-n2=40ms+-5ms', 'n1-n2=40ms±5ms', 'n1=40ms,+-5ms,10Mbit'])(
    '%s has jitter, which the formulas ignore',
    (text) => {
      const data = { rate: 100, link: [text] }
      expect(link(pointOf(data), 'n2', 'n1')).toMatchObject({ delayMs: 40, jitterMs: 5 })
      expect(buildEstimateTables(experiment(data))[0].notes.join()).toContain('ignore the jitter')
    },
  )

  test('jitter keeps the delay of a region, and never exceeds a delay', () => {
    const point = pointOf({ regions: REGIONS, link: ['n1=+-5ms', 'eu-central-1-ap-northeast-1=100ms'] })
    expect(link(point, 'n1', 'n3')).toMatchObject({ delayMs: 76.2, jitterMs: 5 })
    expect(link(point, 'n1', 'client1')).toMatchObject({ delayMs: 0.15, jitterMs: 0.15 })
    expect(link(point, 'n2', 'n3').delayMs).toBe(100)
    expect(() => pointOf({ link: ['n1=+-5ms'] })).toThrow('jitter needs a delay')
  })
})

describe('a table of round trips', () => {
  test.each([[{}], [SITES], [{ regions: ['a', 'b', 'c'] }]])(
    'gives half of the mean round trip with %j',
    (data) => {
      expect(delays(pointOf(data, { roundTrips: TABLE }))).toEqual([40, 80, 110])
    },
  )

  test('must have each pair that is used', () => {
    const roundTrips = TABLE.slice(0, 3)
    expect(() => pointOf({ link: ['b=1ms'] }, { roundTrips })).toThrow(
      'the round trip between b and c is missing',
    )
    expect(() => pointOf({ regions: ['a', 'd'] }, { roundTrips })).toThrow('"d" is not one of a, b, c')
    expect(delays(pointOf({ link: ['b-c=7ms'] }, { roundTrips }))).toEqual([40, 80, 7])
  })
})

describe('shares', () => {
  const sharesOf = (shares, regions = REGIONS) => pointOf({ regions, shares }).clientShares

  test('leave the rest to the other sites, and may differ for writes', () => {
    expect(sharesOf([' eu-central-1=80 %'])).toEqual({ reads: [0.1, 0.8, 0.1], writes: [0.1, 0.8, 0.1] })
    expect(sharesOf(['us-east-1=50/100'])).toEqual({ reads: [0.5, 0.25, 0.25], writes: [1, 0, 0] })
    expect(sharesOf(['us-east-1=50'], ['us-east-1', 'eu-west-1', 'us-east-1']).reads).toEqual([
      0.25, 0.5, 0.25,
    ])
    expect(sharesOf(REGIONS.map((region) => `${region}=33`)).reads).toEqual([1 / 3, 1 / 3, 1 / 3])
  })

  test('give a client to a region without a replica', () => {
    const point = pointOf({ regions: REGIONS, shares: ['sa-east-1=100'] })
    expect(point).toMatchObject({ replicas: 3, clients: 4, clientShares: { reads: [0, 0, 0, 1] } })
    const [craq] = experiment({}).contenders
    // The nearest replica is in Virginia, a round trip of 113 ms away.
    expect(predictMetricByFormula(craq, point, 'read-median')).toBe(113_000)
    expect(predictMetricByFormula(craq, point, 'read-mean', 'us-east-1')).toBeNull()
  })

  test.each([
    [{ regions: REGIONS, shares: ['us-east-1=80', 'eu-central-1=30'] }, 'the reads add up to 110 %'],
    [{ ...SITES, shares: ['a=0.8', 'b=0.1', 'c=0.1'] }, 'and not to 100'],
    [{ ...SITES, shares: ['d=10'] }, 'no client is at the site "d"'],
    [{ ...SITES, shares: ['a=10', 'a=20'] }, 'a is named twice'],
    [{ ...SITES, shares: ['80'] }, 'like east=80'],
    [{ shares: ['a=80'] }, 'there are no sites'],
    [{ regions: REGIONS, outstanding: 8, shares: ['us-east-1=80'] }, 'exclude each other'],
  ])('refuse %j', (data, message) => expect(() => pointOf(data)).toThrow(message))

  test('can reverse the advice', () => {
    const load = { regions: REGIONS, rate: 5000, reads: 80, skew: 1.2 }
    expect(adviceOn(load)).toContain('choose CRAQ')
    expect(adviceOn({ ...load, shares: ['eu-central-1=80'] })).toContain('choose Raft')
  })
})

describe('the advice', () => {
  const load = { regions: REGIONS, rate: 200, reads: 80, skew: 1.2 }

  test('names the share of reads at which the other protocol wins', () => {
    const percent = Number(
      /Raft \(leader reads\) would clearly beat CRAQ below (\d+) % reads/.exec(adviceOn(load))?.[1],
    )
    expect(adviceOn({ ...load, reads: percent - 1 })).toContain('choose Raft (leader reads).')
    expect(adviceOn({ ...load, reads: percent + 1 })).toContain('choose Raft (leader reads) or CRAQ.')
  })

  test.each([
    [100, 'Raft (leader reads) would clearly beat CRAQ below'],
    [0, 'CRAQ would clearly beat Raft (leader reads) above'],
  ])('of a load with %i %% reads judges other mixes by all requests', (reads, sentence) => {
    expect(adviceOn({ ...load, reads })).toContain(sentence)
  })

  test('gives a margin once if CRAQ and plain Raft are the two best', () => {
    const advice = adviceOn({ ...load, reads: 40, protocols: ['craq', 'raft-lease', 'abd'] })
    expect(advice).toContain('Between CRAQ and plain Raft')
    expect(advice.match(/, and CRAQ takes/g)).toHaveLength(1)
  })

  test('names the rate at which it wins, or says that there is none', () => {
    const mixed = { ...load, reads: 60 }
    const rate = Number(
      /would clearly beat CRAQ below \d+ % reads or above ([\d,]+)\/s/
        .exec(adviceOn(mixed))?.[1]
        .replace(',', ''),
    )
    expect(adviceOn({ ...mixed, rate: Math.round(1.2 * rate) })).toContain('choose Raft (leader reads).')
    expect(adviceOn({ ...mixed, rate: Math.round(0.8 * rate) })).toContain('or CRAQ.')
    expect(adviceOn({ ...load, reads: 99 })).toContain('% reads. No other rate would make it win.')
  })
})

describe('numbers', () => {
  test.each([
    ['rate', '12,500'],
    ['rate', '1,000,000'],
    ['rate', '1,000..50,000'],
    ['rate', '500,1,000'],
    ['rate', '12.000'],
    ['records', '100,000'],
    ['values', '1,500B'],
  ])('%s %s looks like grouped thousands', (name, text) => {
    expect(() => parseSweepParameterValues(name, text)).toThrow('looks like grouped thousands')
  })

  test.each([
    ['reads', '50,100', [50, 100]],
    ['rate', '12, 500', [12, 500]],
    ['rate', '100,1000', [100, 1000]],
    ['rate', '10k,100k', [10_000, 100_000]],
    ['rate', [12, 500], [12, 500]],
    ['outstanding', '64,128', [64, 128]],
  ])('%s %j is a list', (name, given, values) =>
    expect(parseSweepParameterValues(name, given)).toEqual(values),
  )
})

test('results of version 3 keep the meaning with which they were measured', () => {
  const description = {
    ...SITES,
    rate: '12,500',
    workload: 'twitter-15',
    link: ['a-b=40ms', 'b-a=40ms', 'a-c=80ms'],
  }
  const old = { version: 3, description, command: '', began: '', commit: '', machine: null, servers: null }
  const { points } = new ResultsAnalysis(
    parseResults(JSON.stringify({ ...old, systems: [], problems: [], slices: [] })),
  ).experiment
  expect(points.map(({ x }) => x)).toEqual([12, 500])
  expect(delays(points[0])).toEqual([80, 80, 0])
  expect(points[0].workload.shares).toEqual({ update: 1 })
})
