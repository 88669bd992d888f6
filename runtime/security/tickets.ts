/**
 * A ticket lets a user who has logged in at a data server use the coordinators and the http listeners. Those
 * take a login in plain text, so the client sends them the ticket instead of the password.
 *
 * A ticket is a keyed hash of the user's name, the password's salt (`generation`) and `passwordId`. So every
 * process with the secret can check it, and it reveals neither secret nor password. It has no rights of its
 * own: it gives the user's current grants. It becomes invalid when the user is removed or that password stops
 * being valid.
 */
import { createHmac, timingSafeEqual } from 'node:crypto'
import { isAdmin, type Principal } from '../../protocol/access.ts'
import type { UserDirectory } from '../../protocol/scram.ts'
import type { TicketVerdict, UserTicket } from '../../protocol/ticket.ts'
import { clusterDigestAclId, type ZnodeAccessSecret } from './znode-access.ts'

export interface LoginTicketSecret extends ZnodeAccessSecret {
  readonly ticketKey: Uint8Array
}

export class LoginTickets {
  readonly #secret: LoginTicketSecret
  readonly #users: UserDirectory

  constructor(secret: LoginTicketSecret, users: UserDirectory) {
    this.#secret = secret
    this.#users = users
  }

  /**
   * Returns the ticket of a user, or null for a process of the cluster. Over NATS, every client counts as
   * such a process without any login, so it must not get a ticket.
   */
  issue(principal: Principal): UserTicket | null {
    if (principal.member) return null
    return {
      user: principal.name,
      password: this.#ticketHashOf(principal),
      treeId: isAdmin(principal) ? clusterDigestAclId(this.#secret) : null,
    }
  }

  /** Returns the user whose ticket this is, or null if it is not valid. */
  holderOf({ user, password }: Pick<UserTicket, 'user' | 'password'>): Principal | null {
    const found = this.#users.find(user)
    const presented = Buffer.from(password)
    // A wrong ticket always costs two hashes, so that the timing does not reveal which names exist.
    const holder = [found?.principal, found?.old?.principal].find((principal) => {
      const expected = Buffer.from(this.#ticketHashOf(principal ?? { name: user }))
      return presented.length === expected.length && timingSafeEqual(presented, expected)
    })
    return holder ?? null
  }

  /** Checks a login at a coordinator, which has the form `user:password`. */
  checkAdmin(login: string): TicketVerdict {
    const [user = '', password = ''] = login.split(':')
    const holder = this.holderOf({ user, password })
    if (holder !== null) return isAdmin(holder) ? 'admin' : 'refused'
    return this.#users.isComplete?.() === false && this.#users.find(user) === null ? 'busy' : 'refused'
  }

  /** Returns the keyed hash that a ticket has in its field `password`. */
  #ticketHashOf({
    name,
    generation = '',
    passwordId = '',
  }: Pick<Principal, 'name' | 'generation' | 'passwordId'>): string {
    return createHmac('sha256', this.#secret.ticketKey)
      .update(JSON.stringify([name, generation]))
      .update(passwordId)
      .digest('base64url')
  }
}
