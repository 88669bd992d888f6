/**
 * Receives a snapshot: pages of the sender's clean store. New entries keep arriving at the same time, so the
 * chain need not stop its writes for the transfer (docs/PROTOCOL.md, trap 14).
 */
import type { ChainMessage } from '../../protocol/chain-messages.ts'
import { NO_EPOCH, NO_SEQ } from '../../protocol/ids.ts'
import type { ReplicaOutbox } from '../events.ts'
import type { Replica } from '../state.ts'
import { persistTruncateOrReset } from './rewrite.ts'
import { mergeSnapshotSession } from './snapshot-outgoing.ts'
import type { IncomingSnapshot } from './snapshot-state.ts'

type LinkAccept = Extract<ChainMessage, { type: 'link-accept' }>
type SnapshotPage = Extract<ChainMessage, { type: 'snapshot-page' }>

/**
 * Starts to receive a snapshot, and discards this replica's own state. If the replica restarts before the
 * snapshot is complete and durable, it discards the incomplete snapshot too.
 */
export function beginIncomingSnapshot(
  replica: Replica,
  { from, transfer }: LinkAccept,
  out: ReplicaOutbox,
): void {
  const { upstream } = replica
  if (upstream === null) return
  const isRebuild = replica.damage !== null
  const isSecondTry = replica.incoming?.isComplete === false && replica.incoming.from === upstream.server
  if (isRebuild && replica.incoming?.isRebuild !== true) out.setStoreAside?.('damaged')
  replica.recounts.clear()
  replica.lacksRows = false
  replica.store.clear()
  replica.store.setMeta({ receivingSnapshot: true, memberEpoch: NO_EPOCH, applied: from })
  replica.log.reset(from)
  replica.upstreamDurable = NO_SEQ
  replica.decodeFailure = null
  replica.incoming = {
    transfer,
    from: upstream.server,
    incarnation: upstream.incarnation,
    nextPage: 0,
    upTo: null,
    rowCount: 0,
    sessionCount: 0,
    isComplete: null,
    isSecondTry,
    isRebuild,
    flushing: false,
    progressAt: replica.nowMs,
  }
  if (replica.reportState === 'synced') replica.reportState = 'member' // it is no longer caught up
  persistTruncateOrReset(replica, { type: 'reset', to: from }, out)
}

/**
 * Stores a snapshot page. The sender reads each page only when it sends it, so the page may have versions
 * that are newer than the start of the snapshot. That is safe. The page arrives before every entry that
 * committed after the page was read, and the store skips a write that is older than the stored version. So
 * pages and entries together produce the sender's state.
 */
export function storeSnapshotPage(replica: Replica, incoming: IncomingSnapshot, message: SnapshotPage): void {
  for (const item of message.items) replica.store.putSnapshotItem(item)
  for (const part of message.sessions)
    replica.store.putSnapshotSession(mergeSnapshotSession(replica.store.session(part.session), part))
  incoming.nextPage++
  incoming.progressAt = replica.nowMs
  if (!message.done) return
  incoming.upTo = message.upTo
  incoming.rowCount = message.rowCount
  incoming.sessionCount = message.sessionCount
  checkSnapshotIfAtEnd(replica, incoming)
}

/**
 * Compares the store with the sender's counts. The pages were read at different positions, so the two stores
 * are equal only from `upTo` on, and the counts hold only there. Called after the last page and each entry.
 */
export function checkSnapshotIfAtEnd({ store, log }: Replica, incoming: IncomingSnapshot): void {
  if (incoming.upTo === null || incoming.isComplete !== null || log.commit.seq < incoming.upTo) return
  // Mutant: joins-unchecked
  incoming.isComplete = store.rowCount === incoming.rowCount && store.sessionCount === incoming.sessionCount
}

/**
 * Flushes the store once the snapshot is complete: all pages have arrived, the entries that committed
 * during the transfer have been applied, and no row is missing.
 */
export function flushSnapshotIfComplete(replica: Replica, out: ReplicaOutbox): void {
  const { incoming } = replica
  if (incoming?.isComplete !== true || incoming.flushing) return
  incoming.flushing = true
  replica.flushesPending++
  replica.store.setMeta({ receivingSnapshot: false })
  out.flushStore()
}

/** Completes the snapshot once it is durable. */
export function onStoreFlushed(replica: Replica, out: ReplicaOutbox): void {
  replica.flushesPending = Math.max(0, replica.flushesPending - 1)
  if (replica.incoming?.flushing !== true || replica.flushesPending > 0) return
  out.note(`has a complete snapshot, ${replica.store.keyCount} keys at seq ${replica.log.commit.seq}`)
  if (replica.incoming.isRebuild) {
    replica.damage = null
    out.reportRepair?.()
  }
  replica.incoming = null
}
