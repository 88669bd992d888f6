/**
 * Chain Replication's figure 4: one chain, compared with a primary and its backups, and with reads at any
 * replica.
 */

import type { Figure } from '../../results.ts'
import { CHAIN, closedMix } from '../clients.ts'
import { chainReplicationCosts as costs } from '../costs.ts'
import { type FigureOptions, line, type Points, points, rounded, simulated } from '../figure.ts'
import { Meter } from '../meter.ts'
import { PaperWorld } from '../paper-world.ts'
import { chainService } from './chain-service.ts'
import { PrimaryBackup } from './primary-backup.ts'

const CLIENTS = 25
const WARM_UP_US = 5e6
const KINDS = ['chain', 'chain, weak reads', 'primary/backup', 'primary/backup, weak reads'] as const
type Kind = (typeof KINDS)[number]

/** Creates a service with one chain that is ready for requests. */
function chain(replicas: number, isWeak: boolean) {
  const world = new PaperWorld({ seed: replicas, costs, servers: replicas, tickUs: 1e6 })
  world.manager.form(CHAIN, world.servers)
  world.scheduler.runFor(1e6)
  const service = chainService(world, world.rng.fork('targets'), { chains: [CHAIN], isWeak })
  return { world, service }
}

function primaryBackup(replicas: number, isWeak: boolean) {
  const service = new PrimaryBackup({ seed: replicas, costs, replicas, isWeak })
  return { world: service, service }
}

/** @returns requests per second. */
export function throughputOf(
  kind: Kind,
  options: { readonly replicas: number; readonly updateShare: number; readonly seconds: number },
): number {
  const { replicas, updateShare, seconds } = options
  const make = kind.startsWith('chain') ? chain : primaryBackup
  const { world, service } = make(replicas, kind.endsWith('weak reads'))
  const span = { warmUpUs: WARM_UP_US, measureUs: seconds * 1e6 }
  const clients = { scheduler: world.scheduler, rng: world.rng.fork('mix') }
  return Meter.measure(world.scheduler, span, (meter) =>
    closedMix(clients, service, meter, { clients: CLIENTS, updateShare }),
  ).perSecond('request')
}

/** Makes one figure for each number of replicas, as the paper does. */
export function cr4(options: FigureOptions): readonly Figure[] {
  const percents = points(options, [0, 5, 10, 15, 20, 25, 30, 40, 50])
  return [2, 3, 10].map((replicas): Figure => {
    const seconds = options.quick ? 20 : 60
    const series = KINDS.map((kind) => ({
      name: kind,
      ours: line(percents, (percent) =>
        rounded(throughputOf(kind, { replicas, updateShare: percent / 100, seconds }), 1),
      ),
    }))
    return simulated(['chain', 4], {
      id: `cr-4-t${replicas}`,
      title: `One chain of ${replicas}, by share of updates`,
      xLabel: '% updates',
      yLabel: 'requests/s',
      conditions: `${CLIENTS} clients without a rest; ${costs.described}`,
      series,
      remarks: [
        crossing(percents, series[0]?.ours ?? [], series[1]?.ours ?? []),
        'The paper says: chain replication is at least as fast as primary/backup at every mix, and reading from any replica, weakly, loses above 15% updates. Its drawing has no numbers that we could set beside ours.',
        'That weak reads can lose at all rests on the head’s updates costing more than the storing of their results elsewhere: queries then take from the head what it needs for updates. Were both 50 ms, weak reads would never lose, so we assume 20 ms for the other replicas.',
        'The chain’s replicas are our own; primary/backup is a model of a few lines with the same prices. Our head answers an update after the acks have come back, the paper’s tail answers it itself: a millisecond for each replica.',
      ],
    })
  })
}

function crossing(percents: readonly number[], strong: Points, weak: Points): string {
  const at = percents.find((_, i) => (weak[i]?.[1] ?? 0) < (strong[i]?.[1] ?? 0))
  return at === undefined
    ? 'Here weak reads never lose in what is drawn.'
    : `Here weak reads of the chain have lost at ${at}% updates.`
}
