/**
 * Reproduces figures 5 and 6 of the Chain Replication paper. Objects are grouped into many volumes, and each
 * volume has its own chain. The chains are spread over many servers.
 */

import { asChainId, type ChainId, type ServerId } from '../../../protocol/ids.ts'
import type { Figure } from '../../results.ts'
import { closedMix, type Service } from '../clients.ts'
import { chainReplicationCosts as costs } from '../costs.ts'
import { type FigureOptions, line, type Points, points, rounded, simulated } from '../figure.ts'
import { Meter } from '../meter.ts'
import { PaperWorld } from '../paper-world.ts'
import { chainService } from './chain-service.ts'

const S = 1e6
const CLIENTS = 25
const REPLICAS = 3

interface Volumes {
  readonly world: PaperWorld
  readonly chains: readonly ChainId[]
  readonly service: Service
}

/** Forms chains of three random servers, each with one volume. Requests go to random volumes. */
function formVolumes(servers: number, count: number, clientTimeoutUs = 100_000): Volumes {
  const world = new PaperWorld({ seed: servers, costs, servers, tickUs: null, clientTimeoutUs })
  const rng = world.rng.fork('places')
  const chains = Array.from({ length: count }, (_, i) => asChainId(`v${i}`))
  for (const chain of chains) {
    const chosen = new Set<number>()
    while (chosen.size < Math.min(REPLICAS, servers)) chosen.add(rng.below(servers))
    world.manager.form(
      chain,
      [...chosen].flatMap((i) => world.servers[i] ?? []),
    )
  }
  world.scheduler.runFor(2 * S)
  return { world, chains, service: chainService(world, world.rng.fork('requests'), { chains }) }
}

function measureMix({ world, service }: Volumes, updateShare: number, seconds: number): number {
  const { scheduler, rng } = world
  const meter = Meter.measure(scheduler, { warmUpUs: S, measureUs: seconds * S }, (made) =>
    closedMix({ scheduler, rng: rng.fork(`mix ${updateShare}`) }, service, made, {
      clients: CLIENTS,
      updateShare,
    }),
  )
  world.scheduler.runFor(2 * S) // lets requests in flight finish before the next mix begins
  return meter.perSecond('request')
}

export function cr5(options: FigureOptions): Figure {
  const sizes = points(options, [3, 5, 10, 20, 40, 60, 80, 100, 120, 140])
  const shares = options.quick ? [0, 0.1, 1] : [0, 0.1, 0.25, 0.5, 1]
  const volumes = options.quick ? 500 : 5000
  const rows = sizes.map((servers) => {
    const formed = formVolumes(servers, volumes)
    return shares.map((share) => measureMix(formed, share, options.quick ? 3 : 7))
  })
  return simulated(['chain', 5], {
    id: 'cr-5',
    title: 'Many volumes, by number of servers',
    xLabel: 'servers',
    yLabel: 'requests/s for each client',
    conditions: `${volumes} volumes, ${REPLICAS} replicas each at random servers, ${CLIENTS} clients without a rest that choose volumes at random; ${costs.described}`,
    series: shares.map((share, column) => ({
      name: `${100 * share}% updates`,
      ours: line(sizes, (_, row) => rounded((rows[row]?.[column] ?? 0) / CLIENTS, 2)),
    })),
    remarks: [
      'We have no numbers of the paper’s figure. With more servers than clients keep busy, each client is limited by the latency of its own requests, and the lines are flat.',
    ],
  })
}

const FAILS_S = 30
const DETECTED_S = 40
const END_S = 152
const SERVERS = 24
/** The repair of the chains starts late, so that the figure shows a period in which they lack a replica. */
const REPAIR_S = 80
/** Time to copy one volume to another server. Each server receives one at a time. */
const COPY_S = 1

const volumeCount = (options: FigureOptions) => (options.quick ? 480 : 4800)

/**
 * Fails a server. The manager removes it from all its chains. Each of these chains gets a replacement server,
 * which first copies the chain's data (its volume).
 */
