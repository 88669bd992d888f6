/**
 * The primary's side: a link to each backup, what is committed, and what a new primary must find out first.
 */
import { advanceCommit } from '../../chain/commit.ts'
import type { Outbox } from '../../chain/events.ts'
import { heardOf, onLinkRequest, pumpDownstream } from '../../chain/link-downstream.ts'
import type { Log } from '../../chain/log.ts'
import { onSnapshotAck, pumpSnapshot } from '../../chain/recovery/snapshot-outgoing.ts'
import { durableOf, type Replica } from '../../chain/state.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ChainMessage } from '../../protocol/chain-messages.ts'
import { asSeq, NO_SEQ, type Position, type Seq, type ServerId } from '../../protocol/ids.ts'
import { type PrimaryBackup, viewOf } from './state.ts'

type LinkRequest = Extract<ChainMessage, { type: 'link-request' }>
type Ack = Extract<ChainMessage, { type: 'ack' }>
type SnapshotAck = Extract<ChainMessage, { type: 'snapshot-ack' }>

/** Makes a link for each other member, and for the joiner. Links to processes that still run are kept. */
export function arrangeLinks(state: PrimaryBackup, config: ChainConfig): void {
  const { links, replica } = state
  const others = [...config.members, ...(config.joining === null ? [] : [config.joining])].filter(
    ({ server }) => server !== replica.self,
  )
  for (const server of links.keys())
    if (!others.some((other) => other.server === server)) links.delete(server)
  for (const { server, incarnation } of others) {
    const link = links.get(server)
    if (link === undefined || (link.downstream !== null && link.downstream.incarnation !== incarnation))
      links.set(server, newLink(replica))
    const view = links.get(server)
    if (view !== undefined) view.config = viewOf(config, server)
  }
}

/**
 * Makes the primary's replica as one link sees it. Its downstream end and its position in a chain of two
 * belong to the link. Everything else is shared.
 */
function newLink(replica: Replica): Replica {
  const link: Replica = Object.create(replica)
  link.downstream = null
  link.selfCache = { config: null, incarnation: replica.incarnation, member: null }
  return link
}

export function onBackupLinks(state: PrimaryBackup, from: ServerId, message: LinkRequest, out: Outbox): void {
  const { replica } = state
  const link = state.links.get(from)
  if (link === undefined) return
  const before = link.downstream
  link.transfers = replica.transfers
  onLinkRequest(link, from, { ...message, last: meetingPoint(replica.log, message.last) }, out)
  replica.transfers = link.transfers // snapshots are numbered for the life of the server, not of the link
  // The other end may hold entries in memory only. Here only durable ones count as received.
  if (link.downstream !== null && link.downstream !== before) link.downstream.received = NO_SEQ
}

/**
 * Finds the newest position of this log that a log which ends at `last` may also contain. All logs contain
 * the first entries of an epoch's primary, so both ends find the position where they differ within a few
 * rounds, and drop nothing that both have (Raft §5.3 backs up by terms in the same way). Common entries may
 * be committed. If a backup dropped them and then became the primary, they would be lost.
 */
export function meetingPoint(log: Log, last: Position): Position {
  for (let seq = Math.min(last.seq, log.last); seq >= log.base.seq; seq--) {
    const mine = log.positionAt(asSeq(seq))
    if (mine !== null && mine.epoch <= last.epoch) return mine
  }
  return last
}

/** A backup's `received` is what is durable there. */
export function onBackupAck(state: PrimaryBackup, from: ServerId, message: Ack, out: Outbox): void {
  const link = state.links.get(from)
  const downstream = link?.downstream ?? null
  if (link === undefined || downstream === null || downstream.attempt !== message.attempt) return
  heardOf(link, downstream, message)
  decide(state, out)
}

export function onBackupSnapshotAck(state: PrimaryBackup, from: ServerId, message: SnapshotAck): void {
  const link = state.links.get(from)
  if (link !== undefined) onSnapshotAck(link, from, message)
}

/** Commits what every member would still have after a power cut. */
export function decide(state: PrimaryBackup, out: Outbox): void {
  const { replica } = state
  if (!replica.serving) return
  const commit = Math.min(leastDurable(state, null), replica.log.last)
  if (commit > replica.log.commit.seq) advanceCommit(replica, asSeq(commit), out)
}

/** The last entry that is durable at all members, perhaps except one; 0 while one of them has no link. */
function leastDurable({ config, replica, links }: PrimaryBackup, without: ServerId | null): Seq {
  let least = durableOf(replica)
  for (const { server, incarnation } of config?.members ?? []) {
    if (server === replica.self || server === without) continue
    const downstream = links.get(server)?.downstream ?? null
    if (downstream === null || downstream.incarnation !== incarnation) return NO_SEQ
    least = asSeq(Math.min(least, downstream.received))
  }
  return least
}

/**
 * Sends each backup the entries that it lacks. It learns what is durable elsewhere with the next entries or
 * heartbeat.
 */
export function pumpLinks(state: PrimaryBackup, out: Outbox): void {
  const { replica } = state
  for (const [server, link] of state.links) {
    const { downstream } = link
    if (downstream === null) continue
    const due = replica.nowMs - downstream.sentAt >= replica.limits.heartbeatMs
    if (due || downstream.sent < replica.log.last) link.walDurable = leastDurable(state, server)
    pumpDownstream(link, out)
    pumpSnapshot(link, out)
  }
}

/** Finds a backup that has been silent for too long, although both ends may seem to work. */
export function stalledBackup({ links, replica }: PrimaryBackup): ServerId | null {
  for (const [server, { downstream }] of links)
    if (downstream !== null && replica.nowMs - downstream.heardAt >= replica.limits.stallMs) return server
  return null
}
