/**
 * How Redis clients log in at this server. If the cluster has no users, every client is the user `default`
 * and may do everything.
 */

import { type Principal, UNRESTRICTED_PRINCIPAL } from '../../../protocol/access.ts'
import type { ClientSocket } from '../listener/environment.ts'

/** `busy` means that the server was too busy to check the password. */
export type LoginResult = Principal | 'refused' | 'busy'

export interface RedisAuthenticator {
  /** The user that a new connection starts with, or null if the client must log in first. */
  readonly initial: Principal | null
  /**
   * Finds the user from the client's TLS certificate, or returns null if the client must log in. Absent if
   * certificates do not identify users.
   */
  identify?(socket: ClientSocket): Principal | null
  /**
   * Checks a password. A refusal is delayed on purpose. If the client `hasLeft`, no hash is computed.
   * @param remote - the client's address without the port.
   */
  login(user: string, password: string, remote: string, hasLeft?: () => boolean): Promise<LoginResult>
  /** All users, in the order of their names. */
  users(): readonly Principal[]
  /**
   * Registers a callback that is called when a user's permissions change (`grants`) or a user is removed
   * (`gone`).
   */
  onChange(callback: (principal: Principal, change: 'grants' | 'gone') => void): void
}

/** The user that AUTH logs in if it is given only a password. */
export const DEFAULT_USER = UNRESTRICTED_PRINCIPAL.name

export const UNRESTRICTED_AUTHENTICATOR: RedisAuthenticator = {
  initial: UNRESTRICTED_PRINCIPAL,
  login: (user) => Promise.resolve(user === DEFAULT_USER ? UNRESTRICTED_PRINCIPAL : 'refused'),
  users: () => [UNRESTRICTED_PRINCIPAL],
  onChange: () => {},
}
