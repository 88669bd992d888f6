/** Sends a new node's request to the node that its token names, and explains a refusal. */
import { request as httpRequest } from 'node:http'
import type { Socket } from 'node:net'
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
    const request = buildJoinRequest(token, application)
    const text = await post(token, request.text, tls).catch((cause: Error) => {
      if (cause.message === WRONG_CA_FINGERPRINT) return ''
      const failure = `cannot reach the node at ${where}, which the token names (${outboundTlsFailureText(cause)})`
      if (hasExpired(token)) throw new Error(`${failure}, and ${expired}. ${NEW_TOKEN}`)
      throw new JoinTargetUnreachableError(
        `${failure}. Is it running? A token from another node works, too`,
        {
          cause,
        },
      )
    })
    const verdict = request.readReply(text)
    if (verdict !== null && 'secret' in verdict) return verdict
    if (verdict !== null) throw new Error(verdict.problem)
    if (text !== 'busy')
      throw new Error(
        new Map(Object.entries(refusals)).get(text) ??
          `the program at ${where} is not a node of the token's cluster. ${NEW_TOKEN}`,
      )
    if (attempt === BUSY_ATTEMPTS) throw new JoinTargetUnreachableError(refusals.busy)
    await sleep(1000)
  }
}

/** Returns the reply. Nothing is sent to a port that does not have the CA that the token pins. */
function post(token: JoinToken, body: string, tls: ProcessTlsCertificates | null): Promise<string> {
  const { address, caPin } = token
  const trust = caPin === null ? (tls?.dial ?? null) : { fingerprint: caPin }
  return withSocket(dialSocket(address, trust), (socket, resolve, reject) => {
    const options = { ...address, method: 'POST', path: JOIN_HTTP_PATH, createConnection: () => socket }
    httpRequest(options, async (response) =>
      resolve((await readHttpBody(response, JOIN_REPLY_BYTES_MAX)) ?? ''),
    )
      .on('error', reject)
      .end(body)
  })
}

/** Waits for `work` for a limited time, and then closes the socket. */
async function withSocket<Result>(
  socket: Socket,
  work: (socket: Socket, resolve: (result: Result) => void, reject: (error: Error) => void) => void,
): Promise<Result> {
  const timer = setTimeout(() => socket.destroy(new Error(`no answer in ${ANSWER_MS / 1000} s`)), ANSWER_MS)
  try {
    return await new Promise((resolve, reject) => work(socket.on('error', reject), resolve, reject))
  } finally {
    clearTimeout(timer)
    socket.destroy()
  }
}
