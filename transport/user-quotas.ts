import { NON_USER_SESSION_OWNER } from '../protocol/access.ts'

/** The share of a port's connections that one address, or a user with most of the connections, may have. */
export const MAIN_CONNECTION_SHARE = 9 / 10

const DEFAULT_SHARE = 1 / 2

/**
 * Divides a limited resource of a process, such as connections, among users. A user's quota is half of the
 * limit after the amounts of all other users are subtracted. For example, if the limit is 100 and the others
 * have 40, a user may have 30. So some always remains for a new user. This quota does not apply to operators,
 * or to clients of a cluster without authentication: they may use all that is free.
 */
export class UserQuotas {
  readonly #max: number
  readonly #taken = new Map<string, number>()
  readonly #mainShare: number
  #total = 0

  /**
   * @param mainShare - the share for a user who has at least as much as all other users together. A sole user
   * always does. Default: half, as for the others.
   */
  constructor(max: number, mainShare = DEFAULT_SHARE) {
    this.#max = max
    this.#mainShare = mainShare
  }

  /**
   * Reserves `amount` of the resource for `owner`, a name from `sessionOwnerName`, until `leave` is called.
   * @returns false, and reserves nothing, if that exceeds the user's quota.
   */
  take(owner: string, amount = 1): boolean {
    const own = this.#taken.get(owner) ?? 0
    const available = this.#max - (this.#total - own)
    const takenByOtherUsers = this.#total - own - (this.#taken.get(NON_USER_SESSION_OWNER) ?? 0)
    const userShare = own >= takenByOtherUsers ? this.#mainShare : DEFAULT_SHARE
    const share = owner === NON_USER_SESSION_OWNER ? 1 : userShare
    // Half is rounded up, so that a user can take the last unit.
    const quota = Math.max(Math.ceil(available / 2), Math.floor(share * available))
    if (own + amount > quota) return false
    this.#setTaken(owner, own + amount)
    this.#total += amount
    return true
  }

  /** Releases an amount that `take` has reserved. */
  leave(owner: string, amount = 1): void {
    this.#setTaken(owner, (this.#taken.get(owner) ?? 0) - amount)
    this.#total -= amount
  }

  #setTaken(owner: string, amount: number): void {
    if (amount > 0) this.#taken.set(owner, amount)
    else this.#taken.delete(owner)
  }
}
