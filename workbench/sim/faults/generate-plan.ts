import { CLOCK_DRIFT_FRACTION_MAX } from '../../../protocol/timers.ts'
import type { Rng } from '../kernel/rng.ts'
import type { MessageFaultRates } from '../kernel/transport.ts'
import { ROW_DAMAGE_KINDS } from '../server/damageable-store.ts'
import {
  CLIENT_CACHE_FAULT_KINDS,
  COORDINATOR_DATA_LOSS_FAULT_KINDS,
  DEFAULT_FAULT_KINDS,
  FAULTS_OFF_WITH_RESETS,
  type FaultKind,
  POSSIBLY_PERMANENT_FAULT_KINDS,
} from './kinds.ts'
import { FILE_LOSSES } from './lost-files.ts'
import type {
  Fault,
  FaultPlan,
  FaultTargetSelector,
  NetworkPartitionShape,
  ScheduledFault,
  SimEnvironment,
} from './plan.ts'

export interface FaultGeneratorOptions {
  /** Seed of the plan. The run's other random number generators are derived from it. */
  readonly seed: number
  readonly durationMs: number
  readonly coordinators: readonly string[]
  readonly servers: readonly string[]
  readonly clients: number
  readonly chains: readonly string[]
  /** Session timeout of the data servers. A fault of the kind `long-pause` lasts longer than this. */
  readonly sessionTimeoutMs: number
  /**
   * Kinds of faults that may be drawn; all others are off in every run. Default: all that the store promises
   * to survive.
   */
  readonly kinds?: readonly FaultKind[]
  /**
   * If true, every allowed kind of fault is enabled, for runs that test one kind. Default: false, which
   * disables about half of the kinds in each run.
   */
  readonly everyKind?: boolean
  /** The mean rate of faults, shared evenly by the enabled kinds. Default: each kind draws its own rate. */
  readonly faultsPerSecond?: number | undefined
  /**
   * True if clients serve reads from their caches, so that their pauses and clocks matter too. Default:
   * false.
   */
  readonly clientsCache?: boolean
}

/** The inputs for drawing a fault. */
interface DrawContext extends FaultGeneratorOptions {
  readonly rng: Rng
}

/** Faults begin only in this first share of a run. The rest is left for recovery. */
export const FAULT_PERIOD_SHARE = 0.95
/** Share of the runs that have no faults. */
const FAULT_FREE_SHARE = 0.04
/** Time until a slot move is cancelled, if it is meant to complete. It is far longer than a move needs. */
const LATE_CANCEL_MS = 120_000
/**
 * If a fault that destroys the coordinators' data is drawn for a run, it is kept only with this probability.
 * The reason: such a run cannot check the coordinators' own guarantees. The probability does not apply if the
 * caller has named the kinds of faults.
 */
const DATA_LOSS_SHARE = 1 / 6

/**
 * Draws the faults of a run by swarm testing (Groce et al., 2012). A run with all kinds of faults at once
 * hides bugs that a single kind would expose. So each seed disables about half of the kinds, and draws its
 * own rates for the others. The environment (latencies, disks, clocks) is drawn too.
 *
 * @example
 * const plan = generateFaultPlan(new Rng(7).fork('faults'), { seed: 7, durationMs: 60_000, ...names })
 */
export function generateFaultPlan(rng: Rng, options: FaultGeneratorOptions): FaultPlan {
  const context: DrawContext = { ...options, rng }
  const allowed = (options.kinds ?? DEFAULT_FAULT_KINDS).filter(
    (kind) => options.clientsCache === true || !CLIENT_CACHE_FAULT_KINDS.includes(kind),
  )
  const isFaultFree = rng.chance(FAULT_FREE_SHARE) && options.everyKind !== true
  // Each kind has its own rng, so excluding one kind does not change which other kinds are enabled. The
  // labels of all forks must not change: they decide which plan a seed produces.
  const drawn = allowed.filter((kind) => !isFaultFree && rng.fork(`on ${kind}`).chance(0.5))
  const lossShare = options.kinds === undefined ? DATA_LOSS_SHARE : 1
  const enabled =
    options.everyKind === true ? allowed : withAtMostOneDataLoss(drawn, rng.fork('losses'), lossShare)
  const kinds = enabled.filter(
    (kind) => !(enabled.includes('override') && FAULTS_OFF_WITH_RESETS.includes(kind)),
  )
  const environment = drawEnvironment({ ...context, rng: rng.fork('environment') }, kinds)
  const faults: ScheduledFault[] = []
  for (const kind of kinds)
    faults.push(...drawFaultsOfKind({ ...context, rng: rng.fork(kind) }, kind, kinds.length))
  if (kinds.includes('crash') || kinds.includes('pause'))
    faults.push(...drawFollowUpFaults({ ...context, rng: rng.fork('aftershocks') }, kinds, faults))
  if (kinds.includes('full-disk'))
    faults.push(...drawFullDisksAtReturns({ ...context, rng: rng.fork('returns') }, faults))
  faults.push(...drawLastingFaults({ ...context, rng: rng.fork('lasting') }, kinds))
  faults.sort((a, b) => a.atMs - b.atMs)
  const { seed, durationMs, clients } = options
  return { seed, durationMs, clients, kinds, environment, actions: faults }
}

