/**
 * A fault plan: all faults of a run, as data that can be stored, replayed and shrunk. The schemas below
 * define the types, and validate hand-written plans. kinds.ts describes each kind of fault.
 *
 * Plans are stored as JSON, so the names of fields and values must not change. In all faults, `forMs` is how
 * long the fault lasts, and `downMs` is how long a crashed process stays down, unless a comment says more.
 */
import * as v from 'valibot'
import { countSchema, recordSchema, type SchemaOutput } from '../../../protocol/json.ts'
import {
  booleanSchema,
  FieldValidationError,
  finiteNumberSchema,
  fractionSchema,
  nonNegativeSchema,
  numberRangeSchema,
  positiveNumberSchema,
  stringSchema,
  validateFields,
} from '../field-schemas.ts'
import { ROW_DAMAGE_KINDS } from '../server/damageable-store.ts'
import { ALL_FAULT_KINDS, COORDINATOR_DATA_LOSS_FAULT_KINDS } from './kinds.ts'
import { FILE_LOSSES } from './lost-files.ts'

/** A process, named directly or by its role at the moment when the fault strikes. */
const target = v.variant('role', [
  v.object({ role: v.literal('process'), name: stringSchema }),
  // The server at this position in the chain's newest configuration. If there is none, the fault is skipped.
  // `middle` is the second member of a chain of three or more.
  v.object({ role: v.literal('head'), chain: stringSchema }),
  v.object({ role: v.literal('middle'), chain: stringSchema }),
  v.object({ role: v.literal('tail'), chain: stringSchema }),
  v.object({ role: v.literal('joiner'), chain: stringSchema }),
  // A replica of this chain that waits for the reply to a version query. If there is none, the fault
  // waits for one, and is skipped if none appears soon.
  v.object({ role: v.literal('asker'), chain: stringSchema }),
  // The head of this chain while it hands its position to another member: it has stopped acting as the head,
  // but has not yet received the new configuration.
  v.object({ role: v.literal('yielder'), chain: stringSchema }),
  // The coordinators' leader, a follower, or the coordinator that runs the manager.
  v.object({ role: v.literal('leader') }),
  v.object({ role: v.literal('follower') }),
  v.object({ role: v.literal('manager') }),
  // During a slot move: the manager, or the head of the source or the destination chain.
  v.object({ role: v.literal('mover'), part: v.picklist(['manager', 'from', 'to']) }),
  // The sender or the receiver of a snapshot, once the receiver has stored some of its rows.
  v.object({ role: v.literal('copier'), part: v.picklist(['sender', 'receiver']) }),
  // The client with this number, modulo the number of clients.
  v.object({ role: v.literal('client'), index: countSchema }),
])
export type FaultTargetSelector = SchemaOutput<typeof target>

/**
 * How a network partition splits the processes. `order` is a seed for shuffling them, and `share` is the
 * fraction that goes to one side. So the same shape fits a cluster of any size.
 */
const shape = v.variant('type', [
  v.object({ type: v.literal('halves'), share: fractionSchema, order: countSchema }),
  v.object({ type: v.literal('alone'), target, clientsToo: booleanSchema }),
  // One process is cut off from all coordinators, but still reaches everything else. It may then be removed
  // from its chain without knowing it, which is why leases exist.
  v.object({ type: v.literal('control'), target }),
  // The processes are split into two sides, and only the process `over` can reach both.
  v.object({ type: v.literal('bridge'), over: target, share: fractionSchema, order: countSchema }),
])
export type NetworkPartitionShape = SchemaOutput<typeof shape>

/**
 * The shares of messages between coordinators that are duplicated, delayed or lost. See `MessageFaultRates`.
 */
const messageFaults = v.object({
  duplicate: fractionSchema,
  late: fractionSchema,
  lateUs: nonNegativeSchema,
  lose: fractionSchema,
})

/**
 * One fault. A fault that lasts includes its duration, instead of being ended by a second fault. So any
 * single fault can be removed from a plan.
 */
