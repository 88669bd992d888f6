import type { Principal } from '../../../protocol/access.ts'
import { REDIS_LISTENER_LIMITS } from '../listener/settings.ts'

/**
 * Counts the writes in flight for each user, across all of the user's connections, so that they can be
 * limited. The cluster's own processes, and the clients of a cluster without users, have no limit. Their
 * principals have `member` set.
 */
export class WritesInFlight {
  readonly #counts = new Map<string, number>()

  /** Whether the user has reached `writesPerUserMax`. */
  isFull(user: Principal | null): boolean {
    return (
      user?.member === false && (this.#counts.get(user.name) ?? 0) >= REDIS_LISTENER_LIMITS.writesPerUserMax
    )
  }

  /** Counts a write that begins (1) or ends (-1). */
  add(user: Principal | null, change: 1 | -1): void {
    if (user?.member === false) this.#counts.set(user.name, (this.#counts.get(user.name) ?? 0) + change)
  }
}
