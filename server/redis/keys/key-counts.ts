/** Counts the keys of each database, for INFO. The chains know only their totals. */
import type { RedisListenerServices, RedisSession } from '../connection/session.ts'
import { ReplyError } from '../resp/reply-error.ts'
import { NUMBERED_DATABASE_PREFIX, splitDatabaseKey } from './databases.ts'
import {
  fetchKeyCount,
  KEYS_PER_SCAN_PAGE,
  scanKeysOfAllDatabases,
  slotsVisibleToSession,
} from './key-listing.ts'

/** The number of keys by the number of their database. */
export type KeyCounts = ReadonlyMap<string, number>

/** A full count may scan any number of keys. The next one waits for this multiple of its duration. */
const FULL_COUNT_PAUSE_FACTOR = 20
/** A quick count scans at most one page. If there are more keys, no quick count is tried for this long. */
const QUICK_COUNT_BACKOFF_MS = 60_000

/**
 * Counts the keys of each database. It scans the numbered databases, and subtracts their keys from the
 * chains' total. While slots are moving that total is unknown, and all keys are scanned.
 *
 * @returns null if the count would need a scan of more than `scannedMax` keys.
 */
export async function countKeysByDatabase(
  session: Pick<RedisSession, 'listener' | 'isReplicaPort' | 'queue' | 'closed'>,
  scannedMax = Number.POSITIVE_INFINITY,
): Promise<KeyCounts | null> {
  const { proxies } = session.listener
  const total = await fetchKeyCount(session, 'all')
  const counts = new Map<string, number>()
  // Only a proxy has numbered databases.
  if (total !== null && !proxies) return counts.set('0', total)
  const range = {
    slots: slotsVisibleToSession(session),
    prefix: total === null ? '' : NUMBERED_DATABASE_PREFIX,
  }
  let scanned = 0
  for await (const { key } of scanKeysOfAllDatabases(session, range)) {
    scanned++
    if (scanned > scannedMax) return null
    const database = proxies ? splitDatabaseKey(key).database : '0'
    counts.set(database, (counts.get(database) ?? 0) + 1)
  }
  if (total === null) return counts
  // The keys that the scan has left out are all in database 0.
  return counts.set('0', (counts.get('0') ?? 0) + total - scanned)
}

/** Caches the key counts for all clients of a proxy, so that a frequent INFO does not scan each time. */
export class DatabaseKeyCounts {
  readonly #listener: RedisListenerServices
  /** The result of the last full count. */
  #cachedCounts: KeyCounts | null = null
  #runningFullCount: Promise<KeyCounts | null> | null = null
  #nextFullCountAtMs = 0
  #nextQuickCountAtMs = 0

  constructor(listener: RedisListenerServices) {
    this.#listener = listener
  }

  /**
   * Returns the result of a quick count if possible. Otherwise it returns the last full count, or null.
   *
   * @param mayRunFullCount - whether to begin a full count if one is due. The call waits for that count only
   * if no result is cached.
   */
  async get(session: RedisSession, mayRunFullCount: boolean): Promise<KeyCounts | null> {
    const { timers } = this.#listener.environment
    if (timers.nowMs() >= this.#nextQuickCountAtMs) {
      const counts = await countKeysByDatabase(session, KEYS_PER_SCAN_PAGE)
      if (counts !== null || !this.#listener.proxies) return counts
      this.#nextQuickCountAtMs = timers.nowMs() + QUICK_COUNT_BACKOFF_MS
    }
    if (mayRunFullCount && timers.nowMs() >= this.#nextFullCountAtMs)
      this.#runningFullCount ??= this.#runFullCount()
    return this.#cachedCounts ?? (mayRunFullCount ? this.#runningFullCount : null)
  }

  async #runFullCount(): Promise<KeyCounts | null> {
    const listener = this.#listener
    const { timers } = listener.environment
    const beganMs = timers.nowMs()
    // The count has a session of its own, so that it goes on if the client that asked for it leaves.
    const session = { listener, isReplicaPort: false, queue: listener.store.scheduler.queue(), closed: false }
    try {
      this.#cachedCounts = await countKeysByDatabase(session)
    } catch (error) {
      // A `ReplyError` means that a chain cannot be read now. The last counts then stay in the cache.
      if (!(error instanceof ReplyError)) listener.onBug(error)
    }
    this.#nextFullCountAtMs = timers.nowMs() + FULL_COUNT_PAUSE_FACTOR * (timers.nowMs() - beganMs)
    this.#runningFullCount = null
    return this.#cachedCounts
  }
}
