/**
 * The list of replication protocols and their traits. The manager, the servers, the command line and the
 * simulator look up traits here. The list is data only, because every process imports it. The code of the
 * chain protocols is in chain/, and that of the others is in workbench/protocols/.
 */
import type { ChangefeedCommand, Expiry, ReadCommand, WriteCommand } from './commands.ts'
import { NEVER_EXPIRES } from './ids.ts'

export interface ReplicationProtocolTraits {
  /** A description of the protocol in a few words. */
  readonly summary: string
  /**
   * Which members accept writes. `head` means that only one member does: a chain's head, a primary, or Raft's
   * leader. The replicas list that member first. `any` means that the protocol has no leader, and so no
   * common log: clients spread their writes, open no session, and never repeat a write.
   */
  readonly writers: MembersAcceptingWrites
  readonly readers: MembersServingStrongReads
  /**
   * Whether the set of replicas can change.
   * - `managed`: the chain manager replaces dead members, and adds or removes members on request.
   * - `fixed`: the manager chooses the members once. Dead members are not replaced.
   */
  readonly members: 'managed' | 'fixed'
  /** Whether a damaged member is rebuilt from another one. Default: false; it stays out with its files. */
  readonly rebuildsDamagedMembers?: boolean
  /** Whether a member that commits before the head can answer writes, too. Default: false. */
  readonly answersEarly?: boolean
  /** The supported features. A command that needs any other is refused before it reaches a replica. */
  readonly features: readonly ReplicationFeature[]
  /** False if strong reads may be stale. Comparisons of the protocols then mention that. Default: true. */
  readonly isLinearizable?: boolean
  /** The interval of a replica's `tick` events. */
  readonly tickMs: number
}

export type MembersAcceptingWrites = 'head' | 'any'

/** Which members answer strong reads. */
export type MembersServingStrongReads = 'any' | 'head' | 'tail'

/**
 * Something that a replication protocol may or may not support: a client's command, or a feature such as
 * client-side caching.
 */
export type ReplicationFeature =
  | (ReadCommand | WriteCommand | ChangefeedCommand)['type']
  /** A put or delete that has a condition, such as compare-and-set. */
  | 'conditions'
  /** A write that gives its key a time to live. */
  | 'expiry'
  /** An atomic read of several keys. */
  | 'multi-get'
  /** `catenary backup` copies the store of one replica. */
  | 'backup'
  /** Clients answer reads from their own caches. */
  | 'delegations'
  /** Slots (hash ranges of keys) can move from one shard to another. */
  | 'slot-moves'

