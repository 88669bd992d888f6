import type { Rng } from '../kernel/rng.ts'
import { FAULT_PERIOD_SHARE, type FaultGeneratorOptions, generateOldLeaderFault } from './generate-plan.ts'
import type { FaultKind } from './kinds.ts'
import type { Fault, FaultPlan, FaultTargetSelector, ScheduledFault, SimEnvironment } from './plan.ts'

/**
 * Draws an election storm: a run with only coordinators and their clients, and several faults per election.
 * Leaders then fail and return while their logs end in different uncommitted entries. Normal runs hardly test
 * this, because they have few elections.
 */
export function generateElectionStormPlan(rng: Rng, options: FaultGeneratorOptions): FaultPlan {
  const context: DrawContext = {
    rng: rng.fork('storm'),
    coordinators: options.coordinators,
    durationMs: options.durationMs,
  }
  const { seed, durationMs, clients } = options
  // The labels of the forks must not change: they decide which plan a seed produces.
  const faults = drawScriptedFaults(rng.fork('scenes'), options)
  // Scripted faults need quiet periods, so random faults are rare in a run that has them.
  faults.push(...drawRandomFaults(context, faults.length > 0 ? RARE_FAULT_GAP_MS : FREQUENT_FAULT_GAP_MS))
  faults.sort((a, b) => a.atMs - b.atMs)
  const environment = drawEnvironment(rng.fork('environment'))
  return { seed, durationMs, clients, kinds: STORM_FAULT_KINDS, storm: true, environment, actions: faults }
}

const RANDOM_FAULT_KINDS = [
  'crash',
  'partition',
  'one-way',
  'link-break',
  'slow-disk',
  'pause',
  'harsh-raft',
] as const
const STORM_FAULT_KINDS: readonly FaultKind[] = [...RANDOM_FAULT_KINDS, 'elections']

// Ranges from which a run draws its mean time between two random faults.
const RARE_FAULT_GAP_MS = [2_000, 20_000] as const
const FREQUENT_FAULT_GAP_MS = [60, 1_500] as const

interface DrawContext {
  readonly rng: Rng
  readonly coordinators: readonly string[]
  readonly durationMs: number
}

/** The time at which the first scripted fault begins. */
const SCRIPTED_START_MS = 500
/** Time between the starts of two scenarios. An `old-leader` fault is skipped while another one runs. */
const SCENARIO_GAP_MS = [500, 4_000] as const

/** Draws faults that provoke a known race: scenarios (in 3 of 5 runs), duplicated messages, or nothing. */
function drawScriptedFaults(rng: Rng, options: FaultGeneratorOptions): ScheduledFault[] {
  const type = rng.pick(['scenarios', 'scenarios', 'scenarios', 'duplicates', 'none'] as const)
  if (type === 'none') return []
  return type === 'scenarios' ? drawScenarios(rng, options.durationMs) : drawDuplicatedMessages(rng, options)
}

function drawScenarios(rng: Rng, durationMs: number): ScheduledFault[] {
  const faults: ScheduledFault[] = []
  for (
    let atMs = SCRIPTED_START_MS;
    atMs < durationMs * FAULT_PERIOD_SHARE;
    atMs += rng.scale(...SCENARIO_GAP_MS)
  )
    faults.push(...drawScenario(rng, Math.round(atMs)))
  return faults
}

function drawScenario(rng: Rng, atMs: number): ScheduledFault[] {
  if (rng.chance(0.7)) return [{ kind: 'elections', atMs, fault: generateOldLeaderFault(rng) }]
  // Pause the Raft leader, so that a new leader is elected and commits entries. When the old leader resumes,
  // its clients' requests reach it before it learns of the new leader (Raft §8).
  const target: FaultTargetSelector = { role: 'leader' }
  const pauseMs = rng.scale(400, 2_500)
  const shape = { type: 'alone', target, clientsToo: false } as const
  const forMs = pauseMs + rng.scale(200, 1_000)
  return [
    { kind: 'partition', atMs, fault: { type: 'partition', shape, forMs } },
    { kind: 'pause', atMs, fault: { type: 'pause', target, forMs: pauseMs } },
  ]
}

/**
 * Duplicates and delays most messages between coordinators, while clients reconnect from one coordinator to
 * the next. So a request that was forwarded to the leader may arrive again after its client has moved to
 * another connection.
 */
