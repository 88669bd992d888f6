/**
 * The join token. It names a node to join through, and holds a key that is derived from the cluster's secret
 * and the token's expiry. So every node can make and check tokens, and nothing is stored about them.
 */
import { createHash } from 'node:crypto'
import { formatAddress, parseHostPort } from '../../protocol/address.ts'
import type { Address } from '../../protocol/transport.ts'
import type { ClusterSecret } from '../../runtime/security/secret.ts'
import { deriveKey } from './encryption.ts'

export interface JoinToken {
  /** A random name of the cluster, in hex. It is no secret. */
  readonly cluster: string
  /** The expiry, in seconds since 1970. */
  readonly expires: number
  readonly key: Buffer
  readonly usesTls: boolean
  /** The http port of the node that has made the token. */
  readonly address: Address
}

export const JOIN_TOKEN_TTL_MS = 3_600_000
export const CLUSTER_ID_BYTES = 8

const PREFIX = 'cat1_'
const KEY_BYTES = 16
const CHECKSUM_BYTES = 4
/** The layout: cluster, expiry (5 bytes), key, TLS (1 byte), address, checksum. */
const EXPIRES_AT = CLUSTER_ID_BYTES
const KEY_AT = EXPIRES_AT + 5
const TLS_AT = KEY_AT + KEY_BYTES
const ADDRESS_AT = TLS_AT + 1

/** Derives a token's key. A token with a changed expiry has the wrong key. */
export const deriveTokenKey = (
  secret: ClusterSecret,
  { cluster, expires }: Pick<JoinToken, 'cluster' | 'expires'>,
): Buffer => deriveKey(secret.joinKey, `token ${cluster} ${expires}`).subarray(0, KEY_BYTES)

/** Makes the text of a token that is valid for `ttlMs` from now on, rounded up to a whole second. */
export function createJoinToken(
  secret: ClusterSecret,
  { cluster, usesTls, address }: Pick<JoinToken, 'cluster' | 'usesTls' | 'address'>,
  ttlMs = JOIN_TOKEN_TTL_MS,
): string {
  const expires = Math.ceil((Date.now() + ttlMs) / 1000)
  const head = Buffer.alloc(ADDRESS_AT)
  head.write(cluster, 'hex')
  head.writeUIntBE(expires, EXPIRES_AT, KEY_AT - EXPIRES_AT)
  deriveTokenKey(secret, { cluster, expires }).copy(head, KEY_AT)
  head.writeUInt8(usesTls ? 1 : 0, TLS_AT)
  const body = Buffer.concat([head, Buffer.from(formatAddress(address))])
  return PREFIX + Buffer.concat([body, checksumOf(body)]).toString('base64url')
}

/**
 * @param source - names the origin of the text in an error, such as `--join`.
 * @throws if the text is no complete token. The message does not contain the text.
 */
export function parseJoinToken(text: string, source: string): JoinToken {
  const word = text.trim()
  if (!word.startsWith(PREFIX))
    throw new Error(
      `${source}: this is no token, because it does not begin with ${PREFIX}. \`catenary node token --data DIR\` prints one on any node`,
    )
  const bytes = Buffer.from(word.slice(PREFIX.length), 'base64url')
  const body = bytes.subarray(0, -CHECKSUM_BYTES)
  const address = parseHostPort(body.subarray(ADDRESS_AT).toString())
  // The decoder skips foreign characters and spare bits, so also compare the text with its own encoding.
  const isWhole =
    PREFIX + bytes.toString('base64url') === word && checksumOf(body).equals(bytes.subarray(-CHECKSUM_BYTES))
  if (!isWhole || address === null)
    throw new Error(`${source}: the token is cut off or mistyped. Copy all of it`)
  return {
    cluster: body.toString('hex', 0, EXPIRES_AT),
    expires: body.readUIntBE(EXPIRES_AT, KEY_AT - EXPIRES_AT),
    key: body.subarray(KEY_AT, TLS_AT),
    usesTls: body.readUInt8(TLS_AT) === 1,
    address,
  }
}

const checksumOf = (body: Buffer): Buffer =>
  createHash('sha256').update(body).digest().subarray(0, CHECKSUM_BYTES)
