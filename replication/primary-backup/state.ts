/**
 * Primary/backup replication, for comparison with the chain (Chain Replication §4, CRAQ §1). The primary
 * takes writes and answers reads. It sends each entry to all backups at once, and commits it when it is
 * durable at every one. Log, store, exactly-once, links and snapshots are the chain's own code: each backup
 * is the tail of a chain of two whose head is the primary, and the primary is the head of as many such chains
 * over one log.
 */

import type { WaitingRead } from '../../chain/events.ts'
import type { ReplicaOptions } from '../../chain/extensions.ts'
import { createReplica } from '../../chain/extensions.ts'
import type { Replica } from '../../chain/state.ts'
import { type ChainConfig, memberOf } from '../../protocol/chain-config.ts'
import { type Millis, NO_SEQ, type Seq, type ServerId } from '../../protocol/ids.ts'

/**
 * One barrier that asks all backups whether they still follow the primary. It proves that a primary without a
 * lease has not been replaced.
 */
export interface Round {
  readonly query: number
  readonly waitsFor: Set<ServerId>
  readonly reads: readonly WaitingRead[]
  readonly askedAt: Millis
}

export interface PrimaryBackup {
  /** This member's replica. Its configuration is that of `viewOf` for this member. */
  readonly replica: Replica
  /** The configuration as the manager wrote it. */
  config: ChainConfig | null
  /** The primary's replica as each link sees it, for backups and the joiner. It is empty at a backup. */
  readonly links: Map<ServerId, Replica>
  /**
   * The last entry that the former primary may have committed and shown. A primary answers no read
   * before it has committed that entry.
   */
  readableFrom: Seq
  waitingReads: WaitingRead[]
  round: Round | null
  rounds: number
}

export function createPrimaryBackup(options: ReplicaOptions): PrimaryBackup {
  return {
    replica: createReplica(options),
    config: null,
    links: new Map(),
    readableFrom: NO_SEQ,
    waitingReads: [],
    round: null,
    rounds: 0,
  }
}

/** The first serving member that is not leaving; if all are leaving, the first serving one. */
function primaryOf(config: ChainConfig): ServerId | null {
  const serving = config.members.filter((member) => member.serving)
  return (serving.find((member) => !member.leaving) ?? serving[0])?.server ?? null
}

export const isPrimary = ({ config, replica }: PrimaryBackup): boolean =>
  config !== null &&
  replica.alive &&
  primaryOf(config) === replica.self &&
  memberOf(config, replica.self)?.incarnation === replica.incarnation

/** Members in the order in which clients look for them: the primary first. */
export function primaryFirst(config: ChainConfig): ChainConfig {
  const primary = primaryOf(config)
  const first = config.members.filter(({ server }) => server === primary)
  return { ...config, members: [...first, ...config.members.filter(({ server }) => server !== primary)] }
}

/**
 * The configuration as one server sees it: the primary is the head of all, and a backup or joiner follows it
 * directly.
 */
export function viewOf(config: ChainConfig, server: ServerId): ChainConfig {
  const primary = primaryOf(config)
  const whole = primaryFirst(config)
  if (primary === server) return whole
  const part = config.members.filter((member) => member.server === primary || member.server === server)
  const joining = config.joining?.server === server ? config.joining : null
  if (joining === null && memberOf(config, server) === null) return whole
  return { ...primaryFirst({ ...config, members: part }), joining }
}
