/**
 * Checks the formulas of throughput in docs/comparing/MAP.md against the real protocols on simulated
 * links. A formula is an upper limit. `reads` is a percentage, and `outstanding` counts the requests that all
 * clients together keep in flight.
 */
import { describe, expect, test } from 'vitest'
import { CONTENDERS } from '../../../workbench/compare/description/contenders.ts'
import { buildExperiment } from '../../../workbench/compare/description/experiment.ts'
import { predictMetricByFormula } from '../../../workbench/compare/formulas/formulas.ts'
import { simulatedSlices } from '../../support/simulated-slices.ts'

/** The linearizable protocols that can be simulated. A test runs all of them, unless it names others. */
const protocols = CONTENDERS.flatMap((one) =>
  one.kind === 'catenary' && one.deployed === undefined && one.isLinearizable ? [one.name] : [],
)
const allBut = (name: string) => protocols.filter((other) => other !== name)
/** A throughput may exceed its formula by this share, because some requests span the ends of a slice. */
const SAMPLING_ERROR = 0.04

/** Returns the throughput of each protocol as a share of its formula. */
async function sharesOfFormula(settings: object): Promise<{ protocol: string; share: number }[]> {
  const description = {
    protocols,
    route: 'own', // by default, each replica has one client
    values: '10kB',
    bandwidth: '80Mbit',
    records: 300,
    ...settings,
  } as const
  const {
    contenders,
    points: [point],
  } = buildExperiment(description)
  const { of: measurementOf } = await simulatedSlices(description)
  return contenders.map((contender) => {
    const formula = point && predictMetricByFormula(contender, point, 'throughput')
    return {
      protocol: contender.name,
      share: measurementOf(contender.name).perSecond / (formula ?? Number.NaN),
    }
  })
}

async function expectNearFormula(settings: object, { shareMin }: { shareMin: number }): Promise<void> {
  for (const { protocol, share } of await sharesOfFormula(settings)) {
    expect.soft(share, protocol).toBeGreaterThanOrEqual(shareMin)
    expect.soft(share, protocol).toBeLessThanOrEqual(1 + SAMPLING_ERROR)
  }
}

describe('with full links, every protocol reaches 80 to 104 % of its formula', () => {
  test.each([
    { replicas: 3, reads: 95, outstanding: 24 },
    { replicas: 7, reads: 95, outstanding: 84 },
    { replicas: 4, reads: 100, outstanding: 32 },
    { replicas: 5, reads: 0, outstanding: 50, protocols: allBut('abd') },
    // ABD needs more outstanding writes. With 50, the ten writes of each client end up travelling together,
    // which leaves the links idle for a quarter of the time.
    { replicas: 5, reads: 0, outstanding: 200, protocols: ['abd'] },
    { replicas: 5, chains: 5, reads: 0, outstanding: 100, records: 5000 },
  ])('%j', async (settings) => {
    await expectNearFormula(settings, { shareMin: 0.8 })
  })
})

// The formula sends reads to the links that the writes leave free. Real clients do not know those links.
describe('with many reads and many writes, every protocol reaches 60 to 104 % of its formula', () => {
  test.each([
    { replicas: 7, reads: 80, outstanding: 70, protocols: allBut('raft-lease') },
    // Here the slowest reads take 0.7 s. That is a third of a usual slice, so this slice is made longer.
    // Clients also repeat slow reads at followers, whose links the formula does not count.
    { replicas: 7, reads: 80, outstanding: 70, protocols: ['raft-lease'], seconds: 10 },
    { replicas: 3, chains: 2, reads: 50, outstanding: 48 },
  ])('%j', async (settings) => {
    await expectNearFormula(settings, { shareMin: 0.6 })
  })
})

describe('with too few requests in flight, every protocol reaches 50 to 104 % of its formula', () => {
  test.each([
    { replicas: 5, reads: 0, outstanding: 1, clients: 1 },
    { replicas: 3, reads: 50, outstanding: 3, delay: 1 },
    { replicas: 5, reads: 0, outstanding: 50, protocols: ['abd'] },
  ])('%j', async (settings) => {
    await expectNearFormula(settings, { shareMin: 0.5 })
  })
})

test('one client cannot fill seven links, because it reads at one replica for a while', async () => {
  const settings = {
    protocols: ['craq'],
    replicas: 7,
    ycsb: 'B', // 95 % reads
    values: '1kB',
    bandwidth: '8Mbit',
    route: 'spread',
  }
  const [oneClient] = await sharesOfFormula({ ...settings, clients: 1 })
  expect(oneClient?.share).toBeLessThan(0.6)
  const [sevenClients] = await sharesOfFormula({ ...settings, clients: 7 })
  expect(sevenClients?.share).toBeGreaterThan(0.8)
})
