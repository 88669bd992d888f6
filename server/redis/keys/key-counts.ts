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

export type KeyCounts = ReadonlyMap<string, number>

/** The result of a long count is used again for this many times as long as the count has taken. */
const REST_FACTOR = 20
/** After a short count has failed, none is tried for this long. */
const TOO_MANY_MS = 60_000

/**
 * Counts the keys of each database. It scans only the numbered ones, unless slots are moving.
 *
 * @returns null if that would need a scan of more than `scannedMax` keys.
 */
export async function countKeysByDatabase(
  session: Pick<RedisSession, 'listener' | 'follows' | 'queue' | 'closed'>,
  scannedMax = Number.POSITIVE_INFINITY,
): Promise<KeyCounts | null> {
  const { proxies } = session.listener
  const total = await fetchKeyCount(session, 'all')
  const counts = new Map<string, number>()
  const range = {
    slots: slotsVisibleToSession(session),
    prefix: total === null ? '' : NUMBERED_DATABASE_PREFIX,
  }
  let scanned = 0
  for await (const { key } of total === null || proxies ? scanKeysOfAllDatabases(session, range) : []) {
    if (++scanned > scannedMax) return null
    const database = proxies ? splitDatabaseKey(key).database : '0'
    counts.set(database, (counts.get(database) ?? 0) + 1)
  }
  return total === null ? counts : counts.set('0', (counts.get('0') ?? 0) + total - scanned)
}

/**
 * The counts that the clients of a proxy share, so that a monitor's INFO does not scan all keys each time.
 */
export class DatabaseKeyCounts {
  readonly #listener: RedisListenerServices
  /** The result of the last long count. */
  #last: KeyCounts | null = null
  #counting: Promise<KeyCounts | null> | null = null
  #restsUntilMs = 0
  #hasManyUntilMs = 0

  constructor(listener: RedisListenerServices) {
    this.#listener = listener
  }

  /**
   * Counts the keys if that takes one page of a scan. Otherwise it returns the last long count, or null.
   *
   * @param mayScan - whether to begin a long count if one is due. It waits only for the first one.
   */
  async get(session: RedisSession, mayScan: boolean): Promise<KeyCounts | null> {
    const { timers } = this.#listener.environment
    if (timers.nowMs() >= this.#hasManyUntilMs) {
      const counts = await countKeysByDatabase(session, KEYS_PER_SCAN_PAGE)
      if (counts !== null || !this.#listener.proxies) return counts
      this.#hasManyUntilMs = timers.nowMs() + TOO_MANY_MS
    }
    if (mayScan && timers.nowMs() >= this.#restsUntilMs) this.#counting ??= this.#count()
    return this.#last ?? (mayScan ? this.#counting : null)
  }

  async #count(): Promise<KeyCounts | null> {
    const listener = this.#listener
    const { timers } = listener.environment
    const beganMs = timers.nowMs()
    // The count goes on if the client that has asked for it leaves.
    const reader = { listener, follows: false, queue: listener.store.scheduler.queue(), closed: false }
    try {
      this.#last = await countKeysByDatabase(reader)
    } catch (error) {
      if (!(error instanceof ReplyError)) listener.onBug(error)
    }
    this.#restsUntilMs = timers.nowMs() + REST_FACTOR * (timers.nowMs() - beganMs)
    this.#counting = null
    return this.#last
  }
}
