/**
 * Receives a snapshot: the rows in which the sender's clean store differs from this one, in the order of
 * their keys (docs/internals/damage.md). New entries keep arriving at the same time, so the chain need not
 * stop its writes (docs/internals/PROTOCOL.md, trap 14).
 *
 * A page is stored at exactly the position at which it was read. So the rows up to the last page are always
 * those of the chain at the commit point (invariant CopiedRowsAreRight). Any member that has the later
 * entries can continue the snapshot, also after a restart of either side.
 */

import type { ChainMessage } from '../../protocol/chain-messages.ts'
import type { Entry } from '../../protocol/entry.ts'
import { type Key, NO_EPOCH, NO_SEQ } from '../../protocol/ids.ts'
import type { ReplicaOutbox } from '../events.ts'
import { takeWhile } from '../log.ts'
import type { Replica } from '../state.ts'
import { deleteRowsNotKept, describeNextRange } from './compare-ranges.ts'
import { needsRebuild, orIfDamaged } from './damage.ts'
import { persistRewrite } from './rewrite.ts'
import { ROWS_PER_PAGE } from './snapshot-outgoing.ts'
import { mergeSnapshotSession } from './snapshot-sessions.ts'
import type { IncomingSnapshot, SnapshotPage } from './snapshot-state.ts'

type LinkAccept = Extract<ChainMessage, { type: 'link-accept' }>

/**
 * Most ranges that are described in one iteration. It is more than one, so that the number of ranges in
 * flight can grow. It is small, because reading many ranges would make the iteration long.
 */
const RANGES_PER_ITERATION = 2

/**
 * Returns the state of a snapshot that a restart has interrupted. It goes on with the next link, which compares
 * all rows after the last page. So the replay of the log may skip their writes, whoever the next sender is.
 */
export const interruptedSnapshot = ({ store, nowMs }: Replica): IncomingSnapshot => ({
  from: null,
  state: 'copying',
  isSecondTry: false,
  isRebuild: store.meta.snapshotProgress?.isRebuild ?? false,
  described: null,
  skipped: { after: store.meta.snapshotProgress?.rightUpTo ?? null },
  pages: [],
  nextPage: 0,
  unconfirmedPage: null,
  progressAt: nowMs,
})

/**
 * Returns the `keptRows` of a link request, or null if a snapshot should begin with an empty store. After a
 * snapshot with a wrong row count, the rows are kept only if the sender has changed, because the error may be
 * in this store's own count.
 */
export function rowsToKeep(replica: Replica): { readonly rightUpTo: Key | null } | null {
  const { store, incoming, upstream } = replica
  const isMiscounted = incoming?.state === 'miscounted'
  if (needsRebuild(replica) || (isMiscounted && incoming.from === upstream?.server)) return null
  const progress = incoming === null || isMiscounted ? null : store.meta.snapshotProgress
  return store.rowCount === 0 && !progress ? null : { rightUpTo: progress?.rightUpTo ?? null }
}

/** Whether the sender goes on with an interrupted snapshot, and with the log that belongs to it. */
export const continuesSnapshot = ({ keptRows }: LinkAccept): boolean =>
  keptRows !== undefined && keptRows.rightUpTo !== null

/**
 * Prepares for the pages of a new link. Unless they continue a snapshot, this resets the log and deletes the
 * sessions. The rows are then deleted too, or are kept only to be compared. A damaged store is set aside.
 */
export function expectSnapshotPages(replica: Replica, accept: LinkAccept, out: ReplicaOutbox): void {
  const { upstream, incoming: before, store } = replica
  if (upstream === null) return
  const isRebuild = replica.damage !== null
  if (needsRebuild(replica)) out.setStoreAside?.('damaged')
  const after = accept.keptRows?.rightUpTo ?? null
  replica.incoming = {
    ...interruptedSnapshot(replica),
    from: upstream.server,
    isSecondTry: before?.from === upstream.server && (before.isSecondTry || before.state === 'miscounted'),
    isRebuild,
    described: accept.keptRows === undefined ? null : { open: [], count: 0, after, hasLast: false },
    skipped: { after },
  }
  if (continuesSnapshot(accept)) return
  replica.recounts.clear()
  replica.lacksRows = false
  if (accept.keptRows === undefined) store.clear()
  // The metadata changes first, because a crash may keep the store's earlier calls and lose the later ones.
  // Mutant: old-progress-trusted
  const snapshotProgress = null
  store.setMeta({ receivingSnapshot: true, snapshotProgress, memberEpoch: NO_EPOCH, applied: accept.from })
  store.deleteSessions()
  replica.log.reset(accept.from)
  replica.upstreamDurable = NO_SEQ
  replica.decodeFailure = null
  if (replica.reportState === 'synced') replica.reportState = 'member' // it is no longer caught up
  persistRewrite(replica, { type: 'reset', to: accept.from }, out)
}