/** The features that any protocol supports if it applies all writes in one order. */
const ORDERED_LOG_FEATURES: readonly ReplicationFeature[] = [
  'get',
  'put',
  'call',
  'delete',
  'scan',
  'conditions',
  'expiry',
  'multi-get',
  'backup',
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

export const ALL_REPLICATION_FEATURES: readonly ReplicationFeature[] = [
  ...ORDERED_LOG_FEATURES,
  'changes',
  'delegations',
  'slot-moves',
]

/**
 * The tick interval of most protocols. It is a little longer than a chain's heartbeat interval, so that a
 * heartbeat is due at every tick of an idle chain. Shorter ticks would waste CPU time, because each tick
 * wakes the process for about 0.2 ms. They would not lower latency, because requests never wait for a tick.
 */
const USUAL_TICK_MS = 105

const ABD = {
  writers: 'any',
  readers: 'any',
  members: 'fixed',
  features: ['get', 'put', 'delete'],
  // A query that waits for a slow member goes to the others at the next tick.
  tickMs: 10,
} as const

/**
 * `craq` is the store's own protocol. The others exist for comparison, and use the same listeners, logs and
 * disks.
 */
export const REPLICATION_PROTOCOLS = {
  craq: {
    summary: 'chain replication with apportioned queries',
    writers: 'head',
    readers: 'any',
    members: 'managed',
    rebuildsDamagedMembers: true,
    answersEarly: true,
    features: ALL_REPLICATION_FEATURES,
    tickMs: USUAL_TICK_MS,
  },
  chain: {
    summary: 'chain replication as first described: reads at the tail',
    writers: 'head',
    readers: 'tail',
    members: 'managed',
    rebuildsDamagedMembers: true,
    answersEarly: true,
    // Only a head grants delegations, and in this protocol the head answers no reads.
    features: ALL_REPLICATION_FEATURES.filter((feature) => feature !== 'delegations'),
    tickMs: USUAL_TICK_MS,
  },
  raft: {
    summary: 'a quorum, reads by ReadIndex',
    writers: 'head',
    readers: 'any',
    members: 'fixed',
    features: ORDERED_LOG_FEATURES,
    tickMs: USUAL_TICK_MS,
  },
  'raft-lease': {
    summary: 'a quorum, reads under the leader’s lease',
    writers: 'head',
    readers: 'any',
    members: 'fixed',
    features: ORDERED_LOG_FEATURES,
    tickMs: USUAL_TICK_MS,
  },
  'raft-quorum-leases': {
    summary: 'a quorum, reads at every member under a lease',
    writers: 'head',
    readers: 'any',
    members: 'fixed',
    features: ORDERED_LOG_FEATURES,
    tickMs: USUAL_TICK_MS,
  },
  'primary-backup': {
    summary: 'a primary that waits for all its backups',
    writers: 'head',
    readers: 'head',
    members: 'managed',
    rebuildsDamagedMembers: true,
    features: ORDERED_LOG_FEATURES,
    tickMs: USUAL_TICK_MS,
  },
  'primary-backup-local': {
    summary: 'a primary that waits for all its backups, which answer reads, too',
    writers: 'head',
    readers: 'any',
    members: 'managed',
    rebuildsDamagedMembers: true,
    features: ORDERED_LOG_FEATURES,
    tickMs: USUAL_TICK_MS,
  },
  abd: { summary: 'a majority quorum without a leader', ...ABD },
  'abd-no-write-back': {
    summary: 'NOT linearizable: ABD whose reads never write back',
    isLinearizable: false,
    ...ABD,
  },
  hermes: {
    summary: 'local reads, and writes in one round from any member to all',
    writers: 'any',
    readers: 'any',
    members: 'managed',
    features: ['get', 'put', 'delete', 'conditions', 'append', 'prepend', 'increment', 'get-and-set'],
    tickMs: USUAL_TICK_MS,
  },
} as const satisfies Record<string, ReplicationProtocolTraits>

/** The name of a protocol, as in `--replication`. */
export type ReplicationProtocolName = keyof typeof REPLICATION_PROTOCOLS
export const REPLICATION_PROTOCOL_NAMES = Object.keys(
  REPLICATION_PROTOCOLS,
) as readonly ReplicationProtocolName[]

const traitsOf = (replication: ReplicationProtocolName): ReplicationProtocolTraits =>
  REPLICATION_PROTOCOLS[replication]

export const hasFixedMembers = (replication: ReplicationProtocolName): boolean =>
  traitsOf(replication).members === 'fixed'

export const isLinearizable = (replication: ReplicationProtocolName): boolean =>
  traitsOf(replication).isLinearizable ?? true

export const isLeaderless = (replication: ReplicationProtocolName): boolean =>
  traitsOf(replication).writers === 'any'

export const rebuildsDamagedMembers = (replication: ReplicationProtocolName): boolean =>
  traitsOf(replication).rebuildsDamagedMembers ?? false

export const supportsFeature = (
  { features }: ReplicationProtocolTraits,
  feature: ReplicationFeature,
): boolean => features === ALL_REPLICATION_FEATURES || features.includes(feature)

/** Returns the feature that a command needs and the protocol lacks; null if it lacks none. */
export function findUnsupportedFeature(
  protocol: ReplicationProtocolTraits,
  command: ReadCommand | WriteCommand | ChangefeedCommand,
): ReplicationFeature | null {
  if (protocol.features === ALL_REPLICATION_FEATURES) return null
  if (!supportsFeature(protocol, command.type)) return command.type
  if (command.type === 'get')
    return command.keys.length > 1 && !supportsFeature(protocol, 'multi-get') ? 'multi-get' : null
  if ('expiry' in command && setsTimeToLive(command.expiry) && !supportsFeature(protocol, 'expiry'))
    return 'expiry'
  const hasCondition = 'condition' in command && command.condition !== null
  return hasCondition && !supportsFeature(protocol, 'conditions') ? 'conditions' : null
}

const setsTimeToLive = (expiry: Expiry): boolean =>
  expiry.type === 'span' || (expiry.type === 'set' && expiry.atWallMs !== NEVER_EXPIRES)

/** Explanations for error messages, because users do not know the internal names of these features. */
const FEATURE_DESCRIPTIONS: Partial<Record<ReplicationFeature, string>> = {
  call: 'scripts, collections, and Redis commands other than GET and SET',
  changes: 'watches',
  delegations: 'a cache in the client',
  expiry: 'a time to live',
  'multi-get': 'a read of several keys',
}

/** Returns the message with which an unsupported feature is refused. */
export function unsupportedFeatureMessage(feature: ReplicationFeature): string {
  const description = FEATURE_DESCRIPTIONS[feature]
  const suffix = description === undefined ? '' : ` (${description})`
  return `the replication protocol of this cluster does not support "${feature}"${suffix}`
}
