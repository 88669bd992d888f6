/**
 * The join token. It names a node to join through, pins the cluster's CA, and holds a key that is derived
 * from the cluster's secret and the token's record. It is valid while the coordinators store that record
 * (token-list.ts).
 */
import { createHash, randomBytes } from 'node:crypto'
import * as v from 'valibot'
import { formatAddress, parseHostPort } from '../../protocol/address.ts'
import { countSchema, type SchemaOutput } from '../../protocol/json.ts'
import type { Address } from '../../protocol/transport.ts'
import type { ClusterSecret } from '../../runtime/security/secret.ts'
import { CA_FINGERPRINT_BYTES } from '../../transport/ca-fingerprint.ts'
import { deriveKey } from './encryption.ts'

/** An expiry so far away that it stands for never. */
const EXPIRY_MAX = 2 ** 40
const ID_BYTES = 6

/** The stored part of a token. It is not a secret. */
export type TokenRecord = SchemaOutput<typeof tokenRecordSchema>
export const tokenRecordSchema = v.object({
  id: v.pipe(v.string(), v.regex(/^[\da-f]{12}$/)),
  /** The expiry, in seconds since 1970. */
  expires: v.pipe(countSchema, v.maxValue(EXPIRY_MAX)),
})

export interface JoinToken extends TokenRecord {
  /** A random name of the cluster, in hex. It is not a secret. */
  readonly cluster: string
  readonly key: Buffer
  readonly usesTls: boolean
  /** The fingerprint of the cluster's own CA. Null if the cluster does not use that CA. */
  readonly caFingerprint: string | null
  /** The http address of the node that has made the token. */
  readonly address: Address
  /** The name in that node's certificate. Default: the host of `address`. */
  readonly servername?: string
}

/**
 * The token that a node with `--peers` derives from the secret. The coordinators need not store its record,
 * and no other token has its key.
 */
export const PEER_TOKEN = { cluster: 'peers', id: '00'.repeat(ID_BYTES), expires: EXPIRY_MAX } as const

export const JOIN_TOKEN_TTL_MS = 3_600_000
export const JOIN_TOKEN_TTL_MS_MAX = 7 * 86_400_000
export const CLUSTER_NAME_BYTES = 8

const PREFIX = 'cat1_'
const EXPIRY_BYTES = 5
const KEY_BYTES = 16
const CHECKSUM_BYTES = 4
/** The layout: cluster, expiry, key, flags (1 byte), id, CA fingerprint, address, checksum. */
const EXPIRY_OFFSET = CLUSTER_NAME_BYTES
const KEY_OFFSET = EXPIRY_OFFSET + EXPIRY_BYTES
const FLAGS_OFFSET = KEY_OFFSET + KEY_BYTES
const ID_OFFSET = FLAGS_OFFSET + 1
const CA_FINGERPRINT_OFFSET = ID_OFFSET + ID_BYTES
/** The bits that say whether the cluster uses TLS, and whether the token has an id (always) and a CA fingerprint. */
const FLAGS = { tls: 1, id: 2, caFingerprint: 4 } as const

/** Makes the record of a token that is valid for `ttlMs` from now on, rounded up to a whole second. */
export const newTokenRecord = (ttlMs = JOIN_TOKEN_TTL_MS): TokenRecord => ({
  id: randomBytes(ID_BYTES).toString('hex'),
  expires: Math.ceil((Date.now() + ttlMs) / 1000),
})

export const hasExpired = ({ expires }: TokenRecord): boolean => Date.now() > expires * 1000

/** Derives a token's key. A token with a changed id or expiry has the wrong key. */
export const deriveTokenKey = (
  secret: ClusterSecret,
  { cluster, id, expires }: Pick<JoinToken, 'cluster' | 'id' | 'expires'>,
): Buffer => deriveKey(secret.joinKey, `token ${cluster} ${id} ${expires}`).subarray(0, KEY_BYTES)

export function formatJoinToken(secret: ClusterSecret, token: Omit<JoinToken, 'key'>): string {
  const { cluster, id, expires, usesTls, caFingerprint, address } = token
  const header = Buffer.alloc(ID_OFFSET)
  header.write(cluster, 'hex')
  header.writeUIntBE(expires, EXPIRY_OFFSET, EXPIRY_BYTES)
  deriveTokenKey(secret, token).copy(header, KEY_OFFSET)
  header.writeUInt8(
    FLAGS.id | (usesTls ? FLAGS.tls : 0) | (caFingerprint === null ? 0 : FLAGS.caFingerprint),
    FLAGS_OFFSET,
  )
  const body = Buffer.concat([
    header,
    Buffer.from(id + (caFingerprint ?? ''), 'hex'),
    Buffer.from(formatAddress(address)),
  ])
  return PREFIX + Buffer.concat([body, checksumOf(body)]).toString('base64url')
}

export const looksLikeToken = (text: string): boolean => text.trim().startsWith(PREFIX)

/**
 * @param source - names the origin of the text in an error, such as `--join`.
 * @throws if the text is not a complete token. The message does not contain the text.
 */
export function parseJoinToken(text: string, source: string): JoinToken {
  const trimmed = text.trim()
  if (!looksLikeToken(trimmed))
    throw new Error(
      `${source}: this is not a token, because it does not begin with ${PREFIX}. \`catenary node token --data DIR\` prints one on any node`,
    )
  const bytes = Buffer.from(trimmed.slice(PREFIX.length), 'base64url')
  const body = bytes.subarray(0, -CHECKSUM_BYTES)
  const has = (flag: keyof typeof FLAGS) => ((body[FLAGS_OFFSET] ?? 0) & FLAGS[flag]) !== 0
  const addressOffset = CA_FINGERPRINT_OFFSET + (has('caFingerprint') ? CA_FINGERPRINT_BYTES : 0)
  const address = parseHostPort(body.subarray(addressOffset).toString())
  // The decoder ignores invalid characters and unused bits, so also compare the text with its own encoding.
  const isWhole =
    PREFIX + bytes.toString('base64url') === trimmed &&
    checksumOf(body).equals(bytes.subarray(-CHECKSUM_BYTES))
  if (!isWhole || address === null)
    throw new Error(`${source}: the token is cut off or mistyped. Copy all of it`)
  return {
    cluster: body.toString('hex', 0, EXPIRY_OFFSET),
    id: body.toString('hex', ID_OFFSET, CA_FINGERPRINT_OFFSET),
    expires: body.readUIntBE(EXPIRY_OFFSET, EXPIRY_BYTES),
    key: body.subarray(KEY_OFFSET, FLAGS_OFFSET),
    usesTls: has('tls'),
    caFingerprint: has('caFingerprint') ? body.toString('hex', CA_FINGERPRINT_OFFSET, addressOffset) : null,
    address,
  }
}

const checksumOf = (body: Buffer): Buffer =>
  createHash('sha256').update(body).digest().subarray(0, CHECKSUM_BYTES)
