/** Logins at this listener. If the cluster has no users, everybody is `default` and may do everything. */

import { ANYBODY, type Principal } from '../protocol/access.ts'
import type { ClientSocket } from './ports.ts'

/** `busy`: the password was not checked. */
export type LoginResult = Principal | 'refused' | 'busy'

export interface Access {
  /** The user of a new connection; null: it must log in first. */
  readonly initial: Principal | null
  /** Finds the user by the client's certificate; null: it must log in. Absent: certificates name no users. */
  identify?(socket: ClientSocket): Principal | null
  /** Checks a password. A refusal is delayed on purpose. */
  login(user: string, password: string, remote: string): Promise<LoginResult>
  /** All users, in the order of their names. */
  users(): readonly Principal[]
  /** Calls back when the grants of a user have changed, and when a user has been removed: `gone`. */
  onChange(listener: (principal: Principal, change: 'grants' | 'gone') => void): void
}

/** The user of AUTH with a password alone. */
export const DEFAULT_USER = ANYBODY.name

export const OPEN_ACCESS: Access = {
  initial: ANYBODY,
  login: (user) => Promise.resolve(user === DEFAULT_USER ? ANYBODY : 'refused'),
  users: () => [ANYBODY],
  onChange: () => {},
}
