import type { AclIdentity } from '../../protocol/zookeeper/records.ts'

/**
 * The identities of a connection: a list of `scheme:id` items, such as `ip:10.0.0.1`. The list is
 * kept as one string, because it is stored in the log with every write. It is parsed only if an ACL is not
 * open to everyone.
 */
export type AuthIdentities = string & { readonly brand: 'Identities' }

const SEPARATOR = '\0'

/** The superuser's identity. It may do everything, whatever the ACL says. */
export const SUPERUSER: AclIdentity = { scheme: 'super', id: '' }

export const NO_IDENTITIES = '' as AuthIdentities

/** The `ip` identity that every connection starts with. An IPv4-mapped IPv6 address is converted to IPv4. */
export const identitiesOfIpAddress = (address: string): AuthIdentities =>
  withIdentity(NO_IDENTITIES, { scheme: 'ip', id: plainAddress(address) })

const IPV4_MAPPED_PREFIX = /^::ffff:(?=\d+\.\d+\.\d+\.\d+$)/i
/** Matches `%eth0` in `fe80::1%eth0`. */
const IPV6_ZONE_SUFFIX = /%.*$/

const plainAddress = (address: string): string =>
  address.replace(IPV4_MAPPED_PREFIX, '').replace(IPV6_ZONE_SUFFIX, '')

/** Adds an identity, unless it is there already. No part of `id` may hold a NUL. */
export function withIdentity(identities: AuthIdentities, { scheme, id }: AclIdentity): AuthIdentities {
  const item = `${scheme}:${id}`
  const items = itemsOf(identities)
  return items.includes(item) ? identities : asAuthIdentities([...items, item].join(SEPARATOR))
}

/** Casts the text that is stored in a log entry to `AuthIdentities`, without checking it. */
export const asAuthIdentities = (text: string): AuthIdentities => text as AuthIdentities

/** Parses the identities, in the order in which they were added. */
export function parseIdentities(identities: AuthIdentities): AclIdentity[] {
  return itemsOf(identities).map((item) => {
    const colon = item.indexOf(':')
    return { scheme: item.slice(0, colon), id: item.slice(colon + 1) }
  })
}

export const hasAnyIdentity = (identities: AuthIdentities, wanted: readonly AclIdentity[]): boolean =>
  parseIdentities(identities).some((identity) =>
    wanted.some(({ scheme, id }) => identity.scheme === scheme && identity.id === id),
  )

const itemsOf = (identities: AuthIdentities): string[] =>
  identities === NO_IDENTITIES ? [] : identities.split(SEPARATOR)

/**
 * Returns the part of an identity that may be shown to clients. A digest identity is `user:passwordHash`, so
 * only its user name is returned.
 */
export function identityUserName({ scheme, id }: AclIdentity): string {
  const colon = id.indexOf(':')
  return scheme === 'digest' && colon >= 0 ? id.slice(0, colon) : id
}
