/** CRAQ's figures 4 to 8: the rate of reads, and the effect of writes on it. */
import type { Figure } from '../../results.ts'
import { closedWrites, type Readers, testAndSets } from '../clients.ts'
import { type Costs, pace } from '../costs.ts'
import { type FigureOptions, line, type Points, pacedRates, rounded, simulated } from '../figure.ts'
import { Meter } from '../meter.ts'
import type { PaperWorld } from '../paper-world.ts'
import { formedChain, measureChain, READS_PER_REPLICA } from './chain-load.ts'

const SMALL = 500
const LARGE = 5000
const LENGTHS = [3, 5, 7]

/** The median reads per second that the CRAQ paper reports for 3, 5 and 7 replicas (its figures 4 and 5). */
const PAPER_READS: Points = [
  [3, 59_882],
  [5, 99_466],
  [7, 138_833],
]
const PAPER_CHAIN_READS: Points = [[3, 20_552]]

const readRates = ({ costs, quick }: FigureOptions, readers: Readers) =>
  line(LENGTHS, (length) => {
    const load = { readers, reads: READS_PER_REPLICA * length, writesPerSecond: 0, bytes: SMALL }
    const meter = measureChain({ costs, length, ...load, measureMs: quick ? 100 : 500 })
    return rounded(meter.perSecond('read'))
  })

export function craq4(options: FigureOptions): Figure {
  const craq = readRates(options, 'any')
  const chain = readRates(options, 'tail')
  const ratios = craq.map(([length, rate], i) => `${length}: ${rounded(rate / (chain[i]?.[1] ?? 1), 2)}`)
  return simulated(['craq', 4], {
    id: 'craq-4',
    title: 'Reads of one object, by length of the chain',
    xLabel: 'replicas',
    yLabel: 'reads/s',
    conditions: `500 bytes, no writes, ${READS_PER_REPLICA} reads on the way for each replica; ${options.costs.described}`,
    series: [
      { name: 'CRAQ, any replica', ours: craq, paper: PAPER_READS },
      { name: 'chain, tail', ours: chain, paper: PAPER_CHAIN_READS },
    ],
    remarks: [
      `Times the rate of the tail alone: ${ratios.join(', ')}; the paper has 2.9, 4.8 and 6.8.`,
      'A clean read costs one replica and nobody else, so the rate is the number of replicas times that of one; what is missing is the chance by which replicas run idle while reads, which choose at random, wait elsewhere.',
    ],
  })
}

const PAPER_WRITES: Points = [
  [3, 5514],
  [5, 4999],
  [7, 4538],
]
const PAPER_TEST_AND_SETS: Points = [
  [3, 776],
  [5, 427],
  [7, 308],
]

const writeRates = ({ costs, quick }: FigureOptions, begin: (world: PaperWorld, meter: Meter) => void) =>
  line(LENGTHS, (length) => {
    const world = formedChain({ costs, length, bytes: SMALL })
    const measureUs = (quick ? 200_000 : 1_000_000) / Math.sqrt(pace(costs))
    const span = { warmUpUs: measureUs / 5, measureUs }
    const meter = Meter.measure(world.scheduler, span, (made) => begin(world, made))
    return rounded(meter.perSecond('write'))
  })

export function craq5(options: FigureOptions): Figure {
  const outstanding = Math.round(60 * pace(options.costs))
  const writes = writeRates(options, (world, meter) =>
    closedWrites(world, meter, { outstanding, bytes: SMALL }),
  )
  const sets = writeRates(options, (world, meter) => testAndSets(world, meter, SMALL))
  return simulated(['craq', 5], {
    id: 'craq-5',
    title: 'Reads, writes and test-and-set of one object, each alone',
    xLabel: 'replicas',
    yLabel: 'operations/s',
    conditions: `500 bytes; ${outstanding} writes on the way, one test-and-set at a time; ${options.costs.described}`,
    series: [
      { name: 'reads, CRAQ', ours: readRates(options, 'any'), paper: PAPER_READS },
      { name: 'reads, chain', ours: readRates(options, 'tail'), paper: PAPER_CHAIN_READS },
      { name: 'writes', ours: writes, paper: PAPER_WRITES },
      { name: 'test-and-set', ours: sets, paper: PAPER_TEST_AND_SETS },
    ],
    remarks: [
      'Writes are pipelined, so the busiest server sets their rate, the head, whatever the length. The paper loses 9% for every two replicas more; servers that do more for a write the longer their chain is have no place in our prices.',
      'A test-and-set needs the version that the last one made, so its rate is one over the latency of a write. The paper’s 776/s for three replicas would be 1.29 ms each, less than the 2.05 ms of its own figure 9.',
      'Departs: the paper refuses a test-and-set while the object is dirty; ours is decided at the head against the newest version, dirty or not. One at a time, that makes no difference.',
    ],
  })
}

/** Formats the drop from the first point of a chart's line to its last point, relative to the first. */
const lost = (line: Points): string =>
  `${rounded(100 - (100 * (line.at(-1)?.[1] ?? 0)) / (line[0]?.[1] ?? 1), 1)}%`

interface UnderWrites {
  readonly figure: number
  readonly bytes: number
  readonly rates: readonly number[]
  readonly paperCraq: Points
  readonly paperChain: Points
  readonly remarks: readonly string[]
}