/**
 * Removes the kinds that destroy the coordinators' data. With the probability `lossShare`, it keeps one of
 * them. Two such kinds must not occur in the same run.
 */
function withAtMostOneDataLoss(
  drawn: readonly FaultKind[],
  rng: Rng,
  lossShare: number,
): readonly FaultKind[] {
  const losses = drawn.filter((kind) => COORDINATOR_DATA_LOSS_FAULT_KINDS.includes(kind))
  const loss = losses.length > 0 && rng.chance(lossShare) ? rng.pick(losses) : null
  return drawn.filter((kind) => kind === loss || !losses.includes(kind))
}

/** Range of the mean time between two faults of a kind, in milliseconds. */
const MEAN_GAP_RANGES_MS: { readonly [K in FaultKind]: readonly [number, number] } = {
  crash: [3_000, 40_000],
  'crash-pair': [8_000, 60_000],
  'crash-with-leader': [10_000, 90_000],
  vanish: [8_000, 60_000],
  'power-cut': [20_000, 120_000],
  pause: [1_000, 20_000],
  'long-pause': [6_000, 60_000],
  stalls: [15_000, 90_000],
  suspend: [2_000, 40_000],
  partition: [5_000, 40_000],
  'one-way': [5_000, 40_000],
  'server-cut': [5_000, 40_000],
  distance: [8_000, 60_000],
  'held-acks': [2_000, 20_000],
  'cut-off': [15_000, 90_000],
  'forgotten-connections': [10_000, 90_000],
  'dead-name': [10_000, 90_000],
  'link-break': [1_000, 20_000],
  'slow-link': [3_000, 30_000],
  'narrow-link': [4_000, 40_000],
  'slow-process': [5_000, 40_000],
  'slow-disk': [4_000, 40_000],
  throttle: [8_000, 60_000],
  'slow-sync': [8_000, 60_000],
  'slow-pair': [15_000, 90_000],
  'hung-disk': [8_000, 60_000],
  'filling-disk': [8_000, 60_000],
  'full-disk': [15_000, 90_000],
  'bit-rot': [20_000, 120_000],
  'lost-files': [4_000, 40_000],
  'lone-disk': [15_000, 90_000],
  'damaged-row': [1_500, 20_000],
  'clock-rate': [5_000, 60_000],
  'wall-jump': [5_000, 60_000],
  'coordinator-outage': [20_000, 120_000],
  'other-coordinators': [10_000, 90_000],
  'coordinators-emptied': [2_000, 15_000],
  'coordinators-restored': [2_000, 15_000],
  'node-set-back': [2_000, 8_000],
  'harsh-raft': [5_000, 30_000],
  elections: [8_000, 60_000],
  operator: [2_000, 20_000],
  reshape: [1_000, 10_000],
  'slot-moves': [1_000, 12_000],
  'scale-chains': [3_000, 20_000],
  'crash-in-move': [1_500, 10_000],
  'crash-in-snapshot': [1_500, 10_000],
  'outage-in-move': [4_000, 20_000],
  'cut-in-move': [1_500, 10_000],
  'client-crash': [4_000, 40_000],
  'client-burst': [3_000, 30_000],
  'client-pause': [500, 10_000],
  'client-suspend': [500, 10_000],
  'client-clock': [2_000, 20_000],
  'drift-beyond': [4_000, 40_000],
  override: [2_000, 10_000],
  'lossy-power-cut': [4_000, 20_000],
}