const fault = v.variant('type', [
  // All targets crash at the same moment. Each restarts after its own delay in `downMs`.
  v.object({ type: v.literal('crash'), targets: v.array(target), downMs: v.array(nonNegativeSchema) }),
  // All coordinators and data servers crash. Each restarts after `downMs` plus a random part of `spreadMs`.
  v.object({ type: v.literal('power-cut'), downMs: nonNegativeSchema, spreadMs: nonNegativeSchema }),
  v.object({ type: v.literal('pause'), target, forMs: nonNegativeSchema }),
  // Each target pauses for `pauseMs`, runs for `runMs`, and so on. Their first pauses are staggered.
  v.object({
    type: v.literal('stalls'),
    targets: v.array(target),
    pauseMs: positiveNumberSchema,
    runMs: positiveNumberSchema,
    times: countSchema,
  }),
  v.object({ type: v.literal('suspend'), target, forMs: nonNegativeSchema }),
  // The process dies, and its machine answers nothing until the process restarts.
  v.object({ type: v.literal('vanish'), target, forMs: nonNegativeSchema }),
  v.object({ type: v.literal('partition'), shape, forMs: nonNegativeSchema }),
  // The target's outgoing or incoming messages (`mute`) are lost on the links to a `share` of the processes.
  v.object({
    type: v.literal('one-way'),
    target,
    mute: v.picklist(['out', 'in']),
    share: fractionSchema,
    forMs: nonNegativeSchema,
  }),
  // The target is cut off from the data server `peer`, or from all other data servers. `mute` names the
  // direction, as the target sees it. Coordinators and clients still reach everybody.
  v.object({
    type: v.literal('server-cut'),
    target,
    peer: v.exactOptional(target),
    mute: v.picklist(['out', 'in', 'both']),
    forMs: nonNegativeSchema,
  }),
  // The round trips between the target and the other data servers take `extraMs` longer.
  v.object({ type: v.literal('distance'), target, extraMs: nonNegativeSchema, forMs: nonNegativeSchema }),
  // The messages that the target gets from its successors take `extraMs` longer.
  v.object({ type: v.literal('held-acks'), target, extraMs: nonNegativeSchema, forMs: nonNegativeSchema }),
  // A firewall forgets the connections of the process `of`, or of all processes if `of` is absent.
  v.object({ type: v.literal('forgotten-connections'), of: v.exactOptional(target) }),
  // Lookups of the target's name get no answer.
  v.object({ type: v.literal('dead-name'), target, forMs: nonNegativeSchema }),
  v.object({ type: v.literal('link-break'), a: target, b: target }),
  v.object({
    type: v.literal('slow-link'),
    from: target,
    to: target,
    factor: positiveNumberSchema,
    forMs: nonNegativeSchema,
  }),
  v.object({
    type: v.literal('narrow-link'),
    from: target,
    to: target,
    bytesPerSecond: positiveNumberSchema,
    forMs: nonNegativeSchema,
  }),
  // Each event that the target handles takes `costUs` more CPU time.
  v.object({ type: v.literal('slow-process'), target, costUs: nonNegativeSchema, forMs: nonNegativeSchema }),
  v.object({ type: v.literal('slow-disk'), target, factor: positiveNumberSchema, forMs: nonNegativeSchema }),
  // The target runs for only `runMs` of every `everyMs`.
  v.object({
    type: v.literal('throttle'),
    target,
    runMs: positiveNumberSchema,
    everyMs: positiveNumberSchema,
    forMs: nonNegativeSchema,
  }),
  v.object({ type: v.literal('slow-sync'), target, extraMs: nonNegativeSchema, forMs: nonNegativeSchema }),
  v.object({
    type: v.literal('slow-pair'),
    slow: v.array(v.object({ target, extraMs: nonNegativeSchema })),
    forMs: nonNegativeSchema,
  }),
  v.object({ type: v.literal('hung-disk'), target, forMs: nonNegativeSchema }),
  v.object({
    type: v.literal('filling-disk'),
    target,
    // Whether the disks of all other data servers fill, too.
    isEverywhere: booleanSchema,
    // How long the disk takes to fill.
    fillMs: nonNegativeSchema,
    // The free space at the end, as a multiple of the disk's reserve.
    leftReserves: nonNegativeSchema,
    // How long the disk stays that full.
    forMs: nonNegativeSchema,
  }),
  // Writes fail for `forMs`. Then the space is freed, and the process is restarted.
  v.object({ type: v.literal('full-disk'), target, forMs: nonNegativeSchema, downMs: nonNegativeSchema }),
  v.object({ type: v.literal('bit-rot'), target, downMs: nonNegativeSchema }),
  // A scrub finds the damage after `forMs`, unless the server reads the row earlier. If the row is read only
  // when the store is opened, the server is restarted.
  v.object({
    type: v.literal('damaged-row'),
    target,
    // The kind of damage.
    row: v.picklist(ROW_DAMAGE_KINDS),
    forMs: nonNegativeSchema,
  }),
  // The target's files are copied now. After `copyAgeMs` the target crashes and loses files. `dying` says
  // which processes crash. Each restarts after `downMs` plus up to `spreadMs`.
  v.object({
    type: v.literal('lost-files'),
    target,
    loss: v.picklist(FILE_LOSSES),
    dying: v.picklist(['target', 'servers', 'all']),
    copyAgeMs: nonNegativeSchema,
    downMs: nonNegativeSchema,
    spreadMs: nonNegativeSchema,
  }),
  // All serving members but one crash or are cut off, `gapMs` after each other, and are back after `outMs`.
  // Meanwhile the files of one member are copied after `copyAfterMs`, and it loses files as in `lost-files`.
  v.object({
    type: v.literal('lone-disk'),
    chain: stringSchema,
    // The position of the member that is left, and how many positions further the victim is.
    lone: countSchema,
    victim: countSchema,
    leavesBy: v.picklist(['crash', 'cut']),
    gapMs: nonNegativeSchema,
    outMs: nonNegativeSchema,
    loss: v.picklist(FILE_LOSSES),
    copyAfterMs: nonNegativeSchema,
    copyAgeMs: nonNegativeSchema,
    downMs: nonNegativeSchema,
  }),
  // The target's clock runs at `rate` times the true speed.
  v.object({ type: v.literal('clock-rate'), target, rate: positiveNumberSchema }),
  // The target's wall clock jumps forward by `ms`, or back if that is negative.
  v.object({ type: v.literal('wall-jump'), target, ms: finiteNumberSchema }),
  v.object({ type: v.literal('coordinator-outage'), downMs: nonNegativeSchema }),
  v.object({ type: v.literal('other-coordinators'), forMs: nonNegativeSchema }),
  v.object({ type: v.literal('coordinators-emptied'), downMs: nonNegativeSchema }),
  // The coordinators' disks are backed up now, and the backup is restored after `copyAgeMs`.
  v.object({
    type: v.literal('coordinators-restored'),
    copyAgeMs: nonNegativeSchema,
    downMs: nonNegativeSchema,
  }),
  // See `SetBackNodeScenario`. One node is away for `absentMs`. After all processes have died, that node and
  // the restored node return first, and the others `lateMs` later.
  v.object({
    type: v.literal('node-set-back'),
    // The position, in the first chain, of the server that is restored. The next member is the absent one.
    firstMember: nonNegativeSchema,
    absentMs: nonNegativeSchema,
    lateMs: nonNegativeSchema,
  }),
  v.object({ type: v.literal('harsh-raft'), model: messageFaults, forMs: nonNegativeSchema }),
  // A scripted scenario in which a Raft leader is cut off and later returns (see `OldLeaderScenario`).
  v.object({
    type: v.literal('old-leader'),
    // What the next leader does before it is cut off too.
    meanwhile: v.picklist(['commits', 'nothing']),
    // The wanted number of uncommitted entries at the end of the old leader's log. Not the tail of a chain.
    tail: nonNegativeSchema,
    downMs: nonNegativeSchema,
  }),
  v.object({ type: v.literal('add-server') }),
  // The target is drained: its replicas move to other servers. It is undrained after `forMs`.
  v.object({ type: v.literal('drain'), target, forMs: nonNegativeSchema }),
  // Changes the replication factor of all chains for a while.
  v.object({ type: v.literal('scale'), replicas: positiveNumberSchema, forMs: nonNegativeSchema }),
  // Moves a range of hash slots to the chain `to`. `share` is the size of the range, as a fraction of all
  // slots. The range surrounds one of the slots that are in use; `from` is its position among them, from 0
  // to 1. The move is cancelled if it is not done after `forMs`.
  v.object({
    type: v.literal('move-slots'),
    to: stringSchema,
    from: fractionSchema,
    share: fractionSchema,
    forMs: nonNegativeSchema,
  }),
  // Changes the number of chains to `chains`.
  v.object({ type: v.literal('scale-chains'), chains: positiveNumberSchema }),
  // Waits until some process has the target's role, and crashes it `afterMs` later.
  v.object({ type: v.literal('ambush'), target, afterMs: nonNegativeSchema, downMs: nonNegativeSchema }),
  // Waits until a slot move is in this stage. Then all coordinators die, or the link between the heads of the
  // two chains is cut.
  v.object({
    type: v.literal('in-move'),
    what: v.picklist(['outage', 'cut']),
    stage: v.picklist(['copy', 'handover']),
    forMs: nonNegativeSchema,
  }),
  // Makes the target the head of the chain, if it is a member. During that change, the old head is cut
  // off from everything except clients for `cutMs`, and the process `crashes` crashes, if these are given.
  v.object({
    type: v.literal('move-head'),
    target,
    chain: stringSchema,
    cutMs: v.exactOptional(nonNegativeSchema),
    crashes: v.exactOptional(target),
  }),
  // An operator orders members to move, so that the servers are balanced.
  v.object({ type: v.literal('balance') }),
  // See `beginReset`. The survivor misses the writes of `absentMs`. The other servers return `downMs` after
  // it has begun to serve alone.
  v.object({
    type: v.literal('override'),
    chain: stringSchema,
    // The survivor's position in the chain.
    survivor: countSchema,
    misses: v.picklist(['crash', 'cut', 'old-files']),
    absentMs: positiveNumberSchema,
    downMs: nonNegativeSchema,
  }),
  // In the next two faults, `client` is the number of a client.
  v.object({ type: v.literal('client-crash'), client: countSchema, downMs: nonNegativeSchema }),
  v.object({ type: v.literal('client-burst'), client: countSchema, requests: countSchema }),
])
export type Fault = SchemaOutput<typeof fault>

