/**
 * Access to the cluster's znodes below `/catenary`. Without a secret, every client of the coordinators has
 * access. With a secret, only clients that know it do. This uses standard ZooKeeper features, so it also
 * works with Apache ZooKeeper: the digest user `catenary`, whose password is derived from the secret, and
 * ACLs that name only that user.
 */
import type { CoordinatorOptions } from '../../client/coordinator/api.ts'
import { aclDigestId } from '../../protocol/zookeeper/digest.ts'
import { ACL_PERMISSION_BITS } from '../../protocol/zookeeper/ops.ts'
import type { Acl, AclIdentity } from '../../protocol/zookeeper/records.ts'

/** The part of the cluster's secret that gives access to the cluster's znodes. */
export interface ZnodeAccessSecret {
  readonly coordinatorPassword: string
}

/**
 * Logins and ACL for the sessions of the cluster's processes and the operator's tools. An empty object
 * means that the znodes are not protected.
 */
export type ZnodeAuthAndAcl = Pick<CoordinatorOptions, 'auth' | 'acl'>

/**
 * Derives the login and the ACL from a secret.
 * @param former - the previous secret. Znodes that it protects stay accessible, so that their ACLs can be
 * changed to the new secret.
 * @example
 * const client = coordinator({ servers, ...deriveZnodeAuthAndAcl(secret) })
 */
export function deriveZnodeAuthAndAcl(
  secret: ZnodeAccessSecret | null,
  former: ZnodeAccessSecret | null = null,
): ZnodeAuthAndAcl {
  if (secret === null) return {}
  const logins = [secret, ...(former === null ? [] : [former])].map(digestLogin)
  return {
    auth: logins.map((auth) => ({ scheme: 'digest', auth })),
    // Name the user explicitly in the ACL. We do not use ZooKeeper's shortcut scheme `auth`, because it
    // grants access to every identity of our session, and other clients might share one of those.
    acl: clusterOnlyAcl(clusterDigestAclId(secret)),
  }
}

/** The `digest` id of the cluster. It is a hash, and not enough to log in. */
export const clusterDigestAclId = (secret: ZnodeAccessSecret): string => aclDigestId(digestLogin(secret))

/** Returns an ACL that gives all permissions to the cluster with this `digest` id, and none to others. */
export const clusterOnlyAcl = (id: string): Acl[] => [
  { perms: ACL_PERMISSION_BITS.all, id: { scheme: 'digest', id } },
]

/**
 * The identity that coordinators give to a session whose TLS certificate marks it as a process of the
 * cluster.
 */
export const MEMBER_CERTIFICATE_ACL_ID: AclIdentity = { scheme: 'x509', id: 'member' }

/**
 * The ACL for the cluster's znodes if its processes authenticate with certificates instead of a secret. It
 * works only with our own coordinators, not with Apache ZooKeeper.
 */
export const CERTIFICATE_AUTH_AND_ACL: ZnodeAuthAndAcl = {
  acl: [{ perms: ACL_PERMISSION_BITS.all, id: MEMBER_CERTIFICATE_ACL_ID }],
}

const digestLogin = ({ coordinatorPassword }: ZnodeAccessSecret): string => `catenary:${coordinatorPassword}`
