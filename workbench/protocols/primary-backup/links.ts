/**
 * The primary's side of replication: it keeps a link to each backup, and decides which entries have
 * committed.
 */
import { commitBoundForCatchUp } from '../../../chain/catch-up.ts'
import { advanceCommitPoint } from '../../../chain/commit.ts'
import type { ReplicaOutbox } from '../../../chain/events.ts'
import { setOtherSpaceLimits } from '../../../chain/extensions/space/space-limits.ts'
import { onLinkRequest, sendEntriesDownstream, updateLinkFromAck } from '../../../chain/link-downstream.ts'
import { isStoreDistrusted } from '../../../chain/recovery/damage.ts'
import { onSnapshotReply, sendSnapshotPages } from '../../../chain/recovery/snapshot-outgoing.ts'
import { neighbourSilenceMs } from '../../../chain/round-trip.ts'
import { localDurableSeq, type Replica } from '../../../chain/state.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import { asSeq, NO_SEQ, type Seq, type ServerId } from '../../../protocol/ids.ts'
import { configAsChain, type PrimaryBackupState } from './state.ts'

type LinkRequest = Extract<ChainMessage, { type: 'link-request' }>
type Ack = Extract<ChainMessage, { type: 'ack' }>
type SnapshotReply = Extract<ChainMessage, { type: 'snapshot-ack' | 'snapshot-range' }>

/**
 * Creates a link for each other member and for the joiner, and deletes all other links. An existing link is
 * kept if its server has the same incarnation.
 */
export function updateBackupLinks(state: PrimaryBackupState, config: ChainConfig): void {
  const { links, replica } = state
  const others = [...config.members, ...(config.joining === null ? [] : [config.joining])].filter(
    ({ server }) => server !== replica.self,
  )
  for (const server of links.keys())
    if (!others.some((other) => other.server === server)) links.delete(server)
  for (const { server, incarnation } of others) {
    let link = links.get(server)
    if (link === undefined || (link.downstream !== null && link.downstream.incarnation !== incarnation)) {
      link = newLink(replica)
      links.set(server, link)
    }
    link.config = configAsChain(config, server)
  }
}

/**
 * Creates the state for the primary's link to one backup. The link reuses the chain's code, which supports
 * only one successor. So each link gets an object that looks like the head of a chain of two: it has its own
 * `downstream` and configuration, and inherits all other fields from the primary's replica.
 */
function newLink(replica: Replica): Replica {
  const link: Replica = Object.create(replica)
  link.downstream = null
  link.selfCache = { config: null, incarnation: replica.incarnation, member: null }
  return link
}

/**
 * Forgets what the backups have confirmed. A primary does this if it has missed an epoch, because another
 * member may have been the primary in it:
 * 1. n3 confirms entry 9 to the primary n1. n2 does not have that entry.
 * 2. n1 is asked to leave, so n2 is the primary, and n3 drops entry 9. n1 misses this epoch.
 * 3. n1 is to stay after all. n2 gets entry 9 and confirms it, and n1 would commit it although n3 lacks it.
 */
export function forgetBackupAcks({ links }: PrimaryBackupState): void {
  for (const { downstream } of links.values()) if (downstream !== null) downstream.received = NO_SEQ
}

export function onBackupLinkRequest(
  state: PrimaryBackupState,
  from: ServerId,
  message: LinkRequest,
  out: ReplicaOutbox,
): void {
  const { replica } = state
  const link = state.links.get(from)
  if (link === undefined) return
  const oldDownstream = link.downstream
  link.transfers = replica.transfers
  // A primary that waits for a second member accepts a link only when its whole log is durable. That check
  // needs the real `walDurable`, which `sendEntriesToBackups` overwrites in each link.
  if (replica.standsBy) link.walDurable = replica.walDurable
  onLinkRequest(link, from, message, out)
  replica.transfers = link.transfers // all links share one counter of snapshots
  // The backup may have entries only in memory. In primary/backup, only durable entries count as received.
  if (link.downstream !== null && link.downstream !== oldDownstream) link.downstream.received = NO_SEQ
}