/**
 * Returns an entry without its writes of keys that no page has reached yet. A later page has their result,
 * because it is read at this entry or after it. So the rows of a store that began empty arrive in order, and
 * fill the pages of its file. Rows that were written ahead of them would make those pages split in half.
 */
export function withoutSkippedWrites(entry: Entry, after: Key | null): Entry {
  const { writes, copied } = entry
  // Mutant: copied-keys-skipped
  const isKept = writes.map(({ key }) => after !== null && key <= after)
  const kept = <Item>(list: readonly Item[]) => list.filter((_, index) => isKept[index])
  return { ...entry, writes: kept(writes), ...(copied && { copied: kept(copied) }) }
}

/** Stores the pages that were read at the commit point. Called for each new page, and after each commit. */
export function storePagesAtCommitPoint(replica: Replica, incoming: IncomingSnapshot): void {
  for (const page of takeWhile(incoming.pages, (page) => isAtPositionOf(replica, page)))
    storePage(replica, incoming, page)
}

/**
 * Whether the store is at the position at which a page was read. A page from a later position would be wrong
 * after a restart, if the chain has lost that position meanwhile.
 */
// Mutant: pages-stored-early
function isAtPositionOf({ log }: Replica, page: SnapshotPage): boolean {
  return page.upTo <= log.commit.seq
}

function storePage({ store, nowMs }: Replica, incoming: IncomingSnapshot, page: SnapshotPage): void {
  const { described, isRebuild } = incoming
  const rightUpTo = described === null ? page.rows.lastKey : deleteRowsNotKept(store, described, page)
  store.putSnapshotRun(page.rows)
  if (rightUpTo !== null) store.setMeta({ snapshotProgress: { rightUpTo, isRebuild } })
  if (rightUpTo !== null && incoming.skipped !== null) incoming.skipped = { after: rightUpTo }
  // Mutant: skipping-outlasts-keys
  if (page.endsKeys) incoming.skipped = null
  for (const part of page.sessions)
    store.putSnapshotSession(mergeSnapshotSession(store.session(part.session), part))
  incoming.unconfirmedPage = page.page
  incoming.progressAt = nowMs
  if (!page.done) return
  // Mutant: joins-unchecked
  const isComplete = store.rowCount === page.rowCount && store.sessionCount === page.sessionCount
  incoming.state = isComplete ? 'complete' : 'miscounted'
}

/**
 * Confirms the pages that are in the store, and describes the next range. Called when an iteration ends. The
 * sender has only a few unconfirmed pages in flight, so it waits if the receiver's disk is slow.
 */
export function askForMorePages(replica: Replica, out: ReplicaOutbox): void {
  const { incoming, upstream, config, store, limits } = replica
  if (incoming === null || upstream?.linked !== true || config === null) return
  const header = { epoch: config.epoch, attempt: upstream.attempt }
  const { unconfirmedPage, described } = incoming
  if (unconfirmedPage !== null) {
    incoming.progressAt = replica.nowMs
    // Mutant: pages-confirmed-from-memory
    if (incoming.state === 'copying' && out.isStoreBehind?.()) return
    out.send(upstream.server, { type: 'snapshot-ack', ...header, page: unconfirmedPage })
    incoming.unconfirmedPage = null
  }
  if (described === null) return
  const bounds = { limit: ROWS_PER_PAGE, bytesMax: limits.snapshotPageBytes }
  for (let count = 0; count < RANGES_PER_ITERATION; count++) {
    if (described.hasLast || described.open.length > limits.snapshotPagesInFlight) return
    const range = orIfDamaged(() => describeNextRange(store.unguarded, described, bounds), null)
    if (range === null) return
    out.send(upstream.server, { type: 'snapshot-range', ...header, ...range })
  }
}

/** Flushes the store once all pages are in it, and no row is missing. */
export function flushSnapshotIfComplete(replica: Replica, out: ReplicaOutbox): void {
  const { incoming } = replica
  if (incoming?.state !== 'complete') return
  incoming.state = 'flushing'
  replica.flushesPending++
  replica.store.setMeta({ receivingSnapshot: false, snapshotProgress: null })
  out.flushStore()
}

/** Completes the snapshot once it is durable. If it has replaced a damaged store, the damage is repaired. */
export function onStoreFlushed(replica: Replica, out: ReplicaOutbox): void {
  replica.flushesPending = Math.max(0, replica.flushesPending - 1)
  if (replica.incoming?.state !== 'flushing' || replica.flushesPending > 0) return
  out.note(`has a complete snapshot, ${replica.store.keyCount} keys at seq ${replica.log.commit.seq}`)
  if (replica.incoming.isRebuild) {
    replica.damage = null
    out.reportRepair?.()
  }
  replica.incoming = null
}
