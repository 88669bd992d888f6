/**
 * Says what each member does about the keys that a scrub has listed (docs/internals/scrub.md). A member
 * stores the list, so that `GuardedStore` refuses these keys, and replaces a stale row by the right one.
 *
 * The list names the right row by its digest. So a copy may come from any server and at any time: it is right
 * until an entry writes the key, and that entry takes the key off the list. The *witnesses* of a listed key
 * are the members whose row may be the right one.
 */
import type { ChainMessage } from '../../protocol/chain-messages.ts'
import { asSeq, type Key, type Seq } from '../../protocol/ids.ts'
import { isSameJson } from '../../protocol/json.ts'
import {
  firstUncomparedKey,
  isInUncountedMajority,
  isOnlyHolder,
  listedKeys,
  rangesRefusedBy,
  type ScrubDifference,
  type ScrubProgress,
  winnersOf,
  withoutOverwrittenKeys,
} from '../../protocol/scrub.ts'
import type { ReplicaOutbox } from '../events.ts'
import type { Replica } from '../state.ts'
import { digestOfItem } from '../store/row-digest.ts'
import { orIfDamaged, otherServingMembers } from './damage.ts'

/**
 * Stores the progress of a scrub, without the keys that this replica has overwritten since their comparison,
 * and with the refusals that it must keep.
 *
 * @param known - the keys that the store already watches for writes. For other keys, the log is searched.
 */
export function adoptScrubProgress(
  replica: Replica,
  progress: ScrubProgress,
  known = listedKeys(replica.store.meta.scrub),
): void {
  const { store, log } = replica
  // Find the earliest seq at which a newly listed key was compared.
  let after: number = log.commit.seq
  for (const [key, { at = after }] of listedKeys(progress)) if (!known.has(key)) after = Math.min(after, at)
  let adopted = withOwnRefusals(replica, progress)
  if (after < log.commit.seq)
    for (const entries of log.batchesAfter(asSeq(Math.max(after, log.base.seq)), log.commit.seq))
      adopted = withoutOverwrittenKeys(adopted, entries)
  // Store only a change, because an idle member must not write to its disk.
  if (!isSameJson(store.meta.scrub, adopted)) store.setMeta({ scrub: adopted })
}

/**
 * Adds to a list what this replica refuses, unless that list's scrub has compared those keys with its rows.
 * The list may be older than the replica's own:
 * 1. The head n1 finds that its own row is wrong, and refuses the key.
 * 2. The chain is rotated before n2 and n3 have heard of that key.
 * 3. The new head n2 sends n1 a list without it.
 *
 * A damaged replica serves nothing, and a snapshot replaces the rows. So neither keeps a refusal.
 */
// Mutant: older-list-ends-refusal
function withOwnRefusals({ store, self, damage }: Replica, progress: ScrubProgress): ScrubProgress {
  if (store.refusalCount === 0 || damage !== null || store.meta.receivingSnapshot) return progress
  const own = store.meta.scrub
  const listed = listedKeys(progress)
  const isRefusedAnyway = (first: Key, last: Key) =>
    rangesRefusedBy(progress, self).some((range) => range.first <= first && last <= range.last)
  const keys = [...store.refused.values()].filter(
    ({ row: { key } }) =>
      !listed.has(key) && !isRefusedAnyway(key, key) && firstUncomparedKey(progress, self, key) === key,
  )
  const ranges = rangesRefusedBy(own, self).flatMap((range) => {
    const first = firstUncomparedKey(progress, self, range.first)
    return first === null || first > range.last || isRefusedAnyway(first, range.last)
      ? []
      : { ...range, first }
  })
  if (keys.length + ranges.length === 0) return progress
  return {
    ...progress,
    differences: [...progress.differences, ...keys],
    refusedRanges: [...(progress.refusedRanges ?? []), ...ranges],
    // If this replica becomes the head again, it must still make the copies of those rows begin again.
    copiesFrom: Math.max(progress.copiesFrom ?? 0, own?.copiesFrom ?? 0),
  }
}

/** Returns the part of a `link-accept` that tells a new member which keys it must refuse. */
// Mutant: joiner-not-told-of-differences
export function scrubFindingsForLink({ store, self }: Replica): { readonly scrub?: ScrubProgress } {
  const { scrub } = store.meta
  if (scrub === undefined || (scrub.copiesFrom === undefined && scrub.differences.length === 0)) return {}
  // This replica adds itself as a witness of each right row that it has. A joiner that has offered such a row
  // thus learns of its arrival long before the next comparison.
  const differences = scrub.differences.map((difference) => {
    const { witnesses = [] } = difference
    return !witnesses.includes(self) && hasRightRow(store, difference)
      ? { ...difference, witnesses: [...witnesses, self] }
      : difference
  })
  return { scrub: { ...scrub, differences } }
}

