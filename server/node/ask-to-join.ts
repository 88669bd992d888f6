/** Sends a new node's request to the node that its token names, and explains a refusal. */
import { request as httpRequest } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { formatAddress } from '../../protocol/address.ts'
import type { ProcessTlsCertificates } from '../../runtime/security/tls.ts'
import { dialSocket } from '../../transport/dial-socket.ts'
import { outboundTlsFailureText, WRONG_CA_FINGERPRINT } from '../../transport/tls-mistakes.ts'
import {
  buildJoinRequest,
  JOIN_HTTP_PATH,
  JOIN_REPLY_BYTES_MAX,
  type JoinDecision,
  type JoinRefusalReason,
  type JoinRequestPayload,
  readHttpBody,
} from './join-messages.ts'
import { hasExpired, type JoinToken } from './token.ts'

const ANSWER_MS = 20_000
const BUSY_ATTEMPTS = 10
const NEW_TOKEN = '`catenary node token --data DIR` prints a new one on any running node'

/** The node that the token names could not be reached. It may not have started yet. */
export class JoinTargetUnreachableError extends Error {}

/** @throws if the cluster refuses the node, or does not prove that it knows the token. */
export async function askToJoinCluster(
  token: JoinToken,
  application: JoinRequestPayload,
  tls: ProcessTlsCertificates | null,
): Promise<Extract<JoinDecision, { secret: string }>> {
  const where = formatAddress(token.address)
  const needsFiles = token.usesTls && token.caPin === null
  if (needsFiles !== (tls !== null))
    throw new Error(
      needsFiles
        ? 'the cluster uses TLS with certificates of its operator: give this node --tls-cert, --tls-key and --tls-ca'
        : `the cluster ${token.usesTls ? 'makes its own certificates' : 'does not use TLS'}: leave out --tls-cert, or restart all its nodes with it`,
    )
  const expired = `the token has expired at ${new Date(token.expires * 1000).toISOString()}`
  const refusals: Readonly<Record<JoinRefusalReason, string>> = {
    'no-request': `the node at ${where} does not understand this one: do they run the same version?`,
    'other-cluster': `the node at ${where} belongs to another cluster than the token. ${NEW_TOKEN}`,
    'wrong-token': `the node at ${where} does not accept the token. ${NEW_TOKEN}`,
    expired: `${expired}, by the clock of the node at ${where}. ${NEW_TOKEN}`,
    revoked: `the token was revoked. ${NEW_TOKEN}`,
    busy: `the node at ${where} does not reach the coordinators, or is busy with other new nodes: try again`,
  }
  for (let attempt = 1; ; attempt++) {
    const reply = await exchangeJoinMessages(token, application, { tls, timeoutMs: ANSWER_MS }).catch(
      (cause: Error) => {
        if (cause.message === WRONG_CA_FINGERPRINT) return ''
        const failure = `cannot reach the node at ${where}, which the token names (${outboundTlsFailureText(cause)})`
        if (hasExpired(token)) throw new Error(`${failure}, and ${expired}. ${NEW_TOKEN}`)
        throw new JoinTargetUnreachableError(
          `${failure}. Is it running? A token from another node works, too`,
          {
            cause,
          },
        )
      },
    )
    if (typeof reply !== 'string' && 'secret' in reply) return reply
    if (typeof reply !== 'string')
      throw new Error('problem' in reply ? reply.problem : `${where} has no cluster`)
    if (reply !== 'busy')
      throw new Error(
        new Map(Object.entries(refusals)).get(reply) ??
          `the program at ${where} is not a node of the token's cluster. ${NEW_TOKEN}`,
      )
    if (attempt === BUSY_ATTEMPTS) throw new JoinTargetUnreachableError(refusals.busy)
    await sleep(1000)
  }
}

/**
 * Sends one request. Returns the verdict, or else the text that came instead. Nothing is sent to a port that
 * does not have the CA that the token pins.
 */
export async function exchangeJoinMessages(
  token: JoinToken,
  application: JoinRequestPayload,
  { tls, timeoutMs }: { readonly tls: ProcessTlsCertificates | null; readonly timeoutMs: number },
): Promise<JoinDecision | string> {
  const { address, caPin, servername } = token
  const request = buildJoinRequest(token, application)
  const trust =
    caPin === null ? tls && { ...tls.dial(), ...(servername && { servername }) } : { fingerprint: caPin }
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
    return request.readReply(text ?? '') ?? text ?? ''
  } finally {
    clearTimeout(timer)
    socket.destroy()
  }
}
