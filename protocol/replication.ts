/**
 * The list of replication protocols and their traits. The manager, the servers, the command line and the
 * simulator look up traits here, and never compare a protocol's name. The list is data only, because every
 * process imports it. The code of the protocols is in replication/.
 */
import type { ChangesCommand, ReadCommand, WriteCommand } from './commands.ts'

export interface ProtocolTraits {
  /** A description of the protocol in a few words. */
  readonly summary: string
  /**
   * Which members accept writes. `head` is the first member of the configuration that the replicas report:
   * the head, the primary or the leader. Clients send writes to that member even if the value is `any`.
   */
  readonly writers: 'head' | 'any'
  readonly readers: Readers
  /**
   * `managed`: the manager replaces dead members, and adds or removes members on request. `fixed`: it forms
   * the group once, and the group goes on without its dead members.
   */
  readonly members: 'managed' | 'fixed'
  /** The supported operations. A server refuses any other operation before it reaches a replica. */
  readonly operations: readonly Operation[]
  /** The interval of a replica's `tick` events. */
  readonly tickMs: number
}

/** Which members answer strong reads. */
export type Readers = 'any' | 'head' | 'tail'

/** A command of clients, or a feature that needs the help of the protocol. */
export type Operation =
  | (ReadCommand | WriteCommand | ChangesCommand)['type']
  /** A put or delete that has a condition, such as compare-and-set. */
  | 'conditions'
  /** Clients answer reads from their own caches. */
  | 'delegations'
  /** Slots move between groups. */
  | 'slot-moves'

/** The operations that any protocol supports if it applies all writes in one order. */
const ORDERED_OPERATIONS: readonly Operation[] = [
  'get',
  'put',
  'call',
  'delete',
  'scan',
  'conditions',
  'append',
  'prepend',
  'increment',
  'get-and-set',
  'expire',
  'expire-in',
  'transaction',
  'open-session',
  'settle',
]

export const ALL_OPERATIONS: readonly Operation[] = [
  ...ORDERED_OPERATIONS,
  'changes',
  'delegations',
  'slot-moves',
]

/**
 * The tick interval is a little longer than the heartbeat interval, so that an idle chain sends a heartbeat
 * at each tick. Each tick wakes the process, which costs about 0.2 ms. Requests do not wait for ticks,
 * because messages drive them.
 */
const CHAIN_TICK_MS = 105
/** Raft measures its timeouts in ticks, so it needs shorter ticks. */
export const QUORUM_TICK_MS = 25

/**
 * `craq` is the store's own protocol. The others exist for comparison, and use the same listeners, logs and
 * disks.
 */
export const PROTOCOLS = {
  craq: {
    summary: 'chain replication with apportioned queries',
    writers: 'head',
    readers: 'any',
    members: 'managed',
    operations: ALL_OPERATIONS,
    tickMs: CHAIN_TICK_MS,
  },
  chain: {
    summary: 'chain replication as first described: reads at the tail',
    writers: 'head',
    readers: 'tail',
    members: 'managed',
    operations: ALL_OPERATIONS,
    tickMs: CHAIN_TICK_MS,
  },
  raft: {
    summary: 'a quorum, reads by ReadIndex',
    writers: 'head',
    readers: 'any',
    members: 'fixed',
    operations: ORDERED_OPERATIONS,
    tickMs: QUORUM_TICK_MS,
  },
  'raft-lease': {
    summary: 'a quorum, reads under the leader’s lease',
    writers: 'head',
    readers: 'any',
    members: 'fixed',
    operations: ORDERED_OPERATIONS,
    tickMs: QUORUM_TICK_MS,
  },
  'primary-backup': {
    summary: 'a primary that waits for all its backups',
    writers: 'head',
    readers: 'head',
    members: 'managed',
    operations: ORDERED_OPERATIONS,
    tickMs: CHAIN_TICK_MS,
  },
} as const satisfies Record<string, ProtocolTraits>

/** The name of a protocol, as in `--replication`. */
export type Replication = keyof typeof PROTOCOLS
export const REPLICATIONS = Object.keys(PROTOCOLS) as readonly Replication[]

export const hasFixedMembers = (replication: Replication): boolean =>
  PROTOCOLS[replication].members === 'fixed'

export const supports = ({ operations }: ProtocolTraits, operation: Operation): boolean =>
  operations === ALL_OPERATIONS || operations.includes(operation)

/** Returns the operation that a command needs and the protocol lacks; null if it lacks none. */
export function missingOperation(
  protocol: ProtocolTraits,
  command: ReadCommand | WriteCommand | ChangesCommand,
): Operation | null {
  if (protocol.operations === ALL_OPERATIONS) return null
  if (!supports(protocol, command.type)) return command.type
  const hasCondition = 'condition' in command && command.condition !== null
  return hasCondition && !supports(protocol, 'conditions') ? 'conditions' : null
}