function drawDuplicatedMessages(
  rng: Rng,
  { coordinators, clients, durationMs }: FaultGeneratorOptions,
): ScheduledFault[] {
  const lateUs = rng.scale(200_000, 3_000_000)
  const model = { duplicate: 0.8, late: 0, lateUs, lose: 0 }
  const faults: ScheduledFault[] = [
    { kind: 'harsh-raft', atMs: SCRIPTED_START_MS, fault: { type: 'harsh-raft', model, forMs: durationMs } },
  ]
  const meanGapMs = rng.scale(50, 500)
  for (let atMs = 1_000; atMs < durationMs * FAULT_PERIOD_SHARE; atMs += 2 * meanGapMs * rng.fraction()) {
    const client: FaultTargetSelector = { role: 'client', index: rng.below(clients) }
    for (const name of coordinators) {
      const fault: Fault = { type: 'link-break', a: client, b: { role: 'process', name } }
      faults.push({ kind: 'link-break', atMs: Math.round(atMs), fault })
    }
  }
  return faults
}

function drawRandomFaults(context: DrawContext, gapRangeMs: readonly [number, number]): ScheduledFault[] {
  const { rng, durationMs } = context
  const meanGapMs = rng.scale(...gapRangeMs)
  const kinds = RANDOM_FAULT_KINDS.filter(() => rng.chance(0.6))
  const faults: ScheduledFault[] = []
  if (kinds.length === 0) return faults
  for (let atMs = 0; ;) {
    // Exponentially distributed gaps make the faults a Poisson process.
    atMs += -Math.log(1 - rng.fraction()) * meanGapMs
    if (atMs > durationMs * FAULT_PERIOD_SHARE) return faults
    const kind = rng.pick(kinds)
    faults.push({ kind, atMs: Math.round(atMs), fault: DRAW_FAULT_BY_KIND[kind](context) })
  }
}

/** Draws the coordinator that a fault hits. It is the Raft leader more than half of the time. */
function drawTargetCoordinator({ rng, coordinators }: DrawContext): FaultTargetSelector {
  return rng.chance(0.55) ? { role: 'leader' } : { role: 'process', name: rng.pick(coordinators) }
}

/** Draws the duration of a fault: from less than one election to a few elections. */
const drawDurationMs = ({ rng }: DrawContext) => rng.scale(20, 3_000)

const DRAW_FAULT_BY_KIND: {
  readonly [K in (typeof RANDOM_FAULT_KINDS)[number]]: (context: DrawContext) => Fault
} = {
  crash: (context) => ({
    type: 'crash',
    targets: [drawTargetCoordinator(context)],
    downMs: [context.rng.scale(2, 1_500)],
  }),
  partition: (context) => ({
    type: 'partition',
    shape: context.rng.chance(0.7)
      ? { type: 'alone', target: drawTargetCoordinator(context), clientsToo: false }
      : { type: 'halves', share: 0.5, order: context.rng.below(1_000_000) },
    forMs: drawDurationMs(context),
  }),
  'one-way': (context) => ({
    type: 'one-way',
    target: drawTargetCoordinator(context),
    mute: context.rng.pick(['out', 'in'] as const),
    share: context.rng.pick([0.5, 1]),
    forMs: drawDurationMs(context),
  }),
  'link-break': (context) => ({
    type: 'link-break',
    a: drawTargetCoordinator(context),
    b: drawTargetCoordinator(context),
  }),
  'slow-disk': (context) => ({
    type: 'slow-disk',
    target: drawTargetCoordinator(context),
    factor: context.rng.scale(5, 300),
    forMs: drawDurationMs(context),
  }),
  pause: (context) => ({
    type: 'pause',
    target: drawTargetCoordinator(context),
    forMs: context.rng.scale(20, 1_500),
  }),
  'harsh-raft': (context) => ({
    type: 'harsh-raft',
    model: {
      duplicate: context.rng.pick([0, 0.2]),
      late: context.rng.pick([0, 0.2]),
      lateUs: context.rng.scale(1_000, 2_000_000),
      lose: context.rng.pick([0, 0.1, 0.3]),
    },
    forMs: context.rng.scale(300, 8_000),
  }),
}

function drawEnvironment(rng: Rng): SimEnvironment {
  const latencyUs = rng.scale(500, 20_000)
  const fsyncUs = rng.scale(100, 3_000)
  return {
    latencyUs: [latencyUs, Math.round(latencyUs * (1 + 2 * rng.fraction()))],
    slowMessageShare: rng.pick([0, 0.02]),
    // A connection breaks only after a cut of at least 0.3 s. After a shorter cut, its messages arrive late.
    breakAfterUs: [300_000, rng.scale(400_000, 8_000_000)],
    fsyncUs: [fsyncUs, fsyncUs * 2],
    slowSyncShare: rng.pick([0, 0.02]),
    clockRates: {},
  }
}
