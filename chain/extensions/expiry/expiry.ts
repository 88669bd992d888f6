/**
 * Expiry is a delete that the head issues by its own clock, so that replicas never disagree about it
 * (docs/internals/chain.md). The head finds expired keys in the background (`deleteExpiredKeysStep`), in a
 * write that reads one (`withExpiryDeletions`), or when a replica asks about one (`expiry-reads.ts`).
 */

import { isExpired, type WriteCommand } from '../../../protocol/commands.ts'
import type { Entry, KeyWrite } from '../../../protocol/entry.ts'
import { asKey, asMillis, type Key, type Millis, NEVER_EXPIRES } from '../../../protocol/ids.ts'
import type { KeyEvent } from '../../../protocol/key-events.ts'
import { MILLIS_MAX } from '../../../protocol/limits.ts'
import type { CommandOutcome } from '../../commands/evaluate.ts'
import type { ReplicaOutbox, WaitingRead } from '../../events.ts'
import { orIfDamaged } from '../../recovery/damage.ts'
import { isHead, type Replica } from '../../state.ts'
import type { ExpiryIndexEntry } from '../../store/clean-store.ts'
import { EXPIRY_INDEX_START } from '../../store/expiry-index.ts'
import { appendAtHead, newestVersionOfKey, versionToOverwrite } from '../../write-path.ts'
import { BackgroundStepBudget } from '../background/budget.ts'
import { ownedKeyFilter } from '../slots/slot-owner.ts'
import { ReadsAwaitingVerdict } from './reads-awaiting-verdict.ts'

interface ExpiryState {
  readonly readsAwaitingVerdict: ReadsAwaitingVerdict<WaitingRead>
  /**
   * Where the search for expired keys continues, in the index of keys by expiry time. The keys before this
   * point were deleted, belong to other chains, or are damaged.
   */
  searchCursor: ExpiryIndexEntry
  /** Whether any key may have a time to live. Null until the store has been asked. */
  hasExpiringKeys: boolean | null
}

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    readonly expiry: ExpiryState
  }
}

export const newExpiryState = (): ExpiryState => ({
  readsAwaitingVerdict: new ReadsAwaitingVerdict(),
  searchCursor: EXPIRY_INDEX_START,
  hasExpiringKeys: null,
})

/** The expiry index is read in pages of this many keys. */
const INDEX_PAGE_KEYS = 128

/**
 * Returns a deletion for each of these distinct keys that has expired, until the budget is spent. It skips
 * keys in slots that this chain does not own or has handed over, because another chain decides about them and
 * may still return them. Each deletion carries the head's time in `expiresAtWallMs`, which distinguishes it
 * from a client's deletion.
 */
export function deletionsForExpiredKeys(
  replica: Replica,
  keys: Iterable<Key>,
  budget: BackgroundStepBudget,
): KeyWrite[] {
  const { wallMs } = replica
  const isOwn = ownedKeyFilter(replica)
  const writes: KeyWrite[] = []
  for (const key of keys) {
    if (isOwn?.(key) === false) budget.skip(key.length)
    else {
      // A dirty version may have changed the expiry. A damaged key stays, because its expiry is not known.
      const newest = orIfDamaged(() => newestVersionOfKey(replica, key), null)
      budget.spend(key.length + (newest?.value.length ?? 0))
      if (isExpired(newest, wallMs)) writes.push({ key, value: null, expiresAtWallMs: wallMs })
    }
    if (budget.isSpent) break
  }
  return writes
}

/**
 * Deletes expired keys at the head, as one step of background work.
 *
 * @returns whether the budget was spent, so that more expired keys may be left.
 */
export function deleteExpiredKeysStep(replica: Replica, out: ReplicaOutbox): boolean {
  if (!mayHaveExpiringKeys(replica)) return false
  const { expiry, store, wallMs } = replica
  const budget = new BackgroundStepBudget(replica.limits)
  function* expiredKeys() {
    for (;;) {
      // The search passes over a damaged page of the index. Its keys are deleted when they are next used.
      const page = orIfDamaged(() => store.expired(wallMs, INDEX_PAGE_KEYS, expiry.searchCursor), [])
      for (const { key, at } of page) {
        // The key plus a zero byte is the next possible key.
        expiry.searchCursor = { key: asKey(`${key}\0`), at }
        yield key
      }
      if (page.length < INDEX_PAGE_KEYS) break
    }
    // Move the search cursor forward to the current time. The expiry index on disk may still have outdated
    // rows, for keys that were overwritten. The store never returns those rows, so without this move the
    // cursor would not get past them.
    if (wallMs > expiry.searchCursor.at) expiry.searchCursor = { key: EXPIRY_INDEX_START.key, at: wallMs }
  }
  const writes = deletionsForExpiredKeys(replica, expiredKeys(), budget)
  if (writes.length > 0) appendAtHead(replica, { origin: null, writes, sessions: null }, out)
  return budget.isSpent
}

