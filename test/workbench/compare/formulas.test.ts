import { describe, expect, test } from 'vitest'
import { parseExperimentDescription } from '../../../workbench/compare/description/description.ts'
import { buildExperiment } from '../../../workbench/compare/description/experiment.ts'
import type { MetricName } from '../../../workbench/compare/description/metrics.ts'
import { predictMetricByFormula } from '../../../workbench/compare/formulas/formulas.ts'
import { describePlacement } from '../../../workbench/compare/formulas/placement.ts'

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

/** Gives the predictions for one protocol under settings that have a single point. */
function formulasFor(protocol: string, settings: object) {
  const { contenders, points } = buildExperiment(
    parseExperimentDescription({ protocols: [protocol], ...settings }),
  )
  const [contender] = contenders
  const [point] = points
  if (contender === undefined || point === undefined) throw new Error('expected a contender and a point')
  const figure = (metric: MetricName, site?: string) =>
    predictMetricByFormula(contender, point, metric, site) ?? Number.NaN
  return {
    dirtyShare: figure('dirty-reads'),
    ms: (metric: MetricName, site?: string) => figure(metric, site) / 1000,
    placement: describePlacement(contender, point),
  }
}

describe('the formulas of dirty reads', () => {
  /** The only client is beside the head, and the round trip to the tail takes 100 ms. */
  const FAR_TAIL = { replicas: 2, site: ['near=n1,client1'], link: ['n2=50ms'] }

  test('let a key with one write in each round trip be dirty for 1 - 1/e of the time', () => {
    const { dirtyShare, ms } = formulasFor('craq', { ...FAR_TAIL, records: 1, rate: 20, reads: 50 })
    expect(dirtyShare).toBeCloseTo(1 - 1 / Math.E, 3)
    // The mean is the integral of 1 - e^(-t / 100 ms) over the round trip.
    expect(ms('read-mean')).toBeCloseTo(100 / Math.E, 1)
  })

  test('depend on the rate of writes, and not on their share', () => {
    const fewReads = formulasFor('craq', { ...FAR_TAIL, skew: 1, rate: 200, reads: 50 })
    const manyReads = formulasFor('craq', { ...FAR_TAIL, skew: 1, rate: 10_000, reads: 99 })
    expect(manyReads.dirtyShare).toBeCloseTo(fewReads.dirtyShare, 6)
  })

  test.each([0, 0.7, 1, 2.5])('agree with the sum over all keys at a skew of %d', (skew) => {
    const writesPerRoundTrip = 50
    const weights = Array.from({ length: 10_000 }, (_, i) => (i + 1) ** -skew)
    const totalWeight = weights.reduce((sum, weight) => sum + weight)
    const exactShare = weights
      .map((weight) => weight / totalWeight)
      .reduce((sum, share) => sum + share * (1 - Math.exp(-writesPerRoundTrip * share)), 0)
    const { dirtyShare } = formulasFor('craq', { ...FAR_TAIL, skew, rate: 1000, reads: 50 })
    expect(dirtyShare / exactShare).toBeCloseTo(1, 2)
  })

  test('count the popular keys as clean if the writes are spread evenly', () => {
    const load = { ...FAR_TAIL, rate: 1000, reads: 50 }
    const evenWrites = formulasFor('craq', { ...load, skew: 2, writeSkew: 0 })
    expect(evenWrites.dirtyShare).toBeCloseTo(formulasFor('craq', { ...load, skew: 0 }).dirtyShare, 6)
  })

  test('let no read wait for longer than a round trip', () => {
    const { ms } = formulasFor('craq', { ...FAR_TAIL, records: 1, rate: 100_000, reads: 50 })
    expect(ms('read-p99')).toBeGreaterThan(98)
    expect(ms('read-p99')).toBeLessThanOrEqual(100)
  })
})

test('by the formulas, a write with quorum leases waits for a distant replica only if that is read', () => {
  const writeMs = (settings: object) =>
    formulasFor('raft-quorum-leases', { link: ['n3=20ms'], rate: 1000, ...settings }).ms('write-mean')
  expect(writeMs({ route: 'spread' })).toBe(40)
  expect(writeMs({ route: 'nearest' })).toBe(0)
  expect(writeMs({ route: 'spread', reads: 0 })).toBe(0)
})

test('by the formulas, each client of a closed loop has the rate that its own distance allows', () => {
  const settings = {
    protocols: ['raft-lease'],
    reads: 100,
    clients: 2,
    outstanding: 2,
    delay: 5,
    link: ['client2=45ms'],
  }
  const { contenders, points } = buildExperiment(settings)
  const rates = points.flatMap((point) =>
    contenders.map((one) => predictMetricByFormula(one, point, 'throughput')),
  )
  // The round trips take 10 and 100 ms.
  expect(rates).toEqual([100 + 10])
})

describe('the placement', () => {
  // us-east-1 is 70.5 ms from eu-west-1 and 152.4 ms from ap-northeast-1, which are 204.4 ms apart.
  const regions = ['ap-northeast-1', 'eu-west-1', 'us-east-1']

  test('puts a leader into the most central region, whatever the order of the names', () => {
    const { placement, ms } = formulasFor('raft-lease', { regions })
    expect(placement).toBe('the leader in us-east-1')
    expect(ms('read-mean', 'eu-west-1')).toBeCloseTo(70.5)
    expect(formulasFor('raft-lease', { regions: regions.toReversed() }).ms('mean')).toBeCloseTo(ms('mean'))
  })

  test('keeps the given order on request', () => {
    const { placement, ms } = formulasFor('raft-lease', { regions, placement: 'given' })
    expect(placement).toBe('the leader in ap-northeast-1')
    expect(ms('read-mean', 'eu-west-1')).toBeCloseTo(204.4)
  })

  test('puts the central region into the middle of a chain, but at its tail if many reads are dirty', () => {
    expect(formulasFor('craq', { regions, reads: 0 }).placement).toContain('→ us-east-1 →')
    expect(formulasFor('craq', { regions, skew: 2 }).placement).toMatch(/→ us-east-1$/)
  })
})
