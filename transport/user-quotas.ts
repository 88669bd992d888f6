import { NON_USER_SESSION_OWNER } from '../protocol/access.ts'

/**
 * The share of a listener's connections that one client address may have. It is also the `mainShare` with
 * which `UserQuotas` divides connections.
 */
export const MAIN_CONNECTION_SHARE = 9 / 10

/** A user's quota, as a share of the amount that the others have left. */
const DEFAULT_SHARE = 1 / 2

/**
 * Divides a limited resource of a process, such as connections, among users. By default, a user's quota is
 * half of what the others have left. For example, if the limit is 100 and the others have 40, a user may have
 * 30. So one user cannot lock the others out. The quota does not apply to operators, or to clients of a
 * cluster without authentication: they may use all that is free.
 *
 * Amounts are counted by *owner*, a name from `sessionOwnerName`. Each user is one owner. All those without a
 * quota share the owner `NON_USER_SESSION_OWNER`.
 */
export class UserQuotas {
  readonly #max: number
  readonly #takenByOwner = new Map<string, number>()
  readonly #mainShare: number
  #total = 0

  /**
   * @param mainShare - the share of the main user, in place of `DEFAULT_SHARE`. The main user has at least as
   * much as all other users together, so a sole user is always the main user.
   */
  constructor(max: number, mainShare = DEFAULT_SHARE) {
    this.#max = max
    this.#mainShare = mainShare
  }

  /**
   * Reserves `amount` of the resource for `owner`, until `release` is called.
   * @returns false, and reserves nothing, if that exceeds the user's quota.
   */
  take(owner: string, amount = 1): boolean {
    const own = this.#takenByOwner.get(owner) ?? 0
    const available = this.#max - (this.#total - own)
    const takenByNonUsers = this.#takenByOwner.get(NON_USER_SESSION_OWNER) ?? 0
    const takenByOtherUsers = this.#total - own - takenByNonUsers
    const userShare = own >= takenByOtherUsers ? this.#mainShare : DEFAULT_SHARE
    const share = owner === NON_USER_SESSION_OWNER ? 1 : userShare
    // The quota is at least half, rounded up, so that a user can take the last unit.
    const quota = Math.max(Math.ceil(available / 2), Math.floor(share * available))
    if (own + amount > quota) return false
    this.#setTaken(owner, own + amount)
    this.#total += amount
    return true
  }

  /** Releases an amount that `take` has reserved. */
  release(owner: string, amount = 1): void {
    this.#setTaken(owner, (this.#takenByOwner.get(owner) ?? 0) - amount)
    this.#total -= amount
  }

  #setTaken(owner: string, amount: number): void {
    if (amount > 0) this.#takenByOwner.set(owner, amount)
    else this.#takenByOwner.delete(owner)
  }
}
