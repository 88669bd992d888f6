/** Sends a new node's request to the node that its token names, and explains a refusal. */
import { request as httpRequest, type IncomingMessage } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { formatAddress } from '../../protocol/address.ts'
import type { ProcessTlsCertificates } from '../../runtime/security/tls.ts'
import { dialSocket } from '../../transport/dial-socket.ts'
import { outboundTlsFailureText } from '../../transport/tls-mistakes.ts'
import {
  buildJoinRequest,
  JOIN_HTTP_PATH,
  JOIN_REPLY_BYTES_MAX,
  type JoinDecision,
  type JoinRefusalReason,
  type JoinRequestPayload,
  readHttpBody,
} from './join-messages.ts'
import type { JoinToken } from './token.ts'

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
  if (token.usesTls !== (tls !== null))
    throw new Error(
      token.usesTls
        ? 'the cluster uses TLS: give this node --tls-cert, --tls-key and --tls-ca'
        : 'the cluster does not use TLS: leave out --tls-cert, or restart all its nodes with it',
    )
  const expired = `the token has expired at ${new Date(token.expires * 1000).toISOString()}`
  const refusals: Readonly<Record<JoinRefusalReason, string>> = {
    'no-request': `the node at ${where} does not understand this one: do they run the same version?`,
    'other-cluster': `the node at ${where} belongs to another cluster than the token. ${NEW_TOKEN}`,
    'wrong-token': `the node at ${where} does not accept the token. ${NEW_TOKEN}`,
    expired: `${expired}, by the clock of the node at ${where}. ${NEW_TOKEN}`,
    busy: `the node at ${where} is busy with other new nodes: try again`,
  }
  for (let attempt = 1; ; attempt++) {
    const request = buildJoinRequest(token, application)
    const text = await post(token, request.text, tls).catch((cause: Error) => {
      const failure = `cannot reach the node at ${where}, which the token names (${outboundTlsFailureText(cause)})`
      if (Date.now() > token.expires * 1000) throw new Error(`${failure}, and ${expired}. ${NEW_TOKEN}`)
      throw new JoinTargetUnreachableError(`${failure}. Does it run? A token from another node works, too`, {
        cause,
      })
    })
    const verdict = request.readReply(text)
    if (verdict !== null && 'secret' in verdict) return verdict
    if (verdict !== null) throw new Error(verdict.problem)
    if (text !== 'busy' || attempt === BUSY_ATTEMPTS)
      throw new Error(
        new Map(Object.entries(refusals)).get(text) ??
          `the program at ${where} is not a node of the token's cluster. ${NEW_TOKEN}`,
      )
    await sleep(1000)
  }
}

async function post(
  { address }: JoinToken,
  body: string,
  tls: ProcessTlsCertificates | null,
): Promise<string> {
  const socket = dialSocket(address, tls?.dial ?? null)
  const timer = setTimeout(() => socket.destroy(new Error(`no answer in ${ANSWER_MS / 1000} s`)), ANSWER_MS)
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const options = { ...address, method: 'POST', path: JOIN_HTTP_PATH, createConnection: () => socket }
      socket.on('error', reject)
      httpRequest(options, resolve).on('error', reject).end(body)
    })
    return (await readHttpBody(response, JOIN_REPLY_BYTES_MAX)) ?? ''
  } finally {
    clearTimeout(timer)
    socket.destroy()
  }
}
