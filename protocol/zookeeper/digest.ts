/**
 * Identities of the `digest` scheme: `user:` and the base64 of the SHA-1 of `user:password`, without salt, as
 * ZooKeeper makes them.
 */
import { sha1 } from '@noble/hashes/legacy.js'
import { toBase64 } from '../base64.ts'

const encoder = new TextEncoder()
const decoder = new TextDecoder()

/**
 * Returns the id that an ACL has for a user and a password.
 *
 * @example aclDigestId('u:p') // 'u:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ='
 */
export function aclDigestId(userAndPassword: string | Uint8Array): string {
  const bytes = typeof userAndPassword === 'string' ? encoder.encode(userAndPassword) : userAndPassword
  const [user = ''] = decoder.decode(bytes).split(':')
  return `${user}:${toBase64(sha1(bytes))}`
}
