/** Rebuilds a replica's state from its write-ahead log and its store after a restart. */

import { EntryBatch } from '../../protocol/codec/entry-batch.ts'
import { type Entry, emptyEntry } from '../../protocol/entry.ts'
import {
  asMillis,
  asSeq,
  EMPTY_LOG_POSITION,
  type Epoch,
  isSameLogPosition,
  type LogPosition,
  NO_EPOCH,
  type Seq,
} from '../../protocol/ids.ts'
import { unreachable } from '../../protocol/invariants.ts'
import { applyToStore } from '../commit.ts'
import type { DecodeFailure, ReplicaOutbox, ReplicaRecord } from '../events.ts'
import type { Replica } from '../state.ts'
import { mayHoldOnlyGoodCopy } from './differing-keys.ts'
import { persistRewrite } from './rewrite.ts'
import { interruptedSnapshot } from './snapshot-incoming.ts'

/** The state that the records of the write-ahead log describe. */
interface Replayed {
  /** Position before the first entry, if it is known. */
  base: LogPosition | null
  batches: EntryBatch[]
  commit: LogPosition
  memberEpoch: Epoch
  /** The first entry that could not be read. */
  decodeFailure: DecodeFailure | null
}

/**
 * Restores a new replica from the `records` of its log on disk, oldest first. Entries above the last known
 * commit point are restored as dirty, because the tail may have committed them (docs/internals/PROTOCOL.md,
 * trap 10). If the replica joins the chain again, it drops those that its predecessor lacks. If it was the
 * last serving member, it keeps them all.
 *
 * If log and store do not match, the replica keeps its rows only to compare them in a snapshot. Such a store
 * never counts as a copy, and neither does one whose snapshot was interrupted. So the manager cannot restart
 * the chain from it.
 *
 * Everything that is restored counts as durable. So the caller must sync log and store first, because a
 * killed process may have left data that is only in the page cache.
 */
export function restoreReplica(replica: Replica, records: Iterable<ReplicaRecord>, out: ReplicaOutbox): void {
  const replayed = replay(records)
  const { store, log } = replica
  const { applied, receivingSnapshot, snapshotProgress } = store.meta
  const { decodeFailure } = replayed
  // The store of an interrupted snapshot has a position only if a page was stored and the log is readable.
  const hasPosition = !receivingSnapshot || (Boolean(snapshotProgress) && decodeFailure === null)
  const logMatchesStore = hasPosition && appendReplayed(replica, replayed, applied, out)
  // An entry that cannot be decoded explains a mismatch. The store then keeps its position.
  if (!logMatchesStore && (decodeFailure === null || receivingSnapshot)) {
    out.note(`log and store do not fit together (applied ${applied.seq}): comes back without a position`)
    setAsideIfStoreLostEntries(replica, replayed, out)
    return store.rowCount === 0 ? becomeEmpty(replica, out) : forgetPosition(replica, out)
  }
  // Mutant: half-copy-counts
  if (receivingSnapshot) replica.incoming = interruptedSnapshot(replica)
  if (!logMatchesStore) log.reset(applied)
  let applyUpTo = Math.min(replayed.commit.seq, log.last)
  if (decodeFailure !== null && (decodeFailure.seq > applied.seq || !logMatchesStore)) {
    replica.decodeFailure = { ...decodeFailure, server: null, times: 1, atMs: replica.nowMs }
    // Apply entries to the store only up to the one before the entry that could not be decoded. An empty
    // entry stands in for that entry. If the empty entry were applied, the store would look complete at the
    // next restart, although it lacks the real entry's writes.
    applyUpTo = Math.min(applyUpTo, decodeFailure.seq - 1)
  }
  while (log.commit.seq < applyUpTo) applyToStore(replica, log.commitNext(applyUpTo))
  replica.walDurable = log.last
  replica.hooks.onLogReplaced(replica)
  if (replayed.memberEpoch > store.meta.memberEpoch) store.setMeta({ memberEpoch: replayed.memberEpoch })
}

/**
 * Treats a store as damaged if it lacks entries that the log has dropped. The log drops only what is
 * durable in the store, so the store was deleted or rolled back. What is left may be the last copy, and is
 * set aside.
 *
 * A crash at the beginning of a snapshot leaves such a gap without any damage. The log then has a `reset`,
 * and no membership after it.
 */
function setAsideIfStoreLostEntries(replica: Replica, replayed: Replayed, out: ReplicaOutbox): void {
  const { base, batches, memberEpoch } = replayed
  const { applied, receivingSnapshot } = replica.store.meta
  if (replica.damage !== null || receivingSnapshot || (base !== null && memberEpoch === NO_EPOCH)) return
  const dropped = base?.seq ?? (batches[0]?.firstSeq ?? 1) - 1
  if (dropped <= applied.seq) return
  out.setStoreAside?.(
    'unopenable',
    batches.flatMap((entries) => [...entries]),
  )
  out.reportDamage?.(
    `the store was deleted or rolled back: it ends at seq ${applied.seq}, but the log begins after ${dropped}`,
  )
}

/**
 * Empties a damaged replica that is not a member, and that its chain no longer needs. If its store may have
 * the only right row of a key, and the disk has no room to set that store aside, nothing changes.
 */
export function discardDamagedData(replica: Replica, out: ReplicaOutbox): void {
  if (mayHoldOnlyGoodCopy(replica, replica.store.meta.scrub, out)) {
    // A store that is set aside as `diverged` stays on the disk until the operator deletes it.
    if (out.setStoreAside?.('diverged') === false) return
  } else {
    out.note('deletes its damaged data, because other servers have taken its place')
    out.setStoreAside?.('damaged')
  }
  replica.lacksRows = false
  replica.recounts.clear()
  becomeEmpty(replica, out)
}