export function hasRightRow(store: Replica['store'], { table, row, rightDigest }: ScrubDifference): boolean {
  if (table !== 'items' || rightDigest === undefined) return false
  const own = orIfDamaged(() => store.unguarded.get(row.key), null)
  return own !== null && digestOfItem(row.key, own) === rightDigest
}

/**
 * Whether this damaged store must be kept, because it may have the only right row of a listed key. A store
 * that the operator has marked as damaged need not be kept.
 */
// Mutant: damaged-only-copy-rebuilt
export function mayHoldOnlyGoodCopy(
  replica: Replica,
  progress: ScrubProgress | undefined,
  out: ReplicaOutbox,
): boolean {
  if (progress === undefined || out.isMarkedByOperator?.()) return false
  const { store, self } = replica
  const { differences, refusedRanges = [] } = progress
  const others = otherServingMembers(replica)
  const isOnlyHere = (difference: ScrubDifference) =>
    difference.rightDigest === undefined || difference.majority !== undefined
      ? isOnlyHolder(difference, self)
      : hasRightRow(store, difference) && !others.some((server) => difference.witnesses?.includes(server))
  // A member of a majority waits until the head has heard of its damage, and has made a tie. Otherwise it
  // would copy the majority's row, and come back with a sound count.
  // Mutant: majority-rebuilt-before-tie
  if (isInUncountedMajority(progress, self)) return true
  return differences.some(isOnlyHere) || refusedRanges.some((one) => isOnlyHolder(one, self))
}

/** Whether this store has an outvoted row that must be kept until the majority has counted its rows. */
// Mutant: snapshot-replaces-outvoted-row
export function awaitsCountsOfMajority({ self }: Replica, progress: ScrubProgress | undefined): boolean {
  const { differences = [], refusedRanges = [] } = progress ?? {}
  return [...differences, ...refusedRanges].some(
    (one) => one.majority?.includes(self) === false && isOnlyHolder(one, self),
  )
}

/** Whether a store that is up to date until `seq` may hold a row that a scrub has since found to differ. */
// Mutant: copies-outlive-differences
export function mayCopyHoldWrongRow({ store }: Replica, seq: Seq): boolean {
  return seq < (store.meta.scrub?.copiesFrom ?? 0)
}

/** Requests one row from another member: the last listed row that is stale here and right there. */
export function requestRightRow(replica: Replica, out: ReplicaOutbox): void {
  const { store, config, serving } = replica
  if (store.refused.size === 0 || config === null || !serving) return
  const others = otherServingMembers(replica)
  for (const [row, difference] of [...store.refused].reverse()) {
    const source = others.find((server) => winnersOf(difference).includes(server))
    if (source === undefined) continue
    const own = orIfDamaged(() => store.unguarded.get(row), null)
    if (own !== null && own.version < (difference.version ?? 0))
      return out.send(source, { type: 'row-request', epoch: config.epoch, row })
  }
}

/** Sends the members the right rows that they lack, before a snapshot replaces this replica's store. */
// Mutant: joiner-keeps-newest-row-to-itself
export function offerRightRows(replica: Replica, { differences }: ScrubProgress, out: ReplicaOutbox): void {
  const { store, config, log } = replica
  if (config === null) return
  for (const { table, row, rightDigest, witnesses } of differences) {
    const { key } = row
    const own = table === 'items' ? orIfDamaged(() => store.unguarded.get(key), null) : null
    if (own === null || digestOfItem(key, own) !== rightDigest) continue
    const copy = { ...own, key }
    for (const server of otherServingMembers(replica))
      if (!witnesses?.includes(server))
        out.send(server, { type: 'row-reply', epoch: config.epoch, row: key, at: log.commit.seq, copy })
  }
}

/** Replaces a stale row if the reply has the right one. @returns whether it has done so. */
export function replaceStaleRow(
  { store, log }: Replica,
  { copy }: Extract<ChainMessage, { type: 'row-reply' }>,
): boolean {
  if (copy === null || !('key' in copy)) return false
  const { rightDigest, at = Infinity } = store.refused.get(copy.key) ?? {}
  if (at > log.commit.seq || digestOfItem(copy.key, copy) !== rightDigest) return false
  const own = orIfDamaged(() => store.unguarded.get(copy.key), null)
  if (own === null || own.version >= copy.version) return false
  // Replacing a row that has another expiry time may reveal that the expiry index is wrong, and the whole
  // store is then marked as damaged. So wait until the scrub has compared all items, because this member may
  // be the only one with the right rows of some of them.
  if (own.expiresAtWallMs !== copy.expiresAtWallMs && store.meta.scrub?.cursor?.table === 'items')
    return false
  store.putSnapshotItem(copy)
  return true
}
