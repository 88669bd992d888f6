/**
 * Everything that a run does to its cluster, as data that can be stored, repeated and shrunk. The
 * descriptions below are the types, and they check a plan that somebody has written by hand.
 */
import {
  amount,
  count,
  type Field,
  FieldError,
  flag,
  listOf,
  number,
  object,
  oneOf,
  optional,
  positive,
  range,
  recordOf,
  share,
  text,
  type ValueOf,
  variants,
} from '../fields.ts'
import { ALL_KINDS, LOSSES_OF_THE_TREE } from './kinds.ts'

/** A process, named directly or by its role at the moment when the fault strikes. */
const target = variants('role', {
  process: { name: text },
  // Positions in the newest configuration of this chain. Where nobody has it, the fault strikes nobody.
  head: { chain: text },
  middle: { chain: text },
  tail: { chain: text },
  joiner: { chain: text },
  // A replica of this chain that waits for an answer about the newest committed version. Where none waits,
  // the fault strikes nobody.
  asker: { chain: text },
  // The head of this chain that has yielded, and has not heard yet that the chain has rotated.
  yielder: { chain: text },
  // The coordinators' leader, a follower, or the coordinator that runs the manager.
  leader: {},
  follower: {},
  manager: {},
  // While slots move: the manager, or the head of the chain that gives or gets them.
  mover: { part: oneOf(['manager', 'from', 'to']) },
  // The client with this number, modulo the number of clients.
  client: { index: count },
})
export type Target = ValueOf<typeof target>

/**
 * Shape of a partition. `order` shuffles the processes, and all sides are given as shares of them, so that a
 * shape fits any cluster.
 */
const shape = variants('type', {
  halves: { share, order: count },
  alone: { target, clientsToo: flag },
  // One process is cut off from all coordinators and from nobody else. Leases exist for this case.
  control: { target },
  // Two sides that see each other through one process only.
  bridge: { over: target, share, order: count },
})
export type PartitionShape = ValueOf<typeof shape>

/** The network between coordinators, as `HarshModel` describes it. */
const harsh = object({ duplicate: share, late: share, lateUs: amount, lose: share })

/**
 * One thing that is done to the cluster. A fault that lasts has its own duration, so that each action can be
 * left out by itself.
 */
const fault = variants('type', {
  // All targets crash at the same moment, and each starts again after its own time.
  crash: { targets: listOf(target), downMs: listOf(amount) },
  'power-cut': { downMs: amount, spreadMs: amount },
  pause: { target, forMs: amount },
  partition: { shape, forMs: amount },
  'one-way': { target, mute: oneOf(['out', 'in']), share, forMs: amount },
  'link-break': { a: target, b: target },
  'slow-link': { from: target, to: target, factor: positive, forMs: amount },
  'slow-process': { target, costUs: amount, forMs: amount },
  'slow-disk': { target, factor: positive, forMs: amount },
  'full-disk': { target, forMs: amount, downMs: amount },
  'bit-rot': { target, downMs: amount },
  'clock-rate': { target, rate: positive },
  'wall-jump': { target, ms: number },
  'coordinator-outage': { downMs: amount },
  'other-coordinators': { forMs: amount },
  'coordinators-emptied': { downMs: amount },
  // The coordinators' disks are copied now, and the copy is restored after this time.
  'coordinators-restored': { copyAgeMs: amount, downMs: amount },
  'harsh-raft': { model: harsh, forMs: amount },
  // See `OldLeader`. The fields say how many requests fill the old leader's log, and what its successor does
  // before it is cut off.
  'old-leader': { meanwhile: oneOf(['commits', 'nothing']), tail: amount, downMs: amount },
  'add-server': {},
  drain: { target, forMs: amount },
  // Each chain is to have so many members for a while.
  scale: { replicas: positive, forMs: amount },
  // A share of all slots, around one whose keys are in use, is to belong to this chain. `from` chooses that
  // one. The order is taken back after some time if it has not been carried out by then.
  'move-slots': { to: text, from: share, share, forMs: amount },
  'scale-chains': { chains: positive },
  // The target crashes as soon as there is one, and a moment more has passed.
  ambush: { target, afterMs: amount, downMs: amount },
  // The target becomes the head of the chain, if it is a member. At the moment of the rotation, the old head
  // may be cut off from all but clients, and a process may crash.
  'move-head': { target, chain: text, cutMs: optional(amount), crashes: optional(target) },
  balance: {},
  'session-timeout': { ms: positive },
  override: { chain: text },
  'client-crash': { client: count, downMs: amount },
  'client-burst': { client: count, requests: count },
})
export type Fault = ValueOf<typeof fault>

const kind = oneOf(ALL_KINDS)
const action = object({ kind, atMs: amount, fault })
export type FaultAction = ValueOf<typeof action>

/** Conditions that stay the same for a whole run. */
const environment = object({
  latencyUs: range,
  slowMessageShare: share,
  breakAfterUs: range,
  fsyncUs: range,
  slowSyncShare: share,
  // Rate of each process's clock, by name. Default: 1.
  clockRates: recordOf(positive),
})
export type Environment = ValueOf<typeof environment>

const plan = object({
  seed: count,
  durationMs: count,
  clients: count,
  // Kinds of faults that are on in this run.
  kinds: listOf(kind),
  environment,
  // Actions in order of time.
  actions: listOf(action),
})
export type FaultPlan = ValueOf<typeof plan> & {
  /** This run has no data servers: see `drawStorm`. */
  readonly storm?: true
}

/** Checks a plan that was read as JSON. @throws {RangeError} it names the field and what may be there. */
export const checkedPlan: Field<FaultPlan> = (data, where) => {
  const checked: FaultPlan = plan(data, where)
  for (const [i, { fault: done }] of checked.actions.entries())
    if (done.type === 'crash' && done.targets.length !== done.downMs.length)
      throw new FieldError(`${where}.actions.${i}.fault.downMs`, 'has not one time for each target')
  return checked
}

/** Describes an action in one line of a trace. */
export function describeAction({ fault }: FaultAction): string {
  const details = Object.entries(fault)
    .filter(([name]) => name !== 'type')
    .map(([name, value]) => `${name}=${describeValue(value)}`)
  return [fault.type, ...details].join(' ')
}

function describeValue(value: unknown): string {
  if (Array.isArray(value)) return value.map(describeValue).join('+')
  if (typeof value !== 'object' || value === null) return String(value)
  if ('role' in value) return describeTarget(value as Target)
  return JSON.stringify(value)
}

function describeTarget(target: Target): string {
  if (target.role === 'process') return target.name
  if (target.role === 'client') return `client ${target.index}`
  if (target.role === 'mover') return `mover (${target.part})`
  return 'chain' in target ? `${target.role} of ${target.chain}` : target.role
}

/** Says which promises hold in a run with this plan. */
export const promisesOf = ({ kinds }: Pick<FaultPlan, 'kinds'>) => ({
  /** Strong reads are linearizable, and the observer may check leases. */
  leasesHold: !kinds.includes('drift-beyond'),
  /** No acknowledged write is ever lost. */
  writesStay: !kinds.includes('override'),
  /**
   * The coordinators' tree never goes back. Otherwise only what the data servers know of it is restored in
   * the end.
   */
  treeStays: !kinds.some((kind) => LOSSES_OF_THE_TREE.includes(kind)),
})