function drawFaultsOfKind(context: DrawContext, kind: FaultKind, kindCount: number): ScheduledFault[] {
  const { rng, durationMs, faultsPerSecond } = context
  const meanGapMs =
    faultsPerSecond === undefined
      ? rng.scale(...MEAN_GAP_RANGES_MS[kind])
      : (1000 * kindCount) / faultsPerSecond
  const faults: ScheduledFault[] = []
  // In half of the runs, faults begin only after the cluster has had time to start. No faults are scheduled
  // near the end of a run, which leaves time for recovery.
  let atMs = rng.chance(0.5) ? 0 : Math.min(3_000, durationMs * 0.1)
  for (;;) {
    // Exponentially distributed gaps make the faults a Poisson process.
    atMs += -Math.log(1 - rng.fraction()) * meanGapMs
    if (atMs > durationMs * FAULT_PERIOD_SHARE) return faults
    faults.push({ kind, atMs: Math.round(atMs), fault: DRAW_FAULT_BY_KIND[kind](context) })
  }
}

/**
 * Draws follow-up faults: shortly after some faults, an important process crashes or pauses. Real faults also
 * often come together.
 */
function drawFollowUpFaults(
  context: DrawContext,
  kinds: readonly FaultKind[],
  faults: readonly ScheduledFault[],
): ScheduledFault[] {
  const { rng, durationMs } = context
  const share = rng.pick([0, 0.1, 0.3])
  const followUps: ScheduledFault[] = []
  const followUpKinds = (['crash', 'pause'] as const).filter((kind) => kinds.includes(kind))
  for (const { atMs } of faults) {
    if (!rng.chance(share)) continue
    const kind = rng.pick(followUpKinds)
    const followUpMs = Math.round(atMs + rng.scale(1, 3_000))
    if (followUpMs < durationMs * FAULT_PERIOD_SHARE)
      followUps.push({ kind, atMs: followUpMs, fault: DRAW_FAULT_BY_KIND[kind](context) })
  }
  return followUps
}

/**
 * Fills the disks of some processes just before they return from a long absence. A server that has lost its
 * session must then store a new incarnation. Two independent faults would too rarely coincide in this way.
 */
function drawFullDisksAtReturns(context: DrawContext, faults: readonly ScheduledFault[]): ScheduledFault[] {
  return faults.flatMap(({ kind, atMs, fault }): ScheduledFault[] => {
    if ((kind !== 'long-pause' && kind !== 'cut-off') || !('forMs' in fault)) return []
    // A `long-pause` names its target directly, and a `cut-off` names it in the shape of its partition.
    const absent = 'shape' in fault ? fault.shape : fault
    const returnMs = atMs + fault.forMs
    // Skip a target that is named by its role, because another process may have that role by then.
    if (!('target' in absent) || absent.target.role !== 'process') return []
    if (returnMs > context.durationMs * FAULT_PERIOD_SHARE || !context.rng.chance(0.5)) return []
    const times = { forMs: drawMs(context, 1_000, 10_000), downMs: drawMs(context, 10, 3_000) }
    return [
      {
        kind: 'full-disk',
        atMs: returnMs - 1,
        fault: { type: 'full-disk', target: absent.target, ...times },
      },
    ]
  })
}

/**
 * Draws up to two faults that begin late, and are still active when the chains must make progress (see
 * `checkLiveness`). Few of the other faults last that long.
 */
function drawLastingFaults(context: DrawContext, kinds: readonly FaultKind[]): ScheduledFault[] {
  const { rng, durationMs } = context
  const lasting = kinds.filter((kind) => POSSIBLY_PERMANENT_FAULT_KINDS.includes(kind))
  return Array.from({ length: lasting.length === 0 ? 0 : rng.below(3) }, () => {
    const kind = rng.pick(lasting)
    const fault = DRAW_FAULT_BY_KIND[kind](context)
    // The fault begins after 90% to 95% of the run, at the end of `FAULT_PERIOD_SHARE`.
    const atMs = Math.floor(durationMs * (0.9 + 0.05 * rng.fraction()))
    return { kind, atMs, fault: 'forMs' in fault ? { ...fault, forMs: Math.ceil(durationMs) } : fault }
  })
}

