import { NON_USER_SESSION_OWNER } from '../protocol/access.ts'

/**
 * Divides a limited resource of a process, such as connections, among users. A user may have half of what the
 * other users leave free, so some always remains for a new user. This quota does not apply to operators, or
 * to clients of a cluster without authentication: they may use all that is free.
 */
export class UserQuotas {
  readonly #max: number
  readonly #taken = new Map<string, number>()
  #all = 0

  constructor(max: number) {
    this.#max = max
  }

  /**
   * Reserves `amount` of the resource for this user (`owner`, see `sessionOwnerName`) until `leave` is
   * called.
   * @returns false, and reserves nothing, if that exceeds the user's share.
   */
  take(owner: string, amount = 1): boolean {
    const own = this.#taken.get(owner) ?? 0
    const left = this.#max - (this.#all - own)
    if (own + amount > (owner === NON_USER_SESSION_OWNER ? left : Math.ceil(left / 2))) return false
    this.#count(owner, own + amount)
    this.#all += amount
    return true
  }

  leave(owner: string, amount = 1): void {
    this.#count(owner, (this.#taken.get(owner) ?? 0) - amount)
    this.#all -= amount
  }

  #count(owner: string, amount: number): void {
    if (amount > 0) this.#taken.set(owner, amount)
    else this.#taken.delete(owner)
  }
}
