/**
 * Reproduces figure 7 of the Chain Replication paper: the time until some volume (a group of objects on one
 * chain) has no replica left. It compares several ways to place and recover replicas. No protocol runs here.
 * Servers fail at random and come back empty, and their volumes are then copied again.
 */

import { Rng } from '../../../sim/kernel/rng.ts'
import type { Figure } from '../../results.ts'
import { type FigureOptions, type Points, points, rounded, simulated } from '../figure.ts'

const PLACEMENTS = ['ring', 'random, sequential', 'random, parallel'] as const
export type Placement = (typeof PLACEMENTS)[number]

const VOLUMES = 5000
/** Mean hours until a server fails. */
const MTBF_HOURS = 24
/** Hours to copy one volume over one server's network: 0.5 GB at 100 Mbit/s. */
const COPY_HOURS = 0.5e9 / 12.5e6 / 3600

interface PlacementOptions {
  readonly placement: Placement
  readonly servers: number
  readonly replicas: number
  readonly seed: number
  /** The simulation stops after this many failures of servers, or this many lost volumes. */
  readonly failuresMax: number
  readonly lossesMax: number
}

/**
 * Returns the mean number of hours between two losses of data. Data is lost when a volume (a group of
 * objects) has no replica left. Returns null if the simulation saw too few losses.
 */
export function hoursToUnavailable(options: PlacementOptions): number | null {
  const rng = new Rng(options.seed)
  const { servers, replicas } = options
  const homes = placeVolumes(options, rng.fork('places'))
  const hosted: number[][] = Array.from({ length: servers }, () => [])
  homes.forEach((list, volume) => {
    for (const server of list) hosted[server]?.push(volume)
  })
  /** For each replica of each volume, the time at which its recovery is complete. */
  const wholeAt = Array.from({ length: VOLUMES }, () => new Float64Array(replicas))
  let hours = 0
  let losses = 0
  let failures = 0
  while (failures < options.failuresMax && losses < options.lossesMax) {
    hours += (-Math.log(1 - rng.fraction()) * MTBF_HOURS) / servers
    failures++
    const server = rng.below(servers)
    const lost = hosted[server] ?? []
    const delays = recoveryHours(options, lost.length)
    let lostVolume = false
    lost.forEach((volume, i) => {
      const times = wholeAt[volume]
      if (times === undefined) return
      const slot = homes[volume]?.indexOf(server) ?? 0
      times[slot] = hours + delays(i)
      if (times.every((at) => at > hours)) {
        lostVolume = true
        times.fill(0) // assume a restore from elsewhere, so that this loss counts only once
      }
    })
    if (lostVolume) losses++
  }
  return losses < 3 ? null : hours / losses
}

/**
 * Hours to copy the volumes of a failed server.
 * - With `ring`, a volume is stored on consecutive servers, so a few neighbours copy all volumes, one at a
 *   time.
 * - With random placement and sequential copies, all servers send volumes, but one server receives them all.
 * - With parallel copies, every server receives some.
 */
function recoveryHours(
  { placement, servers, replicas }: PlacementOptions,
  count: number,
): (i: number) => number {
  const lanes =
    placement === 'random, parallel'
      ? servers - 1
      : placement === 'ring'
        ? Math.min(replicas, servers - 1)
        : 1
  return (i) => (Math.floor(i / lanes) + 1) * COPY_HOURS * (count > 0 ? 1 : 0)
}

function placeVolumes(
  { placement, servers, replicas }: PlacementOptions,
  rng: Rng,
): readonly (readonly number[])[] {
  return Array.from({ length: VOLUMES }, () => {
    const first = rng.below(servers)
    if (placement === 'ring') return Array.from({ length: replicas }, (_, i) => (first + i) % servers)
    const chosen = new Set([first])
    while (chosen.size < replicas) chosen.add(rng.below(servers))
    return [...chosen]
  })
}

export function cr7(options: FigureOptions): readonly Figure[] {
  const sizes = points(options, [5, 10, 20, 30, 40, 60, 80, 100])
  const [failuresMax, lossesMax] = options.quick ? [2000, 50] : [15_000, 300]
  return [2, 3].map((replicas) =>
    simulated(['chain', 7], {
      id: `cr-7-t${replicas}`,
      title: `Mean time until a volume is unavailable, ${replicas} replicas`,
      xLabel: 'servers',
      yLabel: 'days',
      conditions: `${VOLUMES} volumes; a server fails every ${MTBF_HOURS} hours on average and returns empty; ${rounded(COPY_HOURS * 3600)} s to copy a volume over one network card (0.5 GB at 100 Mbit/s); no protocol, only placement and failures`,
      series: PLACEMENTS.map((placement) => ({
        name: placement,
        ours: sizes.flatMap((servers): Points => {
          const hours = hoursToUnavailable({
            placement,
            servers,
            replicas,
            seed: 7,
            failuresMax,
            lossesMax,
          })
          return hours === null ? [] : [[servers, Number((hours / 24).toPrecision(3))]]
        }),
      })),
      remarks: [
        'We have no numbers of the paper’s figure, only what it shows: with enough servers, random placement with parallel recovery beats the ring. So it does here, and sooner with more replicas.',
        'On a ring few sets of servers share a volume, so few coincidences are fatal; at random, nearly every set does. But in parallel each server has only a handful of volumes to copy, and the time in which a second failure hurts shrinks with the square of the number of servers.',
        'Points are missing where fewer than three volumes were lost in the simulated time.',
      ],
    }),
  )
}