/** Draws a duration on a logarithmic scale. */
const drawMs = ({ rng }: DrawContext, minMs: number, maxMs: number) => rng.scale(minMs, maxMs)

/**
 * Draws a coordinator or a data server, but never a client. Half of the time it is chosen by name, and
 * otherwise by role, such as "the tail".
 */
function anyProcess(context: DrawContext): FaultTargetSelector {
  const { rng, coordinators, servers } = context
  if (rng.chance(0.5)) return { role: 'process', name: rng.pick([...coordinators, ...servers]) }
  return rng.chance(0.7) ? anyMember(context) : anyCoordinator(context)
}

function anyServer(context: DrawContext): FaultTargetSelector {
  return context.rng.chance(0.5)
    ? { role: 'process', name: context.rng.pick(context.servers) }
    : anyMember(context)
}

/** Draws the server with this role in a random chain, or any server if there is no chain. */
function anyMember({ rng, chains, servers }: DrawContext, role = rng.pick(POSITIONS)): FaultTargetSelector {
  return chains.length === 0
    ? { role: 'process', name: rng.pick(servers) }
    : { role, chain: rng.pick(chains) }
}

/** The positions in a chain. Head and tail are listed twice, so that they are drawn twice as often. */
const POSITIONS: readonly Extract<FaultTargetSelector, { readonly chain: string }>['role'][] = [
  'head',
  'head',
  'middle',
  'tail',
  'tail',
  'joiner',
]

/** Draws two positions in the same chain. */
function anyTwoMembers({ rng, chains }: DrawContext): FaultTargetSelector[] {
  const chain = rng.pick(chains)
  return rng
    .shuffled(['head', 'middle', 'tail'] as const)
    .slice(0, 2)
    .map((role) => ({ role, chain }))
}

const anyCoordinator = ({ rng }: DrawContext): FaultTargetSelector => ({
  role: rng.pick(['leader', 'leader', 'follower', 'manager'] as const),
})

const anyClient = ({ rng, clients }: DrawContext): FaultTargetSelector => ({
  role: 'client',
  index: rng.below(Math.max(1, clients)),
})

/** Draws two processes that may exchange messages. */
function anyPair(context: DrawContext): readonly [FaultTargetSelector, FaultTargetSelector] {
  const { rng } = context
  const client = anyClient(context)
  const pairs: readonly (() => readonly [FaultTargetSelector, FaultTargetSelector])[] = [
    () => [anyProcess(context), anyProcess(context)],
    () => [anyMember(context), anyMember(context)],
    () => [{ role: 'leader' }, { role: 'follower' }],
    () => [
      { role: 'process', name: rng.pick(context.coordinators) },
      rng.chance(0.5) ? client : anyServer(context),
    ],
    () => [anyServer(context), client],
  ]
  const [a, b] = rng.pick(pairs)()
  return rng.chance(0.5) ? [a, b] : [b, a]
}

const fromTo = ([from, to]: readonly [FaultTargetSelector, FaultTargetSelector]) => ({ from, to })