/**
 * Handles a backup's ack: notes the backup's limit on disk space, and commits what is now durable everywhere.
 * The ack's `received` is the last entry that is durable at that backup.
 */
export function onBackupAck(
  state: PrimaryBackupState,
  from: ServerId,
  message: Ack,
  out: ReplicaOutbox,
): void {
  const link = state.links.get(from)
  const downstream = link?.downstream ?? null
  if (link === undefined || downstream === null || downstream.attempt !== message.attempt) return
  updateLinkFromAck(link, downstream, message)
  const { others } = state.replica.space
  if (message.space !== undefined || others.length > 0) {
    const rest = others.filter(({ server }) => server !== from)
    setOtherSpaceLimits(state.replica, [...rest, ...(message.space ?? [])])
  }
  commitDurableEntries(state, out)
}

export function onBackupSnapshotReply(
  state: PrimaryBackupState,
  from: ServerId,
  message: SnapshotReply,
): void {
  const link = state.links.get(from)
  if (link !== undefined) onSnapshotReply(link, from, message)
}

/** Commits the entries that are durable at every member. A joiner that catches up may slow the commits. */
export function commitDurableEntries(state: PrimaryBackupState, out: ReplicaOutbox): void {
  const { replica } = state
  if (!replica.serving) return
  let commit = asSeq(Math.min(leastDurable(state, null), replica.log.last))
  for (const link of state.links.values()) commit = commitBoundForCatchUp(link, commit)
  if (commit > replica.log.commit.seq) advanceCommitPoint(replica, commit, out)
}

/**
 * Returns the last seq that is durable at all members other than `without`, or 0 if one of them has no link.
 */
function leastDurable({ config, replica, links }: PrimaryBackupState, without: ServerId | null): Seq {
  let least = localDurableSeq(replica)
  for (const { server, incarnation } of config?.members ?? []) {
    if (server === replica.self || server === without) continue
    const downstream = links.get(server)?.downstream ?? null
    if (downstream === null || downstream.incarnation !== incarnation) return NO_SEQ
    least = asSeq(Math.min(least, downstream.received))
  }
  return least
}

/**
 * Sends each backup the entries or snapshot pages that it lacks. An `append` also says how far the backup may
 * commit. The chain's code takes that bound from `link.walDurable`, so in a link this field does not describe
 * the disk.
 *
 * Without local reads, the bound is the last seq that is durable at the other members. A change of it causes
 * no message of its own: it is sent with the next entries or heartbeat.
 *
 * With local reads, the bound is the primary's commit point. It is sent at once, because keys are dirty until
 * it arrives. A backup must not commit before the primary:
 * 1. A backup learns that a write is durable at all members, and returns its value to a client.
 * 2. That backup's ack is still on its way, so the primary returns the older value to the next client.
 */
export function sendEntriesToBackups(state: PrimaryBackupState, out: ReplicaOutbox): void {
  const { replica } = state
  for (const [server, link] of state.links) {
    const { downstream } = link
    if (downstream === null) continue
    const isHeartbeatDue = replica.nowMs - downstream.sentAt >= replica.limits.heartbeatMs
    // Mutant: backup-commits-first
    if (state.localReads) link.walDurable = replica.log.commit.seq
    else if (isHeartbeatDue || downstream.sent < replica.log.last)
      link.walDurable = leastDurable(state, server)
    sendEntriesDownstream(link, out)
    if (!isStoreDistrusted(replica)) sendSnapshotPages(link, out)
  }
}

/** Returns a backup that has been silent for `stallMs` or longer, or null if there is none. */
export function stalledBackup({ links, replica }: PrimaryBackupState, out: ReplicaOutbox): ServerId | null {
  for (const [server, { downstream }] of links)
    if (downstream !== null && neighbourSilenceMs(replica, downstream, out) >= replica.limits.stallMs)
      return server
  return null
}