function failServer({ world, chains }: Volumes, victim: ServerId, zeroUs: number): void {
  const { scheduler, manager } = world
  scheduler.at(zeroUs + FAILS_S * S, () => world.kill(victim))
  scheduler.at(zeroUs + DETECTED_S * S, () => {
    const rng = world.rng.fork('new places')
    const freeUs = new Map<ServerId, number>()
    for (const chain of chains) {
      const members = manager.configs.get(chain)?.members ?? []
      if (!members.some(({ server }) => server === victim)) continue
      manager.evict(chain, victim)
      const others = world.servers.filter(
        ({ id, process }) => process.alive && !members.some(({ server }) => server === id),
      )
      const { id } = rng.pick(others)
      const doneUs = (freeUs.get(id) ?? zeroUs + REPAIR_S * S) + COPY_S * S
      freeUs.set(id, doneUs)
      scheduler.at(doneUs, () => manager.join(chain, id))
    }
  })
}

const STEP_S = 4

function throughFailure(
  options: FigureOptions,
  load: { readonly clients: number; readonly updateShare: number },
): Points {
  const volumes = formVolumes(SERVERS, volumeCount(options), END_S * S)
  const { scheduler, rng, servers } = volumes.world
  const [victim] = servers
  if (victim === undefined) throw new RangeError('there are no servers')
  const meter = Meter.measure(scheduler, { measureUs: END_S * S, pieceUs: STEP_S * S }, (made) => {
    failServer(volumes, victim.id, scheduler.nowUs)
    closedMix({ scheduler, rng: rng.fork('mix') }, volumes.service, made, load)
  })
  return meter.timeline('request').map((count, i) => [(i + 1) * STEP_S, rounded(count / STEP_S, 1)])
}

const meanBetween = (seen: Points, from: number, to: number) => {
  const inside = seen.filter(([x]) => x > from && x <= to).map(([, y]) => y)
  return inside.reduce((sum, y) => sum + y, 0) / Math.max(1, inside.length)
}

/** Compares the mean rate before the failure with the rates afterwards. */
function changes(seen: Points): { readonly short: string; readonly repaired: string } {
  const before = meanBetween(seen, STEP_S, FAILS_S)
  const change = (now: number) => `${now >= before ? '+' : ''}${rounded(100 * (now / before - 1), 1)}%`
  return {
    short: change(meanBetween(seen, DETECTED_S + STEP_S, REPAIR_S)),
    repaired: change(meanBetween(seen, END_S - 20, END_S)),
  }
}

/**
 * The number of clients in a light load. It is lower than the number of servers, so that requests rarely
 * queue behind each other.
 */
const FEW = 5

function cr6Of(options: FigureOptions, name: 'queries' | 'updates', why: string): Figure {
  const updateShare = name === 'queries' ? 0 : 1
  const counts = options.quick ? [FEW] : name === 'queries' ? [CLIENTS] : [CLIENTS, FEW]
  const lines = counts.map((clients) => throughFailure(options, { clients, updateShare }))
  const gains = lines.map((seen, i) => {
    const { short, repaired } = changes(seen)
    return `${counts[i]} clients: ${short} until the repair, ${repaired} after it`
  })
  return simulated(['chain', 6], {
    id: `cr-6-${name}`,
    title: `A server fails: ${name}`,
    xLabel: 's',
    yLabel: `${name}/s`,
    conditions: `${SERVERS} servers, ${volumeCount(options)} volumes of ${REPLICAS} replicas, clients that do nothing but ${name}; one server dies at ${FAILS_S} s and is noticed at ${DETECTED_S} s; from ${REPAIR_S} s on the others copy what it held, ${COPY_S} s for each volume, each server one at a time; ${costs.described}`,
    series: lines.map((ours, i) => ({
      name: `${name}, ${counts[i]} clients`,
      ours,
      ...(i === 0 ? { paper: [[36, 0]] } : {}),
    })),
    remarks: [
      'The paper’s point is its statement of about 10 s without throughput: a client that meets the dead server waits until it is noticed, and soon all clients have.',
      `Against before, ${gains.join('; ')}. ${why}`,
      'The paper’s volumes take hours to copy; ours are small, so that the repair fits into the drawing.',
    ],
  })
}

const cr6Queries = (options: FigureOptions): Figure =>
  cr6Of(options, 'queries', 'Queries go to tails only, which are spread over one server less.')

export const cr6Updates = (options: FigureOptions): Figure =>
  cr6Of(
    options,
    'updates',
    'The paper sees updates rise while chains are short. One update in eight then has one replica less to pass, but all share 23 servers instead of 24: where requests hardly meet, the first wins; where they queue, the two cancel each other.',
  )

export const cr6 = (options: FigureOptions): readonly Figure[] => [cr6Queries(options), cr6Updates(options)]