function underWrites(options: FigureOptions, what: UnderWrites): Figure {
  const rates = pacedRates(options, what.rates)
  const run = (readers: Readers, queries: Costs['queries']) =>
    line(rates, (writesPerSecond) => {
      const load = { readers, reads: READS_PER_REPLICA * 3, writesPerSecond, bytes: what.bytes }
      const measureMs = options.quick ? 200 : what.bytes > SMALL ? 2000 : 600
      const costs = { ...options.costs, queries }
      return rounded(measureChain({ costs, length: 3, ...load, measureMs }).perSecond('read'))
    })
  const [shared, each, chain] = [run('any', 'shared'), run('any', 'each'), run('tail', 'shared')]
  return simulated(['craq', what.figure], {
    id: `craq-${what.figure}`,
    title: `Reads of one object of ${what.bytes} bytes while it is written, three replicas`,
    xLabel: 'writes/s',
    yLabel: 'reads/s',
    conditions: `${READS_PER_REPLICA * 3} reads on the way, writes at random moments; ${options.costs.described}`,
    series: [
      { name: 'CRAQ', ours: shared },
      { name: 'CRAQ, a query for each read', ours: each, paper: what.paperCraq },
      { name: 'chain, tail', ours: chain, paper: what.paperChain },
    ],
    remarks: [
      `At the highest rate ours has lost ${lost(shared)} of its reads (${lost(each)} with a query for each), chain replication ${lost(chain)}; the paper ${lost(what.paperCraq)} and ${lost(what.paperChain)}.`,
      ONE_QUESTION,
      ...what.remarks,
    ],
  })
}

const ONE_QUESTION =
  'The paper’s replicas ask the tail once for each dirty read; ours ask once for all reads that wait. Both are drawn: the same protocol runs in both, but in the second each read pays for its own query, at the asker and at the tail.'

export const craq6 = (options: FigureOptions): Figure =>
  underWrites(options, {
    figure: 6,
    bytes: SMALL,
    rates: [0, 25, 50, 100, 150, 200, 250],
    paperCraq: [
      [0, 59_882],
      [250, 39_873],
    ],
    paperChain: [
      [0, 20_552],
      [250, 20_430],
    ],
    remarks: [
      'A dirty read is on the way for longer, and readers in a closed loop then ask less; the tail’s card also carries the answers. Chain replication’s tail never asks, so writes take from it only what they cost.',
    ],
  })

export const craq7 = (options: FigureOptions): Figure =>
  underWrites(options, {
    figure: 7,
    bytes: LARGE,
    rates: [0, 10, 25, 50, 75, 100],
    paperCraq: [
      [0, 6808],
      [100, 4416],
    ],
    paperChain: [
      [0, 2275],
      [100, 2259],
    ],
    remarks: [
      'On the paper’s machines the card is the limit for large values, and queries are a hundredth of its bytes, so ours loses little. The paper loses the same third as with small values: as if each reader had only a few reads on the way and a dirty one took it twice as long (its figure 9), whatever the size.',
    ],
  })

/**
 * The CRAQ paper reports clean and dirty reads for a chain that is saturated with writes. Our figure 8 plots
 * those values at this write rate, in writes per second.
 */
const PAPER_SATURATED = 250

export function craq8(options: FigureOptions): Figure {
  const rates = pacedRates(options, [0, 25, 50, 100, 250, 500, 1000, 2000])
  const run = (queries: Costs['queries']) => {
    const costs = { ...options.costs, queries }
    const load = { readers: 'any', reads: READS_PER_REPLICA * 3, bytes: SMALL } as const
    const measureMs = options.quick ? 200 : 600
    const meters = rates.map((writesPerSecond) =>
      measureChain({ costs, length: 3, ...load, writesPerSecond, measureMs }),
    )
    const readOnly = meters[0]?.perSecond('read') ?? 1
    return (kind: string) =>
      line(rates, (_, i) => rounded((100 * (meters[i]?.perSecond(kind) ?? 0)) / readOnly, 1))
  }
  const [shared, each] = [run('shared'), run('each')]
  const sumAt = (of: typeof each): string => {
    const at = (kind: string) => of(kind).find(([rate]) => rate === PAPER_SATURATED)?.[1]
    const [clean, dirty] = [at('clean'), at('dirty')]
    return clean === undefined || dirty === undefined ? 'no point' : `${rounded(clean + dirty, 1)}%`
  }
  return simulated(['craq', 8], {
    id: 'craq-8',
    title: 'Clean and dirty reads while the object is written, three replicas',
    xLabel: 'writes/s',
    yLabel: '% of the read-only rate',
    conditions: `500 bytes, ${READS_PER_REPLICA * 3} reads on the way; ${options.costs.described}`,
    series: [
      { name: 'clean', ours: shared('clean') },
      { name: 'dirty', ours: shared('dirty') },
      { name: 'clean, a query for each read', ours: each('clean'), paper: [[PAPER_SATURATED, 25.4]] },
      { name: 'dirty, a query for each read', ours: each('dirty'), paper: [[PAPER_SATURATED, 42.3]] },
    ],
    remarks: [
      `The paper’s numbers are for a chain saturated with writes. We set them at ${PAPER_SATURATED}/s, where its figure 6 ends, since their sum, 67.7%, is what that figure has left there (66.6%). Ours with a query for each read has ${sumAt(each)} there.`,
      'Of the sum, less is dirty in ours. Our replicas learn from each answer of the tail what is committed, and are clean again before the ack has come, so a write leaves them dirty for a shorter time. With ever more writes the shares go where the paper’s are.',
      'Reads of the tail, a third of those asked, are clean however much is written. At the highest rates writes also take CPU time from reads.',
      ONE_QUESTION,
    ],
  })
}
