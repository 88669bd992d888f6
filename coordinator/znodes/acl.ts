/**
 * Access control lists (ACLs) say who may do what with a znode. This file stores and checks them as ZooKeeper
 * does: each znode has its own list, and inherits nothing from its parent.
 */
import { ACL_PERMISSION_BITS } from '../../protocol/zookeeper/ops.ts'
import type { Acl, AclIdentity } from '../../protocol/zookeeper/records.ts'
import { type AuthIdentities, identityUserName, parseIdentities, SUPERUSER } from './identities.ts'
import { isAddressInCidrNetwork, parseCidrNetwork } from './networks.ts'

export const OPEN_ACL: readonly Acl[] = [
  { perms: ACL_PERMISSION_BITS.all, id: { scheme: 'world', id: 'anyone' } },
]
export const READ_ONLY_ACL: readonly Acl[] = [
  { perms: ACL_PERMISSION_BITS.read, id: { scheme: 'world', id: 'anyone' } },
]

/**
 * For each authentication scheme, a function that checks the syntax of an id. The scheme `auth` is not
 * listed, because it stands for the client's own identities and is replaced by them. `sasl` is not supported.
 */
const ID_VALIDATORS: Readonly<Record<string, (id: string) => boolean>> = {
  world: (id) => id === 'anyone',
  digest: (id) => id.split(':').length === 2,
  ip: (id) => parseCidrNetwork(id) !== null,
  x509: (id) => id !== '',
}

/**
 * Returns an ACL in its stored form: `auth` is replaced by the connection's `digest` identities, exact
 * duplicates are dropped, and the order is kept. Returns `null` if the ACL is malformed, or uses `auth` on a
 * connection that has no such identity.
 *
 * @param identities - null for a command that skips ACL checks (see `ZnodeCommand`). Its ACL must be in the
 * stored form already: the entries are neither validated nor expanded.
 */
export function validateAndExpandAcl(
  acl: readonly Acl[],
  identities: AuthIdentities | null,
): readonly Acl[] | null {
  if (identities === null) return acl.length === 0 ? null : deduplicateAcl(acl)
  const list: Acl[] = []
  for (const entry of acl) {
    const { scheme, id } = entry.id
    if (scheme === 'auth') {
      const clientIdentities = parseIdentities(identities).filter((identity) => identity.scheme === 'digest')
      if (clientIdentities.length === 0) return null
      list.push(...clientIdentities.map((identity) => ({ perms: entry.perms, id: identity })))
      continue
    }
    const isValidId = Object.hasOwn(ID_VALIDATORS, scheme) ? ID_VALIDATORS[scheme] : undefined
    if (isValidId === undefined || !isValidId(id)) return null
    list.push(entry)
  }
  return list.length === 0 ? null : deduplicateAcl(list)
}

/**
 * Removes duplicates from an ACL that is already validated. Nearly every znode has the open ACL, which allows
 * everything. To save memory, all those znodes share one ACL object.
 */
export function deduplicateAcl(acl: readonly Acl[]): readonly Acl[] {
  const kept = new Map<string, Acl>()
  for (const entry of acl) kept.set(`${entry.perms} ${entry.id.scheme} ${entry.id.id}`, entry)
  const list = [...kept.values()]
  return isOpen(list) ? OPEN_ACL : list
}

function isOpen([first, ...others]: readonly Acl[]): boolean {
  return first?.perms === ACL_PERMISSION_BITS.all && first.id.scheme === 'world' && others.length === 0
}

/**
 * Whether the ACL grants any of `perms` to any of the identities. If `identities` is null, everything is
 * allowed.
 */
export function isAllowedByAcl(
  acl: readonly Acl[],
  perms: number,
  identities: AuthIdentities | null,
): boolean {
  if (acl === OPEN_ACL || identities === null) return true
  const clientIdentities = parseIdentities(identities)
  if (clientIdentities.some(({ scheme }) => scheme === SUPERUSER.scheme)) return true
  return acl.some((entry) => (entry.perms & perms) !== 0 && matchesAnyIdentity(entry.id, clientIdentities))
}

function matchesAnyIdentity({ scheme, id }: AclIdentity, clientIdentities: readonly AclIdentity[]): boolean {
  if (scheme === 'world') return id === 'anyone'
  return clientIdentities.some((identity) => {
    if (identity.scheme !== scheme) return false
    return scheme === 'ip' ? isAddressInCidrNetwork(identity.id, id) : identity.id === id
  })
}

/** Hides the password digests in an ACL, for clients that may read a znode but not administer it. */
export const aclWithoutPasswordDigests = (acl: readonly Acl[]): readonly Acl[] =>
  acl.map((entry) => {
    if (entry.id.scheme !== 'digest') return entry
    return { perms: entry.perms, id: { scheme: 'digest', id: `${identityUserName(entry.id)}:x` } }
  })