/** plan.ts explains the fields of each fault, and the roles of targets, such as `asker` and `mover`. */
const DRAW_FAULT_BY_KIND: { readonly [K in FaultKind]: (context: DrawContext) => Fault } = {
  crash: (context) => ({
    type: 'crash',
    targets: [anyProcess(context)],
    downMs: [drawMs(context, 5, 15_000)],
  }),
  'crash-pair': (context) => ({
    type: 'crash',
    targets: [anyProcess(context), context.rng.chance(0.6) ? anyServer(context) : anyProcess(context)],
    downMs: [drawMs(context, 5, 15_000), drawMs(context, 5, 15_000)],
  }),
  'crash-with-leader': (context) => ({
    type: 'crash',
    targets: [anyMember(context), { role: 'leader' }],
    downMs: [drawMs(context, 200, 15_000), drawMs(context, 200, 15_000)],
  }),
  vanish: (context) => ({ type: 'vanish', target: anyProcess(context), forMs: drawMs(context, 200, 15_000) }),
  'power-cut': drawPowerCut,
  'lossy-power-cut': drawPowerCut,
  pause: (context) => ({ type: 'pause', target: anyProcess(context), forMs: drawMs(context, 10, 500) }),
  'long-pause': (context) => ({
    type: 'pause',
    target: context.rng.chance(0.4) ? anyMember(context, 'asker') : anyProcess(context),
    forMs: Math.round(context.sessionTimeoutMs * (1.05 + 3 * context.rng.fraction())),
  }),
  stalls: (context) => ({
    type: 'stalls',
    targets: [...anyTwoMembers(context), ...(context.rng.chance(0.3) ? [anyServer(context)] : [])],
    pauseMs: drawMs(context, 600, 3_000),
    runMs: drawMs(context, 500, 4_000),
    times: context.rng.between(2, 6),
  }),
  suspend: (context) => ({ type: 'suspend', target: anyProcess(context), forMs: drawMs(context, 20, 8_000) }),
  partition: (context) => ({
    type: 'partition',
    shape: drawPartitionShape(context),
    forMs: drawMs(context, 50, 20_000),
  }),
  'one-way': (context) => ({
    type: 'one-way',
    target: anyProcess(context),
    mute: context.rng.pick(['out', 'in'] as const),
    share: context.rng.chance(0.5) ? 1 : roundForReading(context.rng.fraction()),
    forMs: drawMs(context, 50, 20_000),
  }),
  'server-cut': (context) => ({
    type: 'server-cut',
    target: anyServer(context),
    ...(context.rng.chance(0.5) && { peer: anyMember(context) }),
    mute: context.rng.pick(['out', 'in', 'both', 'both'] as const),
    forMs: drawMs(context, 300, 20_000),
  }),
  distance: (context) => ({
    type: 'distance',
    target: anyServer(context),
    extraMs: context.rng.pick([20, 80, 100, 400]),
    forMs: drawMs(context, 1_000, 20_000),
  }),
  'held-acks': (context) => ({
    type: 'held-acks',
    target: anyMember(context, context.rng.pick(['head', 'head', 'middle'] as const)),
    extraMs: drawMs(context, 20, 600),
    forMs: drawMs(context, 200, 5_000),
  }),
  'cut-off': (context) => ({
    type: 'partition',
    shape: { type: 'alone', target: anyServer(context), clientsToo: false },
    forMs: drawMs(context, 2_000, 20_000),
  }),
  'forgotten-connections': (context) => ({
    type: 'forgotten-connections',
    ...(context.rng.chance(0.7) && {
      of: context.rng.chance(0.6) ? anyProcess(context) : anyClient(context),
    }),
  }),
  'dead-name': (context) => ({
    type: 'dead-name',
    target: anyProcess(context),
    forMs: drawMs(context, 1_000, 30_000),
  }),
  'link-break': (context) => {
    const [a, b] = anyPair(context)
    return { type: 'link-break', a, b }
  },
  'slow-link': (context) => ({
    ...fromTo(anyPair(context)),
    type: 'slow-link',
    factor: context.rng.scale(3, 1_000),
    forMs: drawMs(context, 100, 20_000),
  }),
  'narrow-link': (context) => ({
    type: 'narrow-link',
    from: context.rng.chance(0.5) ? anyClient(context) : anyMember(context),
    to: anyMember(context),
    bytesPerSecond: context.rng.scale(500, 50_000),
    forMs: drawMs(context, 1_000, 20_000),
  }),
  'slow-process': (context) => ({
    type: 'slow-process',
    target: anyProcess(context),
    costUs: context.rng.scale(100, 20_000),
    forMs: drawMs(context, 200, 15_000),
  }),
  'slow-disk': (context) => ({
    type: 'slow-disk',
    target: anyProcess(context),
    factor: context.rng.scale(3, 500),
    forMs: drawMs(context, 100, 20_000),
  }),
  throttle: (context) => ({
    type: 'throttle',
    target: anyProcess(context),
    runMs: 10,
    everyMs: context.rng.pick([50, 200, 200, 600]),
    forMs: drawMs(context, 1_000, 20_000),
  }),
  'slow-sync': (context) => ({
    type: 'slow-sync',
    target: anyProcess(context),
    extraMs: context.rng.scale(20, 500),
    forMs: drawMs(context, 1_000, 20_000),
  }),
  'slow-pair': (context) => ({
    type: 'slow-pair',
    slow: anyTwoMembers(context).map((target) => ({ target, extraMs: drawMs(context, 100, 500) })),
    forMs: drawMs(context, 3_000, 20_000),
  }),
  'hung-disk': (context) => ({
    type: 'hung-disk',
    target: anyProcess(context),
    forMs: drawMs(context, 500, 20_000),
  }),
  'filling-disk': (context) => ({
    type: 'filling-disk',
    target: anyServer(context),
    isEverywhere: context.rng.chance(0.5),
    fillMs: drawMs(context, 200, 5_000),
    leftReserves: context.rng.pick([1.1, 0.9, 0.9, 0.7, 0.4]),
    forMs: drawMs(context, 1_000, 15_000),
  }),
  'full-disk': (context) => ({
    type: 'full-disk',
    target: anyProcess(context),
    forMs: drawMs(context, 200, 10_000),
    downMs: drawMs(context, 10, 3_000),
  }),
  'bit-rot': (context) => ({
    type: 'bit-rot',
    target: context.rng.chance(0.6) ? anyServer(context) : anyCoordinator(context),
    // Under a protocol that cannot rebuild a member, the server must stay down until its chains have replaced
    // it. Before that, they may still need its disk, so the corruption would be skipped.
    downMs: drawMs(context, context.sessionTimeoutMs * 1.2, context.sessionTimeoutMs * 6),
  }),
  'damaged-row': (context) => ({
    type: 'damaged-row',
    target: anyServer(context),
    row: context.rng.pick(['item', 'item', 'item', 'skipped', ...ROW_DAMAGE_KINDS] as const),
    forMs: drawMs(context, 1_000, 15_000),
  }),
  'lost-files': (context) => ({
    type: 'lost-files',
    target: anyServer(context),
    loss: context.rng.pick(FILE_LOSSES),
    dying: context.rng.pick(['target', 'servers', 'servers', 'all'] as const),
    copyAgeMs: drawMs(context, 100, 8_000),
    downMs: drawMs(context, 10, 3_000),
    // Often the sessions end before the last processes return.
    spreadMs: drawMs(context, context.sessionTimeoutMs / 2, context.sessionTimeoutMs * 3),
  }),
  'lone-disk': (context) => {
    const { rng, chains, sessionTimeoutMs } = context
    return {
      type: 'lone-disk',
      chain: rng.pick(chains),
      lone: rng.below(3),
      victim: rng.pick([0, 0, 0, 1, 2]),
      leavesBy: rng.pick(['crash', 'cut'] as const),
      gapMs: rng.pick([0, drawMs(context, 100, sessionTimeoutMs * 1.5)]),
      outMs: drawMs(context, sessionTimeoutMs * 2, sessionTimeoutMs * 5),
      loss: rng.pick(FILE_LOSSES),
      copyAfterMs: drawMs(context, 10, sessionTimeoutMs * 3),
      copyAgeMs: drawMs(context, sessionTimeoutMs / 2, sessionTimeoutMs * 2),
      downMs: drawMs(context, 10, 3_000),
    }
  },
  'clock-rate': (context) => ({
    type: 'clock-rate',
    target: anyProcess(context),
    rate: drawClockRate(context.rng),
  }),
  'wall-jump': (context) => ({
    type: 'wall-jump',
    target: anyProcess(context),
    ms: context.rng.scale(10, 86_400_000) * (context.rng.chance(0.5) ? 1 : -1),
  }),
  'coordinator-outage': (context) => ({ type: 'coordinator-outage', downMs: drawMs(context, 1_000, 30_000) }),
  'other-coordinators': (context) => ({ type: 'other-coordinators', forMs: drawMs(context, 3_000, 30_000) }),
  'coordinators-emptied': (context) => ({
    type: 'coordinators-emptied',
    downMs: drawMs(context, 100, 10_000),
  }),
  'coordinators-restored': (context) => ({
    type: 'coordinators-restored',
    copyAgeMs: drawMs(context, 500, 20_000),
    downMs: drawMs(context, 100, 10_000),
  }),
  'node-set-back': (context) => ({
    type: 'node-set-back',
    firstMember: context.rng.below(3),
    absentMs: drawMs(context, 2_000, 12_000),
    // This is shorter than the time that a chain waits for its last members (`ALONE_AFTER_MS` in cluster.ts).
    lateMs: drawMs(context, 3_000, 7_500),
  }),
  'harsh-raft': (context) => ({
    type: 'harsh-raft',
    model: drawMessageFaultRates(context.rng),
    forMs: drawMs(context, 500, 20_000),
  }),
  elections: ({ rng }) => generateOldLeaderFault(rng),
  operator: (context) =>
    context.rng.chance(0.2)
      ? { type: 'add-server' }
      : { type: 'drain', target: drawServerToDrain(context), forMs: drawMs(context, 300, 10_000) },
  reshape: (context) => {
    const scale: Fault = {
      type: 'scale',
      replicas: context.rng.pick([1, 2, 3, 3, 4, 5]),
      forMs: drawMs(context, 300, 15_000),
    }
    return context.rng.pick([scale, drawHeadMove(context), drawHeadMove(context), { type: 'balance' }])
  },
  'slot-moves': (context) => ({
    type: 'move-slots',
    to: context.rng.pick(context.chains),
    from: roundForReading(context.rng.fraction()),
    share: roundForReading(context.rng.pick([0.1, 0.3, 0.6])),
    forMs: context.rng.chance(0.3) ? drawMs(context, 20, 3_000) : LATE_CANCEL_MS,
  }),
  'scale-chains': ({ rng, chains }) => ({ type: 'scale-chains', chains: 1 + rng.below(chains.length + 1) }),
  'crash-in-move': (context) => ({
    type: 'ambush',
    target: { role: 'mover', part: context.rng.pick(['manager', 'manager', 'from', 'to'] as const) },
    afterMs: drawMs(context, 1, 200),
    downMs: drawMs(context, 5, 8_000),
  }),
  'outage-in-move': (context) => drawSlotMoveFault(context, 'outage', drawMs(context, 1_000, 15_000)),
  'cut-in-move': (context) => drawSlotMoveFault(context, 'cut', drawMs(context, 500, 15_000)),
  'crash-in-snapshot': (context) => ({
    type: 'ambush',
    target: { role: 'copier', part: context.rng.pick(['sender', 'receiver', 'receiver'] as const) },
    afterMs: drawMs(context, 1, 10),
    downMs: drawMs(context, 5, 1_000),
  }),
  'client-crash': (context) => ({
    type: 'client-crash',
    client: context.rng.below(Math.max(1, context.clients)),
    downMs: drawMs(context, 5, 5_000),
  }),
  'client-burst': (context) => ({
    type: 'client-burst',
    client: context.rng.below(Math.max(1, context.clients)),
    requests: context.rng.scale(5, 200),
  }),
  'client-pause': (context) => ({
    type: 'pause',
    target: anyClient(context),
    forMs: drawMs(context, 50, 4_000),
  }),
  'client-suspend': (context) => ({
    type: 'suspend',
    target: anyClient(context),
    forMs: drawMs(context, 20, 8_000),
  }),
  'client-clock': (context) => ({
    type: 'clock-rate',
    target: anyClient(context),
    rate: drawClockRate(context.rng),
  }),
  'drift-beyond': (context) => ({
    type: 'clock-rate',
    target: anyProcess(context),
    // The clock is fast or slow by five times the drift that leases tolerate.
    rate: roundForReading(
      context.rng.chance(0.5) ? 1 + 5 * CLOCK_DRIFT_FRACTION_MAX : 1 / (1 + 5 * CLOCK_DRIFT_FRACTION_MAX),
    ),
  }),
  override: (context) => ({
    type: 'override',
    chain: context.rng.pick(context.chains),
    survivor: context.rng.below(3),
    misses: context.rng.pick(['crash', 'cut', 'old-files'] as const),
    absentMs: drawMs(context, context.sessionTimeoutMs * 1.5, context.sessionTimeoutMs * 3),
    downMs: drawMs(context, 10, 2_000),
  }),
}

