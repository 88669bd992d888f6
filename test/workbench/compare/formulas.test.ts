/**
 * Tests the formulas of docs/comparing/MAP.md against values that are worked out by hand. In the
 * settings, `delay` is the one-way delay of every link in ms, `reads` is a percentage, `rate` counts requests
 * a second, and `records` counts keys. There are three replicas by default.
 */
import { describe, expect, test } from 'vitest'
import { parseExperimentDescription } from '../../../workbench/compare/description/description.ts'
import { buildExperiment } from '../../../workbench/compare/description/experiment.ts'
import type { MetricName } from '../../../workbench/compare/description/metrics.ts'
import { predictMetricByFormula } from '../../../workbench/compare/formulas/formulas.ts'
import { describePlacement } from '../../../workbench/compare/formulas/placement.ts'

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
    figure,
    dirtyShare: figure('dirty-reads'),
    /** Returns a latency in milliseconds. The formulas give microseconds. */
    ms: (metric: MetricName, site?: string) => figure(metric, site) / 1000,
    placement: describePlacement(contender, point),
  }
}

describe('the formulas of writes', () => {
  // The client's request and its reply are two of the delays.
  test.each([
    { protocol: 'craq', delays: 2 + 4, between: 'four hops' },
    { protocol: 'raft-lease', delays: 2 + 2, between: 'one round trip' },
    { protocol: 'primary-backup-local', delays: 2 + 2, between: 'one round trip' },
    { protocol: 'hermes', delays: 2 + 2, between: 'one round trip' },
    { protocol: 'abd', delays: 2 + 4, between: 'two round trips' },
  ])('count $between among five replicas of $protocol', ({ protocol, delays }) => {
    expect(formulasFor(protocol, { replicas: 5, delay: 1 }).ms('write-median')).toBe(delays)
  })

  // A write needs `delays` messages in a row, of 1 ms each. `farMessages` of them go to or from the last of
  // three replicas, and take 10 ms longer. Only the protocols with quorums do not wait for that replica.
  test.each([
    { protocol: 'craq', delays: 4, farMessages: 2 },
    { protocol: 'raft-lease', delays: 4, farMessages: 0 },
    { protocol: 'primary-backup-local', delays: 4, farMessages: 2 },
    { protocol: 'hermes', delays: 4, farMessages: 2 },
    { protocol: 'abd', delays: 6, farMessages: 0 },
  ])(
    'let $protocol wait for $farMessages messages of a distant replica',
    ({ protocol, delays, farMessages }) => {
      const { ms } = formulasFor(protocol, { delay: 1, link: ['last=10ms'] })
      expect(ms('write-median')).toBe(delays + 10 * farMessages)
    },
  )

  /** At 8 Mbit/s, the link of each of the five replicas carries 1,000 values of 1,000 bytes a second. */
  const NARROW_LINKS = { replicas: 5, reads: 0, values: 1000, bandwidth: 8 }

  describe.each(['raft-lease', 'primary-backup-local'])('in %s', (protocol) => {
    test('divide the leader’s bandwidth among the four other replicas', () => {
      expect(formulasFor(protocol, NARROW_LINKS).figure('throughput')).toBe(1000 / 4)
    })

    // Each chain has its own leader, so more chains spread the sending over more replicas.
    test('reach half the rate of a link with two chains, and all of it with five', () => {
      const shareOfLink = (chains: number) =>
        formulasFor(protocol, { ...NARROW_LINKS, chains }).figure('relative-throughput')
      expect(shareOfLink(2)).toBeCloseTo(0.5)
      expect(shareOfLink(5)).toBeCloseTo(1)
    })
  })

  test.each(['craq', 'hermes', 'abd'])(
    'let %s reach the rate of a link with one, two or five chains',
    (protocol) => {
      expect(formulasFor(protocol, NARROW_LINKS).figure('throughput')).toBe(1000)
      for (const chains of [2, 5]) {
        const shareOfLink = formulasFor(protocol, { ...NARROW_LINKS, chains }).figure('relative-throughput')
        expect(shareOfLink).toBeCloseTo(1)
      }
    },
  )
})

describe('the formulas of dirty reads', () => {
  /** The only client is beside the head, and the round trip to the tail takes 100 ms. */
  const FAR_TAIL = { replicas: 2, site: ['near=n1,client1'], link: ['n2=50ms'] }

  test('let a key with one write in each round trip be dirty for 1 - 1/e of the time', () => {
    // The only key gets 10 writes a second, at random times. So 1/e of all periods of 100 ms have no write.
    const { dirtyShare, ms } = formulasFor('craq', { ...FAR_TAIL, records: 1, rate: 20, reads: 50 })
    expect(dirtyShare).toBeCloseTo(1 - 1 / Math.E, 3)
    // The mean is the integral of 1 - e^(-t / 100 ms) over the round trip.
    expect(ms('read-mean')).toBeCloseTo(100 / Math.E, 1)
  })

  test('depend on the rate of writes, and not on their share', () => {
    // Both loads have 100 writes a second.
    const fewReads = formulasFor('craq', { ...FAR_TAIL, skew: 1, rate: 200, reads: 50 })
    const manyReads = formulasFor('craq', { ...FAR_TAIL, skew: 1, rate: 10_000, reads: 99 })
    expect(manyReads.dirtyShare).toBeCloseTo(fewReads.dirtyShare, 6)
  })

  test.each([0, 0.7, 1, 2.5])('agree with the sum over all keys at a skew of %d', (skew) => {
    // There are 500 writes a second on 10,000 keys, and a round trip takes 0.1 s.
    const writesPerRoundTrip = 50
    const weights = Array.from({ length: 10_000 }, (_, i) => (i + 1) ** -skew)
    const totalWeight = weights.reduce((sum, weight) => sum + weight)
    // A key that gets `share` of the requests is dirty for 1 - e^(-50 × share) of the time.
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

test('by the formulas, a write with quorum leases waits only for a distant replica that serves reads', () => {
  const writeMs = (settings: object) =>
    formulasFor('raft-quorum-leases', { link: ['n3=20ms'], rate: 1000, ...settings }).ms('write-mean')
  expect(writeMs({ route: 'spread' }), 'n3 serves reads').toBe(2 * 20)
  expect(writeMs({ route: 'nearest' }), 'only the near replicas serve reads').toBe(0)
  expect(writeMs({ route: 'spread', reads: 0 }), 'nobody reads').toBe(0)
})

test('by the formulas, each client of a closed loop has the rate that its own distance allows', () => {
  const settings = { reads: 100, clients: 2, outstanding: 2, delay: 5, link: ['client2=45ms'] }
  // Each client has one request in flight. Their round trips take 10 and 100 ms.
  expect(formulasFor('raft-lease', settings).figure('throughput')).toBe(100 + 10)
})

describe('the placement', () => {
  // A round trip from us-east-1 takes 70.5 ms to eu-west-1, and 152.4 ms to ap-northeast-1. Between those two
  // it takes 204.4 ms.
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