const kind = v.picklist(ALL_FAULT_KINDS)
/**
 * A fault and its time from the start of the run. `kind` is what was drawn (see kinds.ts), and
 * `fault.type` is what the nemesis does. Several kinds may share a type, as `pause` and `long-pause` do.
 */
const scheduledFault = v.object({ kind, atMs: nonNegativeSchema, fault })
export type ScheduledFault = SchemaOutput<typeof scheduledFault>

/** Conditions that stay the same for a whole run. */
const environment = v.object({
  latencyUs: numberRangeSchema,
  slowMessageShare: fractionSchema,
  // The range of times after which a cut breaks the connections that cross it.
  breakAfterUs: numberRangeSchema,
  fsyncUs: numberRangeSchema,
  slowSyncShare: fractionSchema,
  // Rate of each process's clock, by name. Default: 1.
  clockRates: recordSchema(positiveNumberSchema),
})
export type SimEnvironment = SchemaOutput<typeof environment>

const plan = v.object({
  seed: countSchema,
  durationMs: countSchema,
  clients: countSchema,
  // Kinds of faults that are on in this run.
  kinds: v.array(kind),
  environment,
  // The scheduled faults, in order of time.
  actions: v.array(scheduledFault),
  // True for an election storm: a run with only coordinators and frequent Raft elections (see
  // `generateElectionStormPlan`).
  storm: v.exactOptional(booleanSchema),
})
export type FaultPlan = SchemaOutput<typeof plan>