/** Draws a fault that waits for a stage of a slot move. */
const drawSlotMoveFault = ({ rng }: DrawContext, what: 'outage' | 'cut', forMs: number): Fault => ({
  type: 'in-move',
  what,
  stage: rng.pick(['copy', 'handover'] as const),
  forMs,
})

function drawPowerCut(context: DrawContext): Fault {
  return { type: 'power-cut', downMs: drawMs(context, 10, 10_000), spreadMs: drawMs(context, 1, 5_000) }
}

/** Draws a move of a chain's head. Sometimes the old head is cut off meanwhile, or a member crashes. */
function drawHeadMove({ rng, chains, servers }: DrawContext): Fault {
  const chain = rng.pick(chains)
  const target: FaultTargetSelector = rng.chance(0.8)
    ? { role: rng.pick(['middle', 'tail'] as const), chain }
    : { role: 'process', name: rng.pick(servers) }
  // While a head hands its position to another member, it pauses writes for one second. Cut the old head off
  // for longer than that, so that it may resume writes although the chain already has a new head.
  const cut = rng.chance(0.4) && { cutMs: 1_200 + rng.below(800) }
  const crash = rng.chance(0.2) && { crashes: { role: rng.pick(['head', 'middle', 'tail'] as const), chain } }
  return { type: 'move-head', target, chain, ...cut, ...crash }
}

