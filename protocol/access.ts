/**
 * Access control: a user has roles on key prefixes, and the roles decide what the user may do. Authentication
 * is in `scram.ts`.
 */

import type { ClientToServerMessage } from './client-messages.ts'
import { keysOfCommand } from './command-keys.ts'
import type { ChangefeedCommand, ReadCommand, WriteCommand } from './commands.ts'
import { asKey, type Key } from './ids.ts'
import { type AnyKey, keyToText } from './key-bytes.ts'

/**
 * Each role includes the ones before it. `admin` also covers the server itself: backups, settings, and other
 * users' connections.
 */
export const ROLES = ['read', 'write', 'admin'] as const
export type Role = (typeof ROLES)[number]

export interface AccessGrant {
  readonly role: Role
  /** The role applies to all keys with this prefix. An empty prefix means all keys. */
  readonly prefix: Key
  /** Lets a reader cache and mirror these keys, which makes their writers wait. Writers may always do so. */
  readonly mayCache?: true
}

/**
 * The identity and rights of a peer: an authenticated user, or `UNRESTRICTED_PRINCIPAL` if authentication is
 * off.
 */
export interface Principal {
  readonly name: string
  /**
   * Whether the peer counts as a process of the cluster, and not as a user. Chain messages are accepted only
   * from such peers. The field says nothing about the members of a chain.
   */
  readonly member: boolean
  readonly grants: readonly AccessGrant[]
  /**
   * Distinguishes this user from a deleted user who had the same name. It also changes with the password,
   * unless the old password is kept.
   */
  readonly generation?: string
  /**
   * Whether the peer has logged in with a password that `user passwd --keep-old` has replaced. It can change
   * while a connection is open, so read it when it is needed. Each password of a user has its own principal.
   */
  readonly usesOldPassword?: boolean
  /** Tells apart the passwords of one generation. The first password has no id. */
  readonly passwordId?: string | undefined
}

const EVERYTHING: readonly AccessGrant[] = [{ role: 'admin', prefix: asKey('') }]

/** The identity of every peer in a cluster without authentication. It has all rights. */
export const UNRESTRICTED_PRINCIPAL: Principal = { name: 'default', member: true, grants: EVERYTHING }
/** The identity of a process that knows the cluster's secret, such as a server. It has all rights. */
export const CLUSTER_MEMBER_PRINCIPAL: Principal = { name: 'member', member: true, grants: EVERYTHING }

/**
 * The owner that is recorded for a client session if its client is not a named user. That applies to
 * operators, to other servers, and to every client of a cluster without authentication. Only a session's
 * owner may use the session.
 */
export const NON_USER_SESSION_OWNER = ''

/**
 * Returns the text that is recorded as the owner of the client sessions that `principal` opens. Only the
 * owner can use a session. For a user, the text is `name/generation`. That is unambiguous, because no user
 * name contains a slash.
 */
export const sessionOwnerName = ({ member, name, generation = '' }: Principal): string =>
  member ? NON_USER_SESSION_OWNER : `${name}/${generation}`

/**
 * Whether `principal` has `role` on every key that begins with `prefix`. To check a single key, pass the key
 * as the prefix.
 *
 * @example
 * const ann = { name: 'ann', member: false, grants: [{ role: 'write', prefix: asKey('users/') }] }
 * hasRoleOnPrefix(ann, 'read', asKey('users/7')) // true
 */
export function hasRoleOnPrefix({ grants }: Principal, role: Role, prefix: AnyKey): boolean {
  // This function runs for every request, so it must not allocate.
  for (const grant of grants) {
    const hasRole = role === 'read' || grant.role === role || ROLES.indexOf(grant.role) > ROLES.indexOf(role)
    if (hasRole && (grant.prefix === '' || prefix.startsWith(grant.prefix))) return true
  }
  return false
}

/** Whether `principal` may get a delegation of every key that begins with `prefix`. */
export const mayCachePrefix = ({ grants }: Principal, prefix: Key): boolean =>
  grants.some((grant) => (grant.role !== 'read' || grant.mayCache) && prefix.startsWith(grant.prefix))

/** The scheme of ZooKeeper's `addauth` with which an admin shows a ticket to our coordinators. */
export const ADMIN_TICKET_AUTH_SCHEME = 'ticket'

/**
 * The `addauth` with which an operator's command says that it is not a process of the cluster, so that our
 * coordinators log its changes. It is a login, because a client repeats its logins on each new connection.
 * Its scheme is `ip`, because every ZooKeeper server accepts that scheme and ignores the text. A command may
 * append the name of an action that changes no znode. Our coordinators then log that action, too.
 */
