import type { Principal } from '../../../protocol/access.ts'
import { REDIS_LISTENER_LIMITS } from '../listener/settings.ts'

/**
 * Counts the writes in flight for each user, across all of the user's connections, so that they can be
 * limited. The cluster's own processes are not counted and have no limit.
 */
export class WritesInFlight {
  readonly #counts = new Map<string, number>()

  isFull(user: Principal | null): boolean {
    return (
      user?.member === false && (this.#counts.get(user.name) ?? 0) >= REDIS_LISTENER_LIMITS.writesOfUserMax
    )
  }

  add(user: Principal | null, by: 1 | -1): void {
    if (user?.member === false) this.#counts.set(user.name, (this.#counts.get(user.name) ?? 0) + by)
  }
}