/**
 * Draws the server to remove from its chains. Prefers the tail, because all other replicas send their version
 * queries to it.
 */
const drawServerToDrain = (context: DrawContext): FaultTargetSelector =>
  context.rng.chance(0.6) ? anyMember(context, 'tail') : anyServer(context)

function drawPartitionShape(context: DrawContext): NetworkPartitionShape {
  const { rng } = context
  const order = rng.below(1_000_000)
  const share = roundForReading(0.2 + 0.6 * rng.fraction())
  const type = rng.pick(['halves', 'alone', 'alone', 'control', 'bridge', 'leader'] as const)
  if (type === 'halves') return { type, share, order }
  if (type === 'control') return { type, target: anyServer(context) }
  // Cut the Raft leader off from all but its clients. It then does not learn that a new leader was elected,
  // and still receives requests.
  if (type === 'leader') return { type: 'alone', target: { role: 'leader' }, clientsToo: false }
  if (type === 'bridge') return { type, over: anyProcess(context), share, order }
  return { type, target: anyProcess(context), clientsToo: rng.chance(0.5) }
}

function drawMessageFaultRates(rng: Rng): MessageFaultRates {
  const drawShare = (max: number) => (rng.chance(0.7) ? roundForReading(max * rng.fraction()) : 0)
  return {
    duplicate: drawShare(0.3),
    late: drawShare(0.3),
    lateUs: rng.scale(1_000, 3_000_000),
    lose: drawShare(0.3),
  }
}

