/** Rebuilds a replica's state from its write-ahead log and its store after a restart. */
import { type Entry, emptyEntry } from '../../protocol/entry.ts'
import {
  asMillis,
  asSeq,
  type Epoch,
  isSameLogPosition,
  type LogPosition,
  NO_EPOCH,
  NO_SEQ,
  type Seq,
} from '../../protocol/ids.ts'
import { unreachable } from '../../protocol/invariants.ts'
import type { DecodeFailure, ReplicaOutbox, WriteAheadLogRecord } from '../events.ts'
import type { Replica } from '../state.ts'
import { persistTruncateOrReset } from './rewrite.ts'

const EMPTY: LogPosition = { epoch: NO_EPOCH, seq: NO_SEQ }

interface Replayed {
  /** Position before the first entry, if it is known. */
  base: LogPosition | null
  entries: Entry[]
  commit: LogPosition
  memberEpoch: Epoch
  /** The first entry that could not be read. */
  unreadable: DecodeFailure | null
}

/**
 * Restores a new replica from the `records` of its log on disk, oldest first. Entries above the last known
 * commit point are restored as dirty, because the tail may have committed them (docs/PROTOCOL.md, trap 10).
 * If the replica joins the chain again, it drops those that its predecessor lacks. If it was the last serving
 * member, it keeps them all.
 *
 * If log and store do not match, as after an interrupted snapshot, the replica starts empty. The manager then
 * cannot restart the chain from its incomplete data.
 *
 * Everything that is restored counts as durable. So the caller must sync log and store first, because a
 * killed process may have left data that is only in the page cache.
 */
export function restoreReplica(
  replica: Replica,
  records: Iterable<WriteAheadLogRecord>,
  out: ReplicaOutbox,
): void {
  const replayed = replay(records)
  const { store, log } = replica
  const { applied } = store.meta
  const fits = !store.meta.receivingSnapshot && appendReplayed(replica, replayed, applied, out)
  const { unreadable } = replayed
  if (!fits && unreadable === null) {
    out.note(`log and store do not fit together (applied ${applied.seq}): comes back empty`)
    setAsideIfStoreLostEntries(replica, replayed, out)
    return becomeEmpty(replica, out)
  }
  if (!fits) log.reset(applied)
  let clean = Math.min(replayed.commit.seq, log.last)
  if (unreadable !== null && (unreadable.seq > applied.seq || !fits)) {
    replica.unreadable = { ...unreadable, server: null, times: 1, atMs: replica.nowMs }
    // Apply entries to the store only up to the one before the entry that could not be decoded. An empty
    // entry stands in for that entry. If the empty entry were applied, the store would look complete at the
    // next restart, although it lacks the real entry's writes.
    clean = Math.min(clean, unreadable.seq - 1)
  }
  while (log.commit.seq < clean) store.apply(log.commitNext())
  replica.walDurable = log.last
  replica.hooks.onLogReplaced(replica)
  if (replayed.memberEpoch > store.meta.memberEpoch) store.setMeta({ memberEpoch: replayed.memberEpoch })
}

/**
 * Treats a store as damaged if it lacks entries that the log has dropped. The log drops only what the store has
 * synced, so the store was deleted or set back. What is left may be the last copy, and is kept aside.
 *
 * A crash at the beginning of a snapshot leaves such a gap without any damage. The log then has a `reset`, and
 * no membership after it.
 */
function setAsideIfStoreLostEntries(replica: Replica, replayed: Replayed, out: ReplicaOutbox): void {
  const { base, entries, memberEpoch } = replayed
  const { applied, receivingSnapshot } = replica.store.meta
  if (replica.damage !== null || receivingSnapshot || (base !== null && memberEpoch === NO_EPOCH)) return
  const dropped = base?.seq ?? (entries[0]?.seq ?? 1) - 1
  if (dropped <= applied.seq) return
  out.setStoreAside?.('unopenable', entries)
  out.reportDamage?.(
    `the store was deleted or rolled back: it ends at seq ${applied.seq}, but the log begins after ${dropped}`,
  )
}

/** Empties a damaged replica that is no member, and that its chain no longer needs. */
export function discardDamagedData(replica: Replica, out: ReplicaOutbox): void {
  out.note('deletes its damaged data, because other servers have taken its place')
  out.setStoreAside?.('damaged')
  replica.incoming = null
  replica.lacksRows = false
  replica.recounts.clear()
  becomeEmpty(replica, out)
}

