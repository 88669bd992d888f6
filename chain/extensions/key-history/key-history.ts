/**
 * Adds records to the head's entries, from which an admin can see and undo changes
 * (docs/internals/extensions.md). Nothing but the changefeed reads them, so they change no other behaviour.
 */
import { isCollectionRoot, isReservedKey } from '../../../protocol/collections.ts'
import type { VersionedValue } from '../../../protocol/commands.ts'
import type { KeyWrite } from '../../../protocol/entry.ts'
import { asMillis, type Epoch, type Key, NO_EPOCH } from '../../../protocol/ids.ts'
import { encodeHistoryRecord, type ReplacedValue, STORE_AS_AUTHOR } from '../../../protocol/key-history.ts'
import type { ReplicaOutbox } from '../../events.ts'
import type { ProposedEntry } from '../../hooks.ts'
import { isStoreDistrusted, orIfDamaged } from '../../recovery/damage.ts'
import { isServingHead, type Replica } from '../../state.ts'
import type { ItemReadMode } from '../../store/clean-store.ts'
import { appendAtHead, newestVersionOfKey } from '../../write-path.ts'
import { isDrainingWrites } from '../leaving/leaving.ts'
import { spareEntryBytes } from '../space/space-limits.ts'

interface KeyHistoryState {
  /** The prefixes that this replica records while it is the head. */
  prefixes: readonly Key[]
  /** The last mark that this replica has appended. */
  marked: { readonly prefixes: readonly Key[]; readonly epoch: Epoch; readonly atMs: number }
}

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    readonly keyHistory: KeyHistoryState
  }
}

declare module '../../events.ts' {
  interface ReplicaOutbox {
    /** Returns the prefixes of the setting `history`: the same array until they change. Default: none. */
    historyPrefixes?(): readonly Key[]
  }
}

const NO_PREFIXES: readonly Key[] = []
/** While the head appends anything, its marks are this far apart. */
const MARK_EVERY_MS = 60_000
/** Old values are recorded only while the entry stays below this many times the largest value. */
const ENTRY_VALUES_MAX = 2

export const newKeyHistoryState = (): KeyHistoryState => ({
  prefixes: NO_PREFIXES,
  marked: { prefixes: NO_PREFIXES, epoch: NO_EPOCH, atMs: 0 },
})

/** Takes over the setting, and marks a change of it or of the epoch. It is called at the end of an iteration. */
export function followHistorySetting(replica: Replica, out: ReplicaOutbox): void {
  adoptHistoryPrefixes(replica, out)
  if (!hasUnmarkedChange(replica) || !isServingHead(replica)) return
  if (isDrainingWrites(replica) || isStoreDistrusted(replica)) return
  appendAtHead(replica, { origin: null, writes: [], sessions: null }, out)
}

export function adoptHistoryPrefixes({ keyHistory, config }: Replica, out: ReplicaOutbox): void {
  const prefixes = out.historyPrefixes?.() ?? NO_PREFIXES
  const isOff = prefixes.length === 0 || config === null
  keyHistory.prefixes = isOff ? NO_PREFIXES : prefixes
}

const hasUnmarkedChange = ({ keyHistory: { prefixes, marked }, config }: Replica): boolean =>
  prefixes !== marked.prefixes || (prefixes.length > 0 && marked.epoch !== config?.epoch)

/** Returns the record of an entry that the head is about to append, or undefined if it needs none. */
export function historyOfEntry(
  replica: Replica,
  entry: ProposedEntry,
  writes: readonly KeyWrite[],
): Uint8Array | undefined {
  const { prefixes, marked } = replica.keyHistory
  // This check has a function of its own, because one with closures allocates at each call.
  const isOff = prefixes === NO_PREFIXES && marked.prefixes === NO_PREFIXES
  return isOff ? undefined : buildRecord(replica, entry, writes)
}

function buildRecord(
  replica: Replica,
  { author = STORE_AS_AUTHOR, copied }: ProposedEntry,
  writes: readonly KeyWrite[],
): Uint8Array | undefined {
  const { keyHistory, nowMs, config } = replica
  const { prefixes, marked } = keyHistory
  const isMark = hasUnmarkedChange(replica) || nowMs - marked.atMs >= MARK_EVERY_MS
  const isRecorded = ({ key }: KeyWrite) =>
    prefixes.some((prefix) => key.startsWith(prefix)) && !isReservedKey(key)
  // Keys that move between chains have not changed.
  const hasRecordedKey = copied === undefined && writes.some(isRecorded)
  if (!isMark && !hasRecordedKey) return undefined
  if (isMark) keyHistory.marked = { prefixes, epoch: config?.epoch ?? NO_EPOCH, atMs: nowMs }
  return encodeHistoryRecord({
    atWallMs: asMillis(Math.max(0, Math.ceil(replica.wallMs))),
    author: hasRecordedKey ? author : STORE_AS_AUTHOR,
    prefixes: isMark ? prefixes : null,
    replaced: hasRecordedKey ? replacedValues(replica, writes, isRecorded) : [],
  })
}

function replacedValues(
  replica: Replica,
  writes: readonly KeyWrite[],
  isRecorded: (write: KeyWrite) => boolean,
): (ReplacedValue | null)[] {
  const newBytes = writes.reduce((sum, { value }) => sum + (value?.length ?? 0), 0)
  let roomBytes = Math.min(
    ENTRY_VALUES_MAX * replica.limits.valueBytesMax - newBytes,
    spareEntryBytes(replica),
  )
  return writes.map((write) => {
    if (!isRecorded(write)) return null
    // Once the room is used up, read no more values. A deletion of many large ones must stay cheap.
    const mode = roomBytes < 0 ? 'without-value' : undefined
    const old = orIfDamaged(() => versionToReplace(replica, write.key, mode), undefined)
    if (old === null) return { type: 'absent' }
    if (old === undefined) return { type: 'not-recorded' }
    if (isCollectionRoot(old.value)) return { type: 'collection' }
    roomBytes -= old.value.length
    if (roomBytes < 0) return { type: 'not-recorded' }
    return { type: 'value', value: old.value, expiresAtWallMs: old.expiresAtWallMs }
  })
}

// Mutant: record-skips-dirty-value
function versionToReplace(replica: Replica, key: Key, mode: ItemReadMode | undefined): VersionedValue | null {
  return newestVersionOfKey(replica, key, mode)
}