function drawEnvironment(
  { rng, coordinators, servers }: DrawContext,
  kinds: readonly FaultKind[],
): SimEnvironment {
  const latencyUs = rng.scale(50, 20_000)
  const fsyncUs = rng.scale(20, 10_000)
  const clockRates: Record<string, number> = {}
  if (kinds.includes('clock-rate'))
    for (const name of [...coordinators, ...servers]) clockRates[name] = drawClockRate(rng)
  return {
    latencyUs: [latencyUs, Math.round(latencyUs * (1 + 4 * rng.fraction()))],
    slowMessageShare: rng.pick([0, 0.01, 0.1]),
    breakAfterUs: [300_000, rng.scale(400_000, 8_000_000)],
    fsyncUs: [fsyncUs, Math.round(fsyncUs * (1 + 10 * rng.fraction()))],
    slowSyncShare: rng.pick([0, 0.01, 0.05]),
    clockRates,
  }
}

/**
 * Draws the rate of one clock, within the drift `d` that leases tolerate. A lease is shortened by the factor
 * `1 - d`, so it is safe if no clock runs more than `1 / (1 - d)` times as fast as another. One clock may be
 * slow while another is fast. So each may be off by a little less than half of `d`.
 */
function drawClockRate(rng: Rng): number {
  const max = 0.47 * CLOCK_DRIFT_FRACTION_MAX
  // Prefer the extreme rates, because they expose bugs.
  const deviation = rng.chance(0.4) ? rng.pick([-1, 1]) : 2 * rng.fraction() - 1
  return roundForReading(1 + max * deviation)
}

/** Rounds to few digits, so that a plan is easy to read. */
const roundForReading = (value: number) => Math.round(value * 10_000) / 10_000

/** Draws the parameters of the `OldLeaderScenario`. */
export function generateOldLeaderFault(rng: Rng): Fault {
  return {
    type: 'old-leader',
    meanwhile: rng.pick(['commits', 'nothing'] as const),
    tail: rng.scale(1, 12),
    downMs: rng.scale(1, 200),
  }
}
