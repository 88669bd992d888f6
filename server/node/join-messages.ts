/**
 * The two messages with which a new node exchanges a token for the cluster's secret
 * (docs/operating/SECRET.md, "Joining with a token"). The token's key is never sent. The request is *sealed*
 * (encrypted and authenticated) with that key. The reply is sealed with that key and the result of a key
 * exchange, so a token that leaks later does not decrypt a recorded reply.
 */
import * as v from 'valibot'
import { countSchema, parseJsonWithSchema, portSchema, type SchemaOutput } from '../../protocol/json.ts'
import type { ClusterSecret } from '../../runtime/security/secret.ts'
import { decryptText, deriveKey, encryptText, KeyExchange } from './encryption.ts'
import { coordinatorListSchema } from './node-directory.ts'
import {
  deriveTokenKey,
  hasExpired,
  type JoinToken,
  PEER_TOKEN,
  type TokenRecord,
  tokenRecordSchema,
} from './token.ts'

export const JOIN_HTTP_PATH = '/join'
export const JOIN_REQUEST_BYTES_MAX = 2048
export const JOIN_REPLY_BYTES_MAX = 65_536
/** The most ports that one request can make the cluster dial. */
const DIALLED_PORTS_MAX = 8
const PUBLIC_KEY_CHARS_MAX = 100

/** The addresses of a new node, and the random challenge and answer that verify them (dial-back.ts). */
export type JoinApplication = SchemaOutput<typeof joinApplicationSchema>
const joinApplicationSchema = v.object({
  host: v.string(),
  ports: v.pipe(v.array(portSchema), v.maxLength(DIALLED_PORTS_MAX)),
  challenge: v.string(),
  answer: v.string(),
  /** The newest protocol version that the new node speaks. Read it with `protocolVersionOf`. */
  protocolVersion: v.exactOptional(countSchema),
  /** Asks an empty peer to found a cluster (peers.ts). */
  founds: v.exactOptional(v.literal(true)),
})

/** The content of a sealed reply: what a new node needs to join, or why it does not get that. */
export type JoinDecision = SchemaOutput<typeof joinDecisionSchema>
const joinDecisionSchema = v.variant('type', [
  v.object({
    type: v.literal('admitted'),
    secret: v.string(),
    /** The name of the cluster in its tokens. */
    cluster: v.exactOptional(v.string()),
    clusterId: v.nullable(v.string()),
    coordinators: coordinatorListSchema,
  }),
  v.object({ type: v.literal('problem'), problem: v.string() }),
  // Only a peer with an empty directory gives these two answers (empty-peer.ts).
  v.object({ type: v.literal('empty') }),
  v.object({ type: v.literal('founded') }),
])

/** The reasons for which a request is refused before it is trusted. They are sent in plain text. */
export const JOIN_REFUSAL_REASONS = [
  'no-request', // the text is not a well-formed join request
  'other-cluster',
  'wrong-token',
  'expired',
  'revoked',
  'busy',
] as const
export type JoinRefusalReason = (typeof JOIN_REFUSAL_REASONS)[number]

export interface JoinRefusal {
  readonly type: 'refused'
  readonly reason: JoinRefusalReason
}

const publicKeySchema = v.pipe(v.string(), v.maxLength(PUBLIC_KEY_CHARS_MAX))
const requestSchema = v.object({
  ...tokenRecordSchema.entries,
  cluster: v.string(),
  publicKey: publicKeySchema,
  sealed: v.string(),
})
const replySchema = v.object({ publicKey: publicKeySchema, sealed: v.string() })

/**
 * Makes the request of a new node. `readReply` returns null unless the reply's sender knows the token's key.
 */
export function buildJoinRequest({ cluster, id, expires, key }: JoinToken, application: JoinApplication) {
  const exchange = new KeyExchange()
  const { publicKey } = exchange
  const sealed = encryptText(requestKey(key, publicKey), JSON.stringify(application))
  return {
    text: JSON.stringify({ cluster, id, expires, publicKey, sealed }),
    readReply(text: string): JoinDecision | null {
      const reply = parseJsonWithSchema(replySchema, text)
      const shared = reply && exchange.sharedWith(reply.publicKey)
      if (reply === null || shared === null) return null
      const keys = { asker: publicKey, answerer: reply.publicKey }
      return parseJsonWithSchema(
        joinDecisionSchema,
        decryptText(replyKey(key, shared, keys), reply.sealed) ?? '',
      )
    },
  }
}

/** A request that was made with a valid token. It may be a replay of an earlier request. */
export interface AuthenticatedJoinRequest {
  readonly type: 'authenticated'
  /** The sender's public key, which is new in every request. */
  readonly requestId: string
  /** The sender's token, or null if the sender has proved that it has the cluster's secret. */
  readonly token: TokenRecord | null
  readonly application: JoinApplication
  /** Returns the text of the sealed reply. */
  reply(decision: JoinDecision): string
}

/** Checks a request at a node of the cluster. The costly key exchange runs only for a valid token. */
export function authenticateJoinRequest(
  text: string,
  { secret, cluster }: { readonly secret: ClusterSecret; readonly cluster: string },
): AuthenticatedJoinRequest | JoinRefusal {
  const request = parseJsonWithSchema(requestSchema, text)
  if (request === null) return { type: 'refused', reason: 'no-request' }
  const isPeer = request.cluster === PEER_TOKEN.cluster
  if (request.cluster !== cluster && !isPeer) return { type: 'refused', reason: 'other-cluster' }
  const key = deriveTokenKey(secret, request)
  const opened = decryptText(requestKey(key, request.publicKey), request.sealed)
  if (opened === null) return { type: 'refused', reason: 'wrong-token' }
  if (hasExpired(request)) return { type: 'refused', reason: 'expired' }
  const application = parseJsonWithSchema(joinApplicationSchema, opened)
  const exchange = new KeyExchange()
  const shared = exchange.sharedWith(request.publicKey)
  if (application === null || shared === null) return { type: 'refused', reason: 'no-request' }
  const { publicKey } = exchange
  const sealingKey = replyKey(key, shared, { asker: request.publicKey, answerer: publicKey })
  return {
    type: 'authenticated',
    requestId: request.publicKey,
    token: isPeer ? null : { id: request.id, expires: request.expires },
    application,
    reply: (decision) =>
      JSON.stringify({ publicKey, sealed: encryptText(sealingKey, JSON.stringify(decision)) }),
  }
}

// `key` is the token's key. `asker` and `answerer` are the public keys of the two sides.
const requestKey = (key: Buffer, asker: string): Buffer => deriveKey(key, `request ${asker}`)

const replyKey = (key: Buffer, shared: Buffer, keys: { asker: string; answerer: string }): Buffer =>
  deriveKey(Buffer.concat([key, shared]), `reply ${keys.asker} ${keys.answerer}`)

/** Reads the body of a request or a reply. Returns null if it is longer than `bytesMax`, or is cut off. */
export async function readHttpBody(stream: AsyncIterable<Buffer>, bytesMax: number): Promise<string | null> {
  let body = Buffer.alloc(0)
  try {
    for await (const chunk of stream) {
      if (body.length + chunk.length > bytesMax) return null
      body = Buffer.concat([body, chunk])
    }
    return body.toString()
  } catch {
    return null
  }
}