export function becomeEmpty(replica: Replica, out: ReplicaOutbox): void {
  replica.incoming = null
  replica.store.clear()
  replica.store.setMeta({ receivingSnapshot: false, memberEpoch: NO_EPOCH })
  emptyLog(replica, out)
}

/** Makes the store count as an interrupted snapshot, so that its rows are compared and not trusted. */
function forgetPosition(replica: Replica, out: ReplicaOutbox): void {
  replica.store.setMeta({
    receivingSnapshot: true,
    snapshotProgress: null,
    memberEpoch: NO_EPOCH,
    applied: EMPTY_LOG_POSITION,
  })
  replica.incoming = interruptedSnapshot(replica)
  emptyLog(replica, out)
}

function emptyLog(replica: Replica, out: ReplicaOutbox): void {
  replica.log.reset(EMPTY_LOG_POSITION)
  persistRewrite(replica, { type: 'reset', to: EMPTY_LOG_POSITION }, out)
}

/**
 * Returns the records from which `restoreReplica` rebuilds this replica, once its store is on the disk: the
 * dirty entries. Returns null while an entry cannot be read, because only the log has its bytes.
 */
export function buildCheckpointRecords({ log, store, decodeFailure }: Replica): ReplicaRecord[] | null {
  if (decodeFailure !== null || !isSameLogPosition(store.meta.applied, log.commit)) return null
  return Array.from(log.batchesAfter(log.commit.seq), (entries) => ({ type: 'entries', entries }))
}

function replay(records: Iterable<ReplicaRecord>): Replayed {
  const state: Replayed = {
    base: null,
    batches: [],
    commit: EMPTY_LOG_POSITION,
    memberEpoch: NO_EPOCH,
    decodeFailure: null,
  }
  for (const record of records) {
    switch (record.type) {
      case 'entries':
        if (record.unreadable !== undefined)
          state.decodeFailure ??= { seq: record.entries.firstSeq, reason: record.unreadable }
        if (state.decodeFailure !== null) fillGap(state.batches, record.entries.firstSeq)
        state.batches.push(record.entries)
        break
      case 'truncate':
        dropAbove(state.batches, record.to.seq)
        if ((state.decodeFailure?.seq ?? 0) > record.to.seq) state.decodeFailure = null
        break
      case 'reset':
        state.base = record.to
        state.batches = []
        state.decodeFailure = null
        state.commit = record.to
        state.memberEpoch = NO_EPOCH
        break
      case 'commit':
        state.commit = record.position
        break
      case 'member':
        state.memberEpoch = record.epoch
        break
      case 'encoded':
        break // only other protocols, such as Raft, write this type
      default:
        unreachable(record)
    }
  }
  return state
}

function dropAbove(batches: EntryBatch[], seq: Seq): void {
  while ((batches.at(-1)?.firstSeq ?? 0) > seq) batches.pop()
  const last = batches.pop()
  if (last !== undefined) batches.push(last.between(0, seq))
}

/**
 * Fills a gap in the seqs with empty entries, so that later entries keep their seqs. A gap can arise because
 * one record on the disk holds several entries: if one cannot be decoded, the rest of that record is lost
 * too.
 */
function fillGap(batches: EntryBatch[], before: Seq): void {
  const last = batches.at(-1)?.lastPosition
  if (last === undefined) return
  const missing: Entry[] = []
  for (let seq = last.seq + 1; seq < before; seq++) missing.push(emptyEntry(last.epoch, asSeq(seq)))
  if (missing.length > 0) batches.push(EntryBatch.of(missing))
}

/**
 * Fills the in-memory log with the replayed entries. Those that the store has applied count as committed.
 *
 * @returns false if there is a gap between the store and these entries, or if they disagree.
 */
function appendReplayed(
  replica: Replica,
  { base, batches }: Replayed,
  applied: LogPosition,
  out: ReplicaOutbox,
): boolean {
  const { log } = replica
  const first = batches[0]?.positionAt(batches[0].firstSeq)
  if (first === undefined) {
    log.reset(applied)
    return base === null || base.seq <= applied.seq
  }
  const last = batches.at(-1)?.lastPosition ?? first
  if (last.seq <= applied.seq) {
    log.reset(applied)
    // The write-ahead log may end before the last entry in the store, because a joining replica applies
    // committed entries before its own log is synced. The next entry would then leave a gap in the log. So
    // write a `reset` record, which says that the log continues at the store's position.
    if (last.seq < applied.seq) persistRewrite(replica, { type: 'reset', to: applied }, out)
    return true
  }
  const positionBeforeFirst = positionBefore(first, base)
  // If the position before the first entry is unknown, that entry becomes the base, if the store has it.
  const isAfterStore = (positionBeforeFirst ?? first).seq > applied.seq
  if (isAfterStore && (first.seq !== applied.seq + 1 || first.epoch < applied.epoch)) return false
  log.reset(isAfterStore ? applied : (positionBeforeFirst ?? first))
  for (const entries of batches) log.pushBatch(entries.between(log.base.seq, Infinity), asMillis(0))
  if (!log.has(applied)) return false
  while (log.commit.seq < applied.seq) log.commitNext(applied.seq)
  return true
}

/** Returns the position before the first replayed entry, or null if it is not known. */
function positionBefore(first: LogPosition, base: LogPosition | null): LogPosition | null {
  if (base !== null && base.seq === first.seq - 1) return base
  return first.seq === 1 ? EMPTY_LOG_POSITION : null
}
