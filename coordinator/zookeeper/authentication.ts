import { aclDigestId } from '../../protocol/zookeeper/digest.ts'
import type { ZkRequestOfOp } from '../../protocol/zookeeper/ops.ts'
import { type AuthIdentities, parseIdentities, SUPERUSER, withIdentity } from '../znodes/identities.ts'

/**
 * Maximum number of identities that one connection may have. The limit is needed because all of them
 * are stored in the log with each of its writes.
 */
const IDENTITIES_MAX = 32
/** Maximum size of the `user:password` of a digest login. */
const LOGIN_BYTES_MAX = 1024

/**
 * Adds an identity to those of a connection. Returns null if the scheme is unknown, the credentials are
 * invalid, or the connection has too many identities.
 * @param superDigest - the `user:digest` of an administrator who may do everything.
 */
export function withAuthenticatedIdentity(
  identities: AuthIdentities,
  { scheme, auth }: Pick<ZkRequestOfOp<'auth'>, 'scheme' | 'auth'>,
  superDigest: string | null,
): AuthIdentities | null {
  if (scheme === 'ip') return identities // every connection already has its `ip` identity
  if (scheme !== 'digest' || (auth?.length ?? 0) > LOGIN_BYTES_MAX) return null
  const id = aclDigestId(auth ?? new Uint8Array(0))
  if (id.includes('\0')) return null // NUL separates the stored identities
  const withRights = id === superDigest ? withIdentity(identities, SUPERUSER) : identities
  const extended = withIdentity(withRights, { scheme, id })
  return parseIdentities(extended).length <= IDENTITIES_MAX ? extended : null
}