export const OPERATOR_ANNOUNCEMENT = { scheme: 'ip', auth: 'catenary command: ' } as const

/**
 * Names somebody who has logged in, for a line of the audit.
 * @param user - null for the cluster's secret.
 */
export const describeActor = (user: string | null, remote: string): string =>
  `${user === null ? 'the cluster’s own login' : `the user ${user}`} at ${remote}`

/** Whether `principal` may see and change the whole server. */
export const isAdmin = (principal: Principal): boolean => hasRoleOnPrefix(principal, 'admin', asKey(''))

/**
 * Returns why this authenticated peer may not send this message, or null if it may. Every connected client
 * may request the cluster map, the status and its own ticket.
 */
export function whyAccessDenied(principal: Principal, message: ClientToServerMessage): string | null {
  switch (message.type) {
    case 'read':
      return whyRoleMissing(principal, 'read', prefixesOfRead(message.command))
    case 'changes':
      return whyChangesDenied(principal, message.command)
    case 'write':
      return whyWriteDenied(principal, message.command)
    case 'map-request':
    case 'status-request':
    case 'ticket-request':
    case 'returned':
    case 'listen': // the replica checks the session's owner
      return null
  }
}

function whyChangesDenied(
  principal: Principal,
  { prefix, mirror, withHistory }: ChangefeedCommand,
): string | null {
  if (withHistory && !isAdmin(principal))
    return `user ${principal.name} may not read the history; only an admin may`
  if (mirror === undefined || mayCachePrefix(principal, prefix))
    return whyRoleMissing(principal, 'read', [prefix])
  const grant = `read+cache:${keyToText(prefix.slice(0, QUOTED_KEY_BYTES_MAX))}`
  return `user ${principal.name} may not mirror these keys; that needs the grant ${JSON.stringify(grant)}, or the right to write them`
}

const prefixesOfRead = (command: ReadCommand): readonly Key[] =>
  command.type === 'scan' ? [command.prefix] : command.keys

/**
 * Checks the rights for a write. A transaction's condition reveals something about a value, so it needs the
 * right to read.
 */
function whyWriteDenied(principal: Principal, command: WriteCommand): string | null {
  // These commands name no key, so the right to write any prefix is enough.
  if (command.type === 'open-session' || (command.type === 'call' && command.keys.length === 0)) {
    if (principal.grants.some(({ role }) => role !== 'read')) return null
    return `user ${principal.name} may not write anything; that needs a write grant`
  }
  if (command.type !== 'transaction') return whyRoleMissing(principal, 'write', keysOfCommand(command))
  const readKeys = [...command.compares.map(({ key }) => key), ...command.reads]
  const writtenKeys = command.writes.map(({ key }) => key)
  return whyRoleMissing(principal, 'read', readKeys) ?? whyRoleMissing(principal, 'write', writtenKeys)
}

/** At most this many bytes of a key are quoted in an error message. */
const QUOTED_KEY_BYTES_MAX = 64

/** Returns why `principal` lacks `role` on one of these keys or prefixes, or null if it has it on all. */
export function whyRoleMissing(principal: Principal, role: Role, prefixes: readonly Key[]): string | null {
  if (hasRoleOnPrefix(principal, role, asKey(''))) return null
  const denied = prefixes.find((prefix) => !hasRoleOnPrefix(principal, role, prefix))
  if (denied === undefined) return null
  const keys = denied === '' ? 'all keys' : JSON.stringify(keyToText(denied.slice(0, QUOTED_KEY_BYTES_MAX)))
  return `user ${principal.name} may not ${role} ${keys}`
}

const GRANT = /^(read|read\+cache|write|admin):(.*)$/s

/**
 * Parses a grant of the form `role:prefix` or `read+cache:prefix`. An empty prefix means all keys.
 *
 * @returns null if the text is not a grant.
 *
 * @example
 * grantFromText('write:users/') // { role: 'write', prefix: 'users/' }
 */
export function grantFromText(text: string): AccessGrant | null {
  const match = GRANT.exec(text)
  if (match?.[1] === undefined) return null
  const utf8 = new TextEncoder().encode(match[2] ?? '')
  const prefix = asKey(String.fromCharCode(...utf8)) // a key has one character for each byte
  return match[1] === 'read+cache'
    ? { role: 'read', prefix, mayCache: true }
    : { role: match[1] as Role, prefix }
}

/** Writes a grant so that `grantFromText` can read it. */
export function grantToText({ role, prefix, mayCache }: AccessGrant): string {
  return `${role}${mayCache ? '+cache' : ''}:${keyToText(prefix)}`
}