function becomeEmpty(replica: Replica, out: ReplicaOutbox): void {
  replica.store.clear()
  replica.store.setMeta({ receivingSnapshot: false, memberEpoch: NO_EPOCH })
  replica.log.reset(EMPTY)
  persistTruncateOrReset(replica, { type: 'reset', to: EMPTY }, out)
}

/**
 * Returns the records from which `restoreReplica` rebuilds this replica, once its store is on the disk: the
 * dirty entries. Returns null while an entry cannot be read, because only the log has its bytes.
 */
export function buildCheckpointRecords({ log, store, unreadable }: Replica): WriteAheadLogRecord[] | null {
  if (unreadable !== null || !isSameLogPosition(store.meta.applied, log.commit)) return null
  const records: WriteAheadLogRecord[] = []
  for (let seq = log.commit.seq + 1; seq <= log.last; seq++) {
    const entry = log.entryAt(asSeq(seq))
    if (entry === null) return null
    records.push({ type: 'entry', entry })
  }
  return records
}

function replay(records: Iterable<WriteAheadLogRecord>): Replayed {
  const state: Replayed = { base: null, entries: [], commit: EMPTY, memberEpoch: NO_EPOCH, unreadable: null }
  for (const record of records) {
    switch (record.type) {
      case 'entry':
        if (record.unreadable !== undefined)
          state.unreadable ??= { seq: record.entry.seq, reason: record.unreadable }
        if (state.unreadable !== null) fillGap(state.entries, record.entry.seq)
        state.entries.push(record.entry)
        break
      case 'truncate':
        while ((state.entries.at(-1)?.seq ?? 0) > record.to.seq) state.entries.pop()
        if ((state.unreadable?.seq ?? 0) > record.to.seq) state.unreadable = null
        break
      case 'reset':
        state.base = record.to
        state.entries = []
        state.unreadable = null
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

/**
 * Fills a gap in the seqs with empty entries, so that later entries keep their seqs. A gap can arise because
 * one record on the disk holds several entries: if one cannot be decoded, the rest of that record is lost
 * too.
 */
function fillGap(entries: Entry[], before: Seq): void {
  const last = entries.at(-1)
  if (last === undefined) return
  for (let seq = last.seq + 1; seq < before; seq++) entries.push(emptyEntry(last.epoch, asSeq(seq)))
}

/**
 * Appends to the in-memory log the recovered entries that the store has not applied yet. @returns false if
 * there is a gap between the store and these entries, or if they disagree.
 */
function appendReplayed(
  replica: Replica,
  { base, entries }: Replayed,
  applied: LogPosition,
  out: ReplicaOutbox,
): boolean {
  const { log } = replica
  const first = entries[0]
  if (first === undefined) {
    log.reset(applied)
    return base === null || base.seq <= applied.seq
  }
  const last = entries.at(-1) ?? first
  if (last.seq <= applied.seq) {
    log.reset(applied)
    // The write-ahead log may end before the last entry in the store, because a joining replica applies
    // committed entries before its own log is synced. The next entry would then leave a gap in the log. So
    // write a `reset` record, which says that the log continues at the store's position.
    if (last.seq < applied.seq) persistTruncateOrReset(replica, { type: 'reset', to: applied }, out)
    return true
  }
  const known = base !== null && base.seq === first.seq - 1 ? base : first.seq === 1 ? EMPTY : null
  log.reset(known ?? { epoch: first.epoch, seq: first.seq })
  if (log.base.seq > applied.seq && !isSameLogPosition(log.base, applied)) {
    return joinsApplied(replica, entries, applied)
  }
  for (const entry of known === null ? entries.slice(1) : entries) log.push(entry, asMillis(0))
  if (!log.has(applied)) return false
  while (log.commit.seq < applied.seq) log.commitNext()
  return true
}

/**
 * Restores a log that begins directly after the store's position. @returns false if it does not begin there.
 */
function joinsApplied({ log }: Replica, entries: readonly Entry[], applied: LogPosition): boolean {
  const first = entries[0]
  if (first?.seq !== applied.seq + 1 || first.epoch < applied.epoch) return false
  log.reset(applied)
  for (const entry of entries) log.push(entry, asMillis(0))
  return true
}
