/**
 * Plans the faults from a seed. The same seed gives the same plan, but not the same run, because the machine
 * is real.
 */
import type { Rng } from '../../sim/kernel/rng.ts'
import {
  haltsWholeCluster,
  type PartitionDirection,
  type PlannedFault,
  type TortureFaultKind,
  type TortureFaultTarget,
  type UnreachableGroup,
} from './faults.ts'

interface ScheduleOptions {
  readonly rng: Rng
  readonly durationMs: number
  readonly faults: readonly TortureFaultKind[]
  readonly servers: number
  readonly coordinators: number
  readonly chains: number
  readonly sessionTimeoutMs: number
}

/** Time before the first fault, so that the cluster already holds data that a bug could lose. */
const CALM_MS = 1500
/** Probability that a fault begins while the previous fault is still active. */
const OVERLAP = 0.35

/** Plans faults in order of time. Every kind occurs once before any occurs twice. */
export function planFaults(options: ScheduleOptions): PlannedFault[] {
  const { rng, durationMs, faults } = options
  const plan: PlannedFault[] = []
  let deck: TortureFaultKind[] = []
  for (let atMs = CALM_MS; faults.length > 0; ) {
    if (deck.length === 0) deck = shuffled(faults, rng)
    const kind = deck.pop() ?? 'kill'
    const fault = draw(kind, atMs, options)
    if (atMs + fault.lastsMs > durationMs) break
    plan.push(fault)
    const overlaps = !haltsWholeCluster(fault) && rng.chance(OVERLAP)
    const restMs = haltsWholeCluster(fault) ? rng.between(2000, 6000) : rng.between(500, 4000)
    atMs += overlaps ? Math.round(fault.lastsMs * rng.fraction()) : fault.lastsMs + restMs
  }
  return plan
}

function shuffled<T>(items: readonly T[], rng: Rng): T[] {
  const rest = [...items]
  return items.map(() => rest.splice(rng.below(rest.length), 1)[0] as T)
}

function draw(kind: TortureFaultKind, atMs: number, options: ScheduleOptions): PlannedFault {
  const { rng, sessionTimeoutMs } = options
  const short = rng.chance(0.4)
  const lastsMs = short
    ? rng.between(sessionTimeoutMs / 20, sessionTimeoutMs * 0.8)
    : rng.between(sessionTimeoutMs * 1.2, sessionTimeoutMs * 3)
  const many = kind === 'power-cut' ? 0.6 : kind === 'kill' || kind === 'pause' ? 0.2 : 0
  const target = ORDERS[kind]?.(options) ?? (rng.chance(many) ? drawMany(rng) : drawOne(options))
  const cut = kind === 'partition' ? { side: drawSide(rng, target), way: drawWay(rng) } : null
  return { kind, atMs, lastsMs: Math.round(lastsMs), target, cut }
}

const drawMany = (rng: Rng): TortureFaultTarget =>
  rng.pick<TortureFaultTarget>([
    { type: 'all-servers' },
    { type: 'all-coordinators' },
    { type: 'everything' },
  ])

/**
 * Functions that draw the target of a fault, for the faults that are operator commands, such as changing the
 * number of chains.
 */
const ORDERS: Partial<Record<TortureFaultKind, (options: ScheduleOptions) => TortureFaultTarget>> = {
  scale: ({ rng, servers }) => ({ type: 'chains', replicas: rng.between(1, servers) }),
  chains: ({ rng, chains }) => ({ type: 'cluster', chains: 1 + rng.below(chains + 2) }),
  move: () => ({ type: 'slots' }),
  rebalance: () => ({ type: 'members' }),
  'kill-manager': () => ({ type: 'manager' }),
}

/**
 * Draws one target. It usually draws a role, such as head or tail, because the protocol's rules depend on
 * roles.
 */
function drawOne({ rng, servers, coordinators, chains }: ScheduleOptions): TortureFaultTarget {
  const fraction = rng.fraction()
  if (fraction < 0.55)
    return {
      type: 'member',
      chain: rng.below(chains),
      position: rng.pick(['head', 'middle', 'tail'] as const),
    }
  if (fraction < 0.75) return { type: 'server', index: rng.below(servers) }
  if (fraction < 0.9) return { type: 'leader' }
  return { type: 'coordinator', index: rng.below(coordinators) }
}

function drawSide(rng: Rng, target: TortureFaultTarget): UnreachableGroup {
  const isServer = target.type === 'member' || target.type === 'server'
  return isServer
    ? rng.pick<UnreachableGroup>(['peers', 'coordinators', 'clients', 'processes', 'processes', 'everyone'])
    : rng.pick<UnreachableGroup>(['peers', 'peers', 'servers', 'processes'])
}

const drawWay = (rng: Rng): PartitionDirection => rng.pick<PartitionDirection>(['both', 'both', 'in', 'out'])
