/** CRAQ's figure 13: a chain across two sites, with readers at the site that does not have the tail. */

import { servingMembers, tailOf } from '../../../protocol/chain-config.ts'
import type { Figure } from '../../results.ts'
import { CHAIN, closedReads, openWrites, type Readers } from '../clients.ts'
import { type FigureOptions, line, points, rounded, simulated } from '../figure.ts'
import { Meter } from '../meter.ts'
import { PaperWorld } from '../paper-world.ts'

/** Round-trip time between the sites. */
const BETWEEN_MS = 80
const READERS = 10
/** The tail is alone at the far site. */
const FAR = 'n3'

function measure(
  { costs, quick }: FigureOptions,
  readers: Readers,
  load: { readonly count: number; readonly writesPerSecond: number },
): Meter {
  const world = new PaperWorld({ seed: 1, costs, servers: 3 })
  const times = (BETWEEN_MS * 1000) / 2 / costs.latencyUs
  for (const near of world.processes.keys()) {
    world.network.slow(near, FAR, times)
    world.network.slow(FAR, near, times)
  }
  world.manager.form(CHAIN, world.servers)
  world.scheduler.runFor(1e6)
  const rng = world.rng.fork('near readers')
  return Meter.measure(world.scheduler, { warmUpUs: 1e6, measureUs: (quick ? 4 : 15) * 1e6 }, (meter) => {
    closedReads(world, meter, {
      readers,
      outstanding: load.count,
      thinkUs: 10_000,
      pick: (config) =>
        readers === 'tail'
          ? (tailOf(config)?.server ?? null)
          : rng.pick(servingMembers(config).slice(0, 2)).server,
    })
    openWrites(world, meter, { perSecond: load.writesPerSecond, bytes: 500, even: true })
  })
}

const CONDITIONS = `three replicas, the tail in another site, ${BETWEEN_MS} ms there and back; 500 bytes; ${READERS} readers at the head’s site that rest about 10 ms between reads and ask its two replicas (CRAQ) or the tail (chain); writes evenly spaced`

export function craq13(options: FigureOptions): readonly Figure[] {
  const rates = points(options, [0, 2.5, 5, 7.5, 10, 12.5, 15, 20, 25])
  const run = (readers: Readers, count: number) =>
    rates.map((writesPerSecond) => measure(options, readers, { count, writesPerSecond }))
  const [craq, alone, chain] = [run('any', READERS), run('any', 1), run('tail', READERS)]
  const latency = (meters: readonly Meter[]) =>
    line(rates, (_, i) => rounded(meters[i]?.meanMs('read') ?? 0, 2))
  const local = line(rates, (_, i) => {
    const [clean, all] = ['clean', 'read'].map((kind) => craq[i]?.count(kind) ?? 0)
    return rounded((100 * (clean ?? 0)) / Math.max(1, all ?? 0), 1)
  })
  const common = { xLabel: 'writes/s', conditions: `${CONDITIONS}; ${options.costs.described}` }
  return [
    simulated(['craq', 13], {
      ...common,
      id: 'craq-13',
      title: 'Two sites: latency of reads far from the tail',
      yLabel: 'ms, mean',
      series: [
        { name: 'CRAQ', ours: latency(craq) },
        { name: 'CRAQ, one reader alone', ours: latency(alone), paper: [[0, 0]] },
        { name: 'chain', ours: latency(chain) },
      ],
      remarks: [
        'The paper says that chain replication’s latency is constant and that CRAQ’s local reads take about nothing on an idle chain; other numbers of it we do not have.',
        'Even if all reads are dirty, ours take no more than a round trip. A read is answered as soon as acks have committed the version that it met, and that write began before the read.',
      ],
    }),
    simulated(['craq', 13], {
      ...common,
      id: 'craq-13-local',
      title: 'Two sites: reads that never leave the site',
      yLabel: '% of the reads',
      series: [
        { name: 'CRAQ', ours: local, paper: [[15, 0]] },
        { name: 'chain', ours: line(rates, () => 0) },
      ],
      remarks: [
        `A write keeps the near replicas dirty for the ${BETWEEN_MS} ms that it takes to the tail and back, so from 12.5 evenly spaced writes a second on there is no clean moment; the paper sees the same from about 15.`,
      ],
    }),
  ]
}
