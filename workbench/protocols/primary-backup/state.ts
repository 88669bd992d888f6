/**
 * Primary/backup replication, for comparison with the chain (Chain Replication §4, CRAQ §1). The primary
 * accepts writes and answers reads. It sends each entry to all backups at once, and commits the entry when it
 * is durable at all of them. Log, store, exactly-once, links and snapshots reuse the chain's code: the
 * primary and each backup form a chain of two, and all these chains share the primary's log.
 *
 * With `localReads`, the backups answer strong reads too, as CRAQ's replicas do (`backup-reads.ts`).
 */

import type { WaitingRead } from '../../../chain/events.ts'
import { createReplica, type ReplicaOptions } from '../../../chain/extensions/create-replica.ts'
import type { Replica } from '../../../chain/state.ts'
import { type ChainConfig, findMember } from '../../../protocol/chain-config.ts'
import { type Millis, NO_SEQ, type Seq, type ServerId } from '../../../protocol/ids.ts'

/**
 * Version queries that wait at the primary: the id of the newest query of each backup. The reply to that
 * query also answers the earlier ones.
 */
export type WaitingVersionQueries = Map<ServerId, number>

/**
 * One round of barriers, which ask all backups whether they still follow the primary. It proves that a
 * primary without a lease has not been replaced.
 */
export interface BarrierRound {
  /** The number of the round. Barriers and their replies carry it in their field `query`. */
  readonly query: number
  readonly waitsFor: Set<ServerId>
  readonly reads: readonly WaitingRead[]
  /** The version queries that this round answers. They arrived before it began. */
  readonly queries: WaitingVersionQueries
  /** When the barrier was first sent. */
  readonly askedAt: Millis
  /** When the barrier was last sent. */
  requestedAt: Millis
}

export interface PrimaryBackupState {
  /**
   * This member's state, in the form that the chain's code uses. Its configuration is not the real one, but
   * the chain that `configAsChain` builds for this member.
   */
  readonly replica: Replica
  /** Whether backups answer strong reads. They then commit only what the primary has committed. */
  readonly localReads: boolean
  /** The configuration as the manager wrote it. */
  config: ChainConfig | null
  /**
   * At the primary, the state of the link to each backup and to a joining server. Each value looks like the
   * head of a chain of two (see `newLink`). At a backup, the map is empty.
   */
  readonly links: Map<ServerId, Replica>
  /**
   * The last entry that the former primary may have committed and returned to clients. A new primary answers
   * no read before it has committed that entry.
   */
  readableFrom: Seq
  /** The version queries that wait for the next round. The primary's own reads wait in `replica`. */
  waitingQueries: WaitingVersionQueries
  /** The rounds in flight, oldest first. */
  readonly rounds: BarrierRound[]
  /** How many rounds have begun, which is also the number of the newest one. */
  roundCount: number
}

export function createPrimaryBackupState(
  options: ReplicaOptions & { readonly localReads?: boolean },
): PrimaryBackupState {
  return {
    replica: createReplica({ ...options, hasPrimary: true }),
    localReads: options.localReads ?? false,
    config: null,
    links: new Map(),
    readableFrom: NO_SEQ,
    waitingQueries: new Map(),
    rounds: [],
    roundCount: 0,
  }
}

/**
 * Returns the primary: the first serving member that is not leaving, or the first serving member if all are
 * leaving.
 */
function primaryOf(config: ChainConfig): ServerId | null {
  const serving = config.members.filter((member) => member.serving)
  return (serving.find((member) => !member.leaving) ?? serving[0])?.server ?? null
}

export const isPrimary = ({ config, replica }: PrimaryBackupState): boolean =>
  config !== null &&
  replica.alive &&
  primaryOf(config) === replica.self &&
  findMember(config, replica.self)?.incarnation === replica.incarnation

/** Returns the configuration with the primary as its first member, where clients send writes. */
export function configWithPrimaryFirst(config: ChainConfig): ChainConfig {
  const primary = primaryOf(config)
  const first = config.members.filter(({ server }) => server === primary)
  return { ...config, members: [...first, ...config.members.filter(({ server }) => server !== primary)] }
}

/**
 * Returns the configuration as a chain, as `server` sees it. The primary is the head, and a backup or joiner
 * is its direct successor.
 */
export function configAsChain(config: ChainConfig, server: ServerId): ChainConfig {
  const primary = primaryOf(config)
  const fullChain = configWithPrimaryFirst(config)
  if (primary === server) return fullChain
  const pair = config.members.filter((member) => member.server === primary || member.server === server)
  const joining = config.joining?.server === server ? config.joining : null
  if (joining === null && findMember(config, server) === null) return fullChain
  return { ...configWithPrimaryFirst({ ...config, members: pair }), joining }
}