/**
 * The head searches for expired keys in the order of their expiry times. This function moves the search back
 * if a committed entry has a key whose expiry time the search has already passed. Otherwise the search would
 * miss that key. This happens if the commit took longer than the key's time to live, or if the clock was set
 * back.
 */
export function rewindExpirySearch(expiry: ExpiryState, entry: Entry): void {
  if (entry.copied !== undefined) return // keys of a slot move: the next epoch restarts the search
  for (const { value, expiresAtWallMs: at } of entry.writes)
    if (at !== NEVER_EXPIRES && value !== null && at <= expiry.searchCursor.at)
      expiry.searchCursor = { key: EXPIRY_INDEX_START.key, at }
}

/**
 * Adds deletions for the expired keys that a command has found, so that no replica returns them after this
 * entry.
 */
export function withExpiryDeletions(
  writes: readonly KeyWrite[],
  expired: readonly Key[] | null,
  wallMs: Millis,
): readonly KeyWrite[] {
  if (expired === null) return writes
  const written = new Set(writes.map((write) => write.key))
  const deleted = [...new Set(expired)].filter((key) => !written.has(key))
  return [...writes, ...deleted.map((key) => ({ key, value: null, expiresAtWallMs: wallMs }))]
}

/**
 * Whether this replica is the head and a key expires within `stallMs`. If so, the server must not slow down
 * its timer as it usually does when idle, or the key would be deleted late.
 */
export function isHeadWithKeyExpiringSoon(replica: Replica): boolean {
  const { store, wallMs, limits, expiry } = replica
  if (!isHead(replica)) return false
  return (
    orIfDamaged(() => store.expired(asMillis(wallMs + limits.stallMs), 1, expiry.searchCursor), []).length > 0
  )
}

/** Sets `hasExpiringKeys` if a new entry has a write with an expiry time. */
export function flagIfEntryHasExpiringKeys({ expiry }: Replica, entry: Entry): void {
  if (expiry.hasExpiringKeys !== true && entry.writes.some(hasExpiryTime)) expiry.hasExpiringKeys = true
}

const hasExpiryTime = ({ expiresAtWallMs }: KeyWrite): boolean => expiresAtWallMs !== NEVER_EXPIRES

/**
 * Returns the events of a write: `expired` for each key that it has found or replaced after its expiry time,
 * and then those of its program. A write that replaces such a key would otherwise hide that it has expired.
 *
 * @param readExpiredKeys - the expired keys that the write has read.
 */
export function eventsOfWrite(
  replica: Replica,
  command: WriteCommand,
  { writes, events = NO_EVENTS }: CommandOutcome,
  readExpiredKeys: readonly Key[] | null,
): readonly KeyEvent[] {
  // A program has read each key that it writes, so `readExpiredKeys` already has the expired ones.
  const mayReplace = command.type !== 'call' && mayHaveExpiringKeys(replica)
  const replaced = mayReplace ? writesOverExpiredKeys(replica, writes) : NO_WRITES
  if (readExpiredKeys === null && replaced.length === 0)
    return areEventsImplied(events, writes) ? NO_EVENTS : events
  const expired = new Set([...(readExpiredKeys ?? []), ...replaced.map(({ key }) => key)])
  return [...Array.from(expired, (key) => ({ key, name: 'expired' })), ...events]
}

const NO_EVENTS: readonly KeyEvent[] = []
const NO_WRITES: readonly KeyWrite[] = []

const writesOverExpiredKeys = (replica: Replica, writes: readonly KeyWrite[]): KeyWrite[] =>
  writes.filter(({ key }) => isExpired(versionToOverwrite(replica, key, 'without-value'), replica.wallMs))

/** Whether the events follow from the writes, as those of MSET do, so that the entry need not store them. */
const areEventsImplied = (events: readonly KeyEvent[], writes: readonly KeyWrite[]): boolean =>
  events.length === writes.length &&
  writes.every(({ key, value, expiresAtWallMs }, i) => {
    const event = events[i]
    return value !== null && expiresAtWallMs === NEVER_EXPIRES && event?.name === 'set' && event.key === key
  })

/** Whether any key may have a time to live. If not, a write need not look at the value that it replaces. */
function mayHaveExpiringKeys(replica: Replica): boolean {
  replica.expiry.hasExpiringKeys ??= storeOrLogHasExpiringKey(replica)
  return replica.expiry.hasExpiringKeys
}

const storeOrLogHasExpiringKey = ({ store, log }: Replica): boolean =>
  orIfDamaged(() => store.expired(asMillis(MILLIS_MAX), 1).length > 0, true) ||
  [...log.dirtyKeys()].some((key) => log.newestDirtyVersion(key)?.write.expiresAtWallMs !== NEVER_EXPIRES)
