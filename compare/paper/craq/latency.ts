/** CRAQ's figure 9: the latency of reads and writes on an idle chain and on a busy one. */
import type { Figure } from '../../results.ts'
import { closedReads, openWrites } from '../clients.ts'
import { pace } from '../costs.ts'
import { type FigureOptions, line, rounded, simulated } from '../figure.ts'
import { Meter } from '../meter.ts'
import { formedChain, READS_PER_REPLICA } from './chain-load.ts'

const QUANTILES = [50, 95, 99]

interface Case {
  readonly kind: 'clean' | 'dirty' | 'write'
  readonly length: number
  readonly isBusy: boolean
  readonly writesPerSecond: number
}

/**
 * The simulated cases, each with the CRAQ paper's numbers. The write rate is low: it suffices to measure
 * write latency or to make reads dirty, but does not load the chain.
 */
const CASES: readonly (readonly [Case, paper: readonly number[]])[] = [
  [{ kind: 'clean', length: 3, isBusy: false, writesPerSecond: 0 }, [0.49, 0.74, 0.74]],
  [{ kind: 'dirty', length: 3, isBusy: false, writesPerSecond: 100 }, [0.98, 0.99, 0.99]],
  [{ kind: 'write', length: 3, isBusy: false, writesPerSecond: 20 }, [2.05, 2.29, 2.43]],
  [{ kind: 'write', length: 6, isBusy: false, writesPerSecond: 20 }, [4.51, 4.93, 5.01]],
  [{ kind: 'clean', length: 3, isBusy: true, writesPerSecond: 0 }, [1.49, 2.74, 3.24]],
  [{ kind: 'dirty', length: 3, isBusy: true, writesPerSecond: 100 }, [2.98, 5.48, 6.23]],
  [{ kind: 'write', length: 3, isBusy: true, writesPerSecond: 100 }, [5.75, 7.26, 7.88]],
  [{ kind: 'write', length: 6, isBusy: true, writesPerSecond: 100 }, [20.65, 21.66, 22.09]],
]

const nameOf = ({ kind, length, isBusy }: Case) =>
  `${kind === 'write' ? `write, ${length} replicas` : `${kind} read`}, ${isBusy ? 'heavy load' : 'no load'}`

export function craq9(options: FigureOptions): Figure {
  return simulated(['craq', 9], {
    id: 'craq-9',
    title: 'Latency of clean reads, dirty reads and writes',
    xLabel: 'percentile',
    yLabel: 'ms',
    conditions: `500 bytes; no load: one read or write at a time; heavy load: ${READS_PER_REPLICA} reads on the way for each replica; 20 to 100 writes/s where there must be some; ${options.costs.described}`,
    series: CASES.map(([measured, paper]) => ({
      name: nameOf(measured),
      ours: latencies(options, measured),
      paper: line(QUANTILES, (_, i) => paper[i] ?? 0),
    })),
    remarks: [
      'A dirty read is a clean one and a query to the tail, so it takes twice as long on an idle chain; on a busy one the query also waits in the queues of two servers, and in ours for the query before it.',
      'The paper’s idle latencies come in steps of 0.245 ms, as of a system that polls; ours have no steps.',
      'Writes pass every replica down and up. Under heavy load the paper’s grow from 5.75 to 20.65 ms between three and six replicas; ours grow with the number of queues only.',
    ],
  })
}

function latencies({ costs, quick }: FigureOptions, { kind, length, isBusy, writesPerSecond }: Case) {
  const world = formedChain({ costs, length, bytes: 500 })
  const seconds = isBusy ? (quick ? 0.3 : 1) / Math.sqrt(pace(costs)) : quick ? 3 : 10
  const span = { warmUpUs: 50_000, measureUs: seconds * 1e6 - 50_000 }
  const meter = Meter.measure(world.scheduler, span, (made) => {
    const outstanding = isBusy ? READS_PER_REPLICA * length : 1
    closedReads(world, made, { readers: 'any', outstanding })
    openWrites(world, made, { perSecond: writesPerSecond, bytes: 500 })
  })
  return line(QUANTILES, (percent) => rounded(meter.quantileMs(kind, percent / 100), 2))
}
