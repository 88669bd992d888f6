/** Sends a new node's request to the node that its token names, and explains a refusal. */
import { request as httpRequest } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { formatAddress } from '../../protocol/address.ts'
import { unreachable } from '../../protocol/invariants.ts'
import { asError } from '../../runtime/as-error.ts'
import type { ProcessTlsCertificates } from '../../runtime/security/tls.ts'
import { dialSocket } from '../../transport/dial-socket.ts'
import { outboundTlsFailureText, WrongCaError } from '../../transport/tls-mistakes.ts'
import {
  buildJoinRequest,
  JOIN_HTTP_PATH,
  JOIN_REFUSAL_REASONS,
  JOIN_REPLY_BYTES_MAX,
  type JoinApplication,
  type JoinDecision,
  type JoinRefusal,
  type JoinRefusalReason,
  readHttpBody,
} from './join-messages.ts'
import { hasExpired, type JoinToken } from './token.ts'

const REPLY_TIMEOUT_MS = 20_000
const BUSY_ATTEMPTS = 10
const BUSY_PAUSE_MS = 1000
const NEW_TOKEN_ADVICE = '`catenary node token --data DIR` prints a new one on any running node'

type JoinReply =
  /** The answering node has proved that it knows the token's key. */
  | { readonly type: 'decided'; readonly decision: JoinDecision }
  | JoinRefusal
  | { readonly type: 'not-our-cluster' }

/** The token's node or its coordinators cannot be reached, or are busy. A retry may work. */
export class JoinTargetUnreachableError extends Error {}

/**
 * Asks to join, and repeats the request while the token's node is busy. Returns the cluster's secret and its
 * coordinators.
 *
 * @param tls - the operator's certificates, or null if this node was given none.
 * @throws {JoinTargetUnreachableError} the token's node cannot be reached, or stays busy.
 * @throws if the cluster refuses the node, or does not prove that it knows the token.
 */
export async function askToJoinCluster(
  token: JoinToken,
  application: JoinApplication,
  tls: ProcessTlsCertificates | null,
): Promise<Extract<JoinDecision, { type: 'admitted' }>> {
  const where = formatAddress(token.address)
  checkTlsMatchesToken(token, tls)
  for (let attempt = 1; attempt <= BUSY_ATTEMPTS; attempt++) {
    if (attempt > 1) await sleep(BUSY_PAUSE_MS)
    const reply = await askOnce(token, application, tls)
    switch (reply.type) {
      case 'decided': {
        const { decision } = reply
        if (decision.type === 'admitted') return decision
        throw new Error(decision.type === 'problem' ? decision.problem : `${where} has no cluster`)
      }
      case 'refused':
        if (reply.reason === 'busy') continue
        throw new Error(describeRefusal(reply.reason, token))
      case 'not-our-cluster':
        throw new Error(`the program at ${where} is not a node of the token's cluster. ${NEW_TOKEN_ADVICE}`)
      default:
        return unreachable(reply)
    }
  }
  throw new JoinTargetUnreachableError(describeRefusal('busy', token))
}

function checkTlsMatchesToken(token: JoinToken, tls: ProcessTlsCertificates | null): void {
  const needsOperatorTls = token.usesTls && token.caFingerprint === null
  if (needsOperatorTls && tls === null)
    throw new Error(
      'the cluster uses TLS with certificates of its operator: give this node --tls-cert, --tls-key and --tls-ca',
    )
  if (!needsOperatorTls && tls !== null) {
    const reason = token.usesTls ? 'makes its own certificates' : 'does not use TLS'
    throw new Error(`the cluster ${reason}: leave out --tls-cert, or restart all its nodes with it`)
  }
}

/** @throws if the node cannot be reached. */
async function askOnce(
  token: JoinToken,
  application: JoinApplication,
  tls: ProcessTlsCertificates | null,
): Promise<JoinReply> {
  try {
    return await exchangeJoinMessages(token, application, { tls, timeoutMs: REPLY_TIMEOUT_MS })
  } catch (cause) {
    if (cause instanceof WrongCaError) return { type: 'not-our-cluster' }
    const reason = outboundTlsFailureText(asError(cause))
    const failure = `cannot reach the node at ${formatAddress(token.address)}, which the token names (${reason})`
    if (hasExpired(token)) throw new Error(`${failure}, and ${describeExpiry(token)}. ${NEW_TOKEN_ADVICE}`)
    const advice = 'Is it running? A token from another node works, too'
    throw new JoinTargetUnreachableError(`${failure}. ${advice}`, { cause })
  }
}

const describeExpiry = ({ expires }: JoinToken): string =>
  `the token has expired at ${new Date(expires * 1000).toISOString()}`

function describeRefusal(reason: JoinRefusalReason, token: JoinToken): string {
  const where = formatAddress(token.address)
  const refusals: Readonly<Record<JoinRefusalReason, string>> = {
    'no-request': `the node at ${where} does not understand this one: do they run the same version?`,
    'other-cluster': `the node at ${where} belongs to another cluster than the token. ${NEW_TOKEN_ADVICE}`,
    'wrong-token': `the node at ${where} does not accept the token. ${NEW_TOKEN_ADVICE}`,
    expired: `${describeExpiry(token)}, by the clock of the node at ${where}. ${NEW_TOKEN_ADVICE}`,
    revoked: `the token was revoked. ${NEW_TOKEN_ADVICE}`,
    busy: `the node at ${where} does not reach the coordinators, or is busy with other new nodes: try again`,
  }
  return refusals[reason]
}

/**
 * Sends one join request, and reads the reply.
 *
 * @throws {WrongCaError} the port does not have the CA that the token pins. Nothing was sent to it.
 */
export async function exchangeJoinMessages(
  token: JoinToken,
  application: JoinApplication,
  { tls, timeoutMs }: { readonly tls: ProcessTlsCertificates | null; readonly timeoutMs: number },
): Promise<JoinReply> {
  const { address, caFingerprint, servername } = token
  const request = buildJoinRequest(token, application)
  const operatorTls = () => tls && { ...tls.dial(), ...(servername && { servername }) }
  const trust = caFingerprint === null ? operatorTls() : { fingerprint: caFingerprint }
  const socket = dialSocket(address, trust)
  const timer = setTimeout(() => socket.destroy(new Error(`no answer in ${timeoutMs / 1000} s`)), timeoutMs)
  try {
    const text = await new Promise<string | null>((resolve, reject) => {
      socket.on('error', reject)
      const options = { ...address, method: 'POST', path: JOIN_HTTP_PATH, createConnection: () => socket }
      httpRequest(options, (response) => resolve(readHttpBody(response, JOIN_REPLY_BYTES_MAX)))
        .on('error', reject)
        .end(request.text)
    })
    const decision = text === null ? null : request.readReply(text)
    if (decision !== null) return { type: 'decided', decision }
    const reason = JOIN_REFUSAL_REASONS.find((known) => known === text)
    return reason === undefined ? { type: 'not-our-cluster' } : { type: 'refused', reason }
  } finally {
    clearTimeout(timer)
    socket.destroy()
  }
}