/** Validates a plan that was parsed from JSON. @throws {RangeError} with the field and its allowed values. */
export function validateFaultPlan(data: unknown, where: string): FaultPlan {
  const validated = validateFields(plan, data, where)
  for (const [i, { fault: planned }] of validated.actions.entries())
    if (planned.type === 'crash' && planned.targets.length !== planned.downMs.length)
      throw new FieldValidationError(`${where}.actions.${i}.fault.downMs`, 'must have one entry per target')
  return validated
}

/** Describes a scheduled fault in one line of a trace. */
export function describeScheduledFault({ fault }: ScheduledFault): string {
  const details = Object.entries(fault)
    .filter(([name]) => name !== 'type')
    .map(([name, value]) => `${name}=${describeValue(value)}`)
  return [fault.type, ...details].join(' ')
}

function describeValue(value: unknown): string {
  if (Array.isArray(value)) return value.map(describeValue).join('+')
  if (typeof value !== 'object' || value === null) return String(value)
  if ('role' in value) return describeTarget(value as FaultTargetSelector)
  return JSON.stringify(value)
}

function describeTarget(target: FaultTargetSelector): string {
  if (target.role === 'process') return target.name
  if (target.role === 'client') return `client ${target.index}`
  if ('part' in target) return `${target.role} (${target.part})`
  return 'chain' in target ? `${target.role} of ${target.chain}` : target.role
}

/** Returns which guarantees hold in a run with this plan. */
export const guaranteesUnderFaultPlan = ({ kinds }: Pick<FaultPlan, 'kinds'>) => ({
  /** Strong reads are linearizable, and the observer may check leases. */
  leasesHold: !kinds.includes('drift-beyond'),
  /** No acknowledged write is ever lost. */
  writesStay: !kinds.includes('override') && !kinds.includes('lossy-power-cut'),
  /**
   * The coordinators never lose committed data. If false, their data may be lost, and only the part that data
   * servers know is restored.
   */
  treeStays: !kinds.some((kind) => COORDINATOR_DATA_LOSS_FAULT_KINDS.includes(kind)),
})
