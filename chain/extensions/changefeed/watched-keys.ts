/** Finds the log entries that concern a prefix, and decodes as few of them as possible. */
import type { EntryBatch } from '../../../protocol/codec/entry-batch.ts'
import { decodeCollectionPartKey } from '../../../protocol/collections.ts'
import { asSeq, type Key, type Seq } from '../../../protocol/ids.ts'
import type { InMemoryChainLog } from '../../log.ts'
import { slotMoveInEntry } from '../slots/slot-records.ts'
import { PrefixIndex } from './prefix-index.ts'
import { isTrimStep, writesForChangefeed } from './visible-writes.ts'
import type { WaitingChangefeedRequest } from './waiting-requests.ts'

/** The most entries that `skipUnwatchedEntries` scans in one call. */
const SKIPPED_ENTRIES_MAX = 8192

/** Returns the key whose watchers see a write. A part of a collection counts as the collection's key. */
export const watchedKeyOf = (key: Key): Key => decodeCollectionPartKey(key)?.key ?? key

/**
 * Visits each key that a watch may get from these entries, in no particular order. The key is null for a
 * slot move, which concerns all watches.
 */
export function visitWatchedKeys(entries: EntryBatch, visit: (key: Key | null, seq: Seq) => void): void {
  entries.visit({ onWrite: ({ key }, _version, seq) => visit(key, seq) })
  for (const entry of entries.nonPlainEntries()) {
    if (slotMoveInEntry(entry) !== null) visit(null, entry.seq)
    // A trim step writes only parts. Any other change of a collection also writes its root, which has been
    // visited above.
    if (isTrimStep(entry.writes))
      for (const { key } of writesForChangefeed(entry.writes)) visit(watchedKeyOf(key), entry.seq)
  }
}

/**
 * Advances the position `after` of requests past the entries that do not concern them, in one pass over the
 * log. It handles only the requests whose positions are near that of `requests[0]`. If thousands of watches
 * each made their own pass, they would fall behind faster than they catch up.
 *
 * @param requests - their positions must be committed entries of this log.
 */
export function skipUnwatchedEntries(
  log: InMemoryChainLog,
  requests: readonly WaitingChangefeedRequest[],
): void {
  const firstRequestSeq = requests[0]?.after.seq ?? 0
  const nearbyRequests = requests.filter(
    ({ after }) => Math.abs(after.seq - firstRequestSeq) <= SKIPPED_ENTRIES_MAX / 2,
  )
  const from = nearbyRequests.reduce((least, { after }) => Math.min(least, after.seq), Infinity)
  const upTo = Math.min(from + SKIPPED_ENTRIES_MAX, log.commit.seq)

  const seqsByPrefix = new PrefixIndex<Seq[]>()
  for (const { command } of nearbyRequests)
    if (!seqsByPrefix.get(command.prefix)) seqsByPrefix.add(command.prefix, [])
  for (const entries of log.batchesAfter(from, upTo))
    visitWatchedKeys(entries, (key, seq) => {
      for (const seqs of key === null ? seqsByPrefix.values() : seqsByPrefix.matching(key)) seqs.push(seq)
    })
  for (const seqs of seqsByPrefix.values()) seqs.sort((a, b) => a - b)

  for (const waiting of nearbyRequests) {
    const nextWatchedSeq =
      seqsByPrefix.get(waiting.command.prefix)?.find((seq) => seq > waiting.after.seq) ?? upTo + 1
    if (nextWatchedSeq - 1 > waiting.after.seq)
      waiting.after = log.positionAt(asSeq(nextWatchedSeq - 1)) ?? waiting.after
  }
}
