/**
 * Answers `POST /join` at a node of the cluster. It checks the token, dials back, and hands out the secret.
 * It writes nothing, so a refused or interrupted request leaves no trace.
 */
import type { Logger } from 'pino'
import { formatRemoteAddress } from '../../protocol/address.ts'
import { createClosedConnectionLogger } from '../../runtime/closed-connection-logger.ts'
import type { RouteHandler } from '../../runtime/http/listener.ts'
import { ClusterSecret } from '../../runtime/security/secret.ts'
import type { ProcessTlsCertificates } from '../../runtime/security/tls.ts'
import { classifyHost, whyJoiningNodeUnreachable } from './dial-back.ts'
import {
  authenticateJoinRequest,
  JOIN_REQUEST_BYTES_MAX,
  type JoinRefusalReason,
  type JoinRequestPayload,
  readHttpBody,
} from './join-messages.ts'
import type { NodeDirectory } from './node-directory.ts'

/** The number of valid requests that are worked on at a time. */
const JOINS_MAX = 16

export function joinRequestRoute(options: {
  readonly directory: NodeDirectory
  /** The text of the cluster's secret. */
  readonly secret: string
  readonly tls: ProcessTlsCertificates | null
  readonly logger: Logger
}): RouteHandler {
  const { directory, secret, tls, logger } = options
  const keys = { secret: new ClusterSecret(Buffer.from(secret)), cluster: directory.state.cluster }
  const logRefusal = createClosedConnectionLogger(logger, 'a request to join was refused', 1)
  // Copies of one recorded request share an id, so they take only one of the `JOINS_MAX` slots.
  const running = new Set<string>()

  return async (request, response) => {
    const remote = formatRemoteAddress(request.socket)
    const refuse = (refusal: JoinRefusalReason) => {
      logRefusal(remote, refusal)
      response.writeHead(403, { connection: 'close' }).end(refusal)
    }
    const join = authenticateJoinRequest((await readHttpBody(request, JOIN_REQUEST_BYTES_MAX)) ?? '', keys)
    if (typeof join === 'string') return refuse(join)
    if (running.has(join.id) || running.size >= JOINS_MAX) return refuse('busy')
    running.add(join.id)
    const problem = await addressProblem(join.application, directory.state.host, tls)
    running.delete(join.id)
    if (problem !== null) logRefusal(remote, problem)
    else logger.info({ remote, host: join.application.host }, 'a token was exchanged for the secret')
    const { clusterId, coordinators } = directory.state
    const verdict = problem === null ? { secret, clusterId, coordinators } : { problem }
    response.end(join.reply(verdict))
  }
}

async function addressProblem(
  application: JoinRequestPayload,
  ownHost: string,
  tls: ProcessTlsCertificates | null,
) {
  const { host } = application
  const [kind, ownKind] = await Promise.all([classifyHost(host), classifyHost(ownHost)])
  // On one machine such nodes would reach each other, but a node on another machine would not reach both.
  if (kind === 'loopback' && ownKind === 'network')
    return `--host ${host} is a loopback address, and the cluster is on ${ownHost}. Give the address under which other machines reach this one`
  if (kind === 'network' && ownKind === 'loopback')
    return `the cluster is on the loopback address ${ownHost}, so all its nodes need one, unlike --host ${host}`
  const problem = await whyJoiningNodeUnreachable(application, tls)
  if (problem === null) return null
  return `the node at ${ownHost} cannot reach this one at ${problem}. Check --host, and open that port in the firewall`
}
