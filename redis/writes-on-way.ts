import type { Principal } from '../protocol/access.ts'
import { LIMITS } from './settings.ts'

/**
 * Counts the writes of each user that are on their way, in all connections of that user. Processes of the
 * cluster have no limit.
 */
export class WritesOnWay {
  readonly #counts = new WeakMap<Principal, number>()

  isFull(user: Principal | null): boolean {
    return user?.member === false && (this.#counts.get(user) ?? 0) >= LIMITS.writesOfUserMax
  }

  add(user: Principal | null, by: 1 | -1): void {
    if (user?.member === false) this.#counts.set(user, (this.#counts.get(user) ?? 0) + by)
  }
}
