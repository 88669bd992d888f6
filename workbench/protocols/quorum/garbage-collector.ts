/**
 * The leader's background work, as at a chain's head. It proposes commands that delete expired keys, delete
 * the parts of deleted or trimmed collections, and expire idle client sessions.
 */
import { BackgroundStepBudget } from '../../../chain/extensions/background/budget.ts'
import {
  findIdleSessions,
  sessionSearchIntervalMs,
} from '../../../chain/extensions/sessions/idle-sessions.ts'
import type { ChainLimits } from '../../../chain/limits.ts'
import type { CleanStore } from '../../../chain/store/clean-store.ts'
import { TOMBSTONE_KEY_PREFIX, TRIM_RECORD_KEY_PREFIX } from '../../../protocol/collections.ts'
import type { Key, Millis, SessionId } from '../../../protocol/ids.ts'
import type { QuorumCommand } from './commands.ts'

export class LeaderGarbageCollector {
  /** When each session was last used. For a session without requests, it is when a search first found it. */
  readonly #sessionUsedAt = new Map<SessionId, Millis>()
  #searchBeganAt: Millis | null = null
  /** The session after which the search for idle sessions continues, or null if no search is in progress. */
  #searchCursor: SessionId | null = null
  /**
   * How many cleanup commands the leader has proposed that are not applied yet. It proposes no new ones until
   * this is 0, because they would find the same keys and sessions again.
   */
  #pendingCount = 0

  onSessionUsed(session: SessionId, nowMs: Millis): void {
    this.#sessionUsedAt.set(session, nowMs)
  }

  /**
   * Notes that a cleanup command was applied or refused. The count may already be 0, because an earlier
   * leader may have proposed that command.
   */
  onCommandEnded(): void {
    if (this.#pendingCount > 0) this.#pendingCount--
  }

  /**
   * Called when this member stops being the leader. The next leader restarts the idle timeout of every
   * session.
   */
  reset(): void {
    this.#sessionUsedAt.clear()
    this.#pendingCount = 0
    this.#searchBeganAt = null
    this.#searchCursor = null
  }

  /** Returns the cleanup commands to propose now, and counts them as pending. */
  takeDueCommands(store: CleanStore, limits: ChainLimits, nowMs: Millis, wallMs: Millis): QuorumCommand[] {
    if (this.#pendingCount > 0) return []
    const commands: QuorumCommand[] = []
    const keys = expiredKeys(store, new BackgroundStepBudget(limits), wallMs)
    if (keys.length > 0) commands.push({ type: 'expire', wallMs, keys })
    const hasAny = (prefix: Key) => store.hasParts && store.scan({ prefix, after: null, limit: 1 }).length > 0
    if (hasAny(TOMBSTONE_KEY_PREFIX)) commands.push({ type: 'empty-tombstones' })
    if (hasAny(TRIM_RECORD_KEY_PREFIX)) commands.push({ type: 'finish-trims' })
    const sessions = this.#idleSessions(store, limits, nowMs)
    if (sessions.length > 0) commands.push({ type: 'expire-sessions', sessions })
    this.#pendingCount = commands.length
    return commands
  }

  #idleSessions(store: CleanStore, limits: ChainLimits, nowMs: Millis): SessionId[] {
    if (this.#searchCursor === null) {
      if (this.#searchBeganAt !== null && nowMs - this.#searchBeganAt < sessionSearchIntervalMs(limits))
        return []
      this.#searchBeganAt = nowMs
    }
    const { idle, next } = findIdleSessions(
      { store, limits, nowMs, lastRequestAt: this.#sessionUsedAt, firstSeenAt: this.#sessionUsedAt },
      this.#searchCursor,
    )
    this.#searchCursor = next
    return idle
  }
}

/**
 * Returns as many expired keys as one command may delete. The values count against the budget, because each
 * member reads them.
 */
function expiredKeys(store: CleanStore, budget: BackgroundStepBudget, wallMs: Millis): Key[] {
  const keys: Key[] = []
  for (const { key } of store.expired(wallMs, budget.scanBounds.limit)) {
    if (budget.isSpent) break
    keys.push(key)
    budget.spend(key.length + (store.get(key)?.value.length ?? 0))
  }
  return keys
}
