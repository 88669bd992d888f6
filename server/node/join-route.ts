/**
 * Answers `POST /join` at a node of the cluster. It checks the token and the new node's protocol version,
 * dials back, and hands out the secret. It stores nothing, so a refused or interrupted request leaves only a
 * line in the log.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Logger } from 'pino'
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { readClusterOptions } from '../../coordinator/manager-process/cluster-znode.ts'
import { formatRemoteAddress } from '../../protocol/address.ts'
import { protocolVersionOf } from '../../protocol/chain-config.ts'
import type { ClusterOptions } from '../../protocol/cluster.ts'
import { createClosedConnectionLogger } from '../../runtime/closed-connection-logger.ts'
import type { RouteHandler } from '../../runtime/http/listener.ts'
import { readSecretFile } from '../../runtime/security/secret.ts'
import type { ProcessTlsCertificates } from '../../runtime/security/tls.ts'
import { classifyHost } from './classify-host.ts'
import { whyJoiningNodeUnreachable } from './dial-back.ts'
import {
  type AuthenticatedJoinRequest,
  authenticateJoinRequest,
  JOIN_REQUEST_BYTES_MAX,
  type JoinApplication,
  type JoinDecision,
  type JoinRefusal,
  type JoinRefusalReason,
  readHttpBody,
} from './join-messages.ts'
import { type NodeDirectory, readTrimmedFile } from './node-directory.ts'
import type { TokenRecord } from './token.ts'
import { isTokenRecorded } from './token-list.ts'

type TokenCheck =
  { readonly type: 'valid'; readonly clusterOptions: Pick<ClusterOptions, 'protocolVersion'> } | JoinRefusal

/** The most authenticated requests that are handled at the same time. */
const JOINS_MAX = 16
/** The longest wait for the coordinators to say whether a token was revoked. */
const COORDINATORS_TIMEOUT_MS = 5000
const REFUSAL_LINES_PER_SECOND = 1

export function joinRequestRoute(options: {
  readonly directory: NodeDirectory
  readonly client: CoordinatorClient
  readonly tls: ProcessTlsCertificates | null
  readonly logger: Logger
}): RouteHandler {
  const { directory, client, logger } = options
  const secretFileText = readTrimmedFile(directory.secretFile) ?? ''
  const secret = readSecretFile(directory.secretFile)
  const { cluster } = directory.state
  // Dial back with TLS only if the operator provides the certificates. A certificate of the cluster's own CA
  // is made from the secret, which the new node does not have yet.
  const tls = options.tls?.files ? options.tls : null
  const logRefusal = createClosedConnectionLogger(
    logger,
    'a request to join was refused',
    REFUSAL_LINES_PER_SECOND,
  )
  // Copies of one recorded request share an id, so they count only once towards `JOINS_MAX`.
  const pendingJoinIds = new Set<string>()

  return async (request, response) => {
    const remote = formatRemoteAddress(request.socket)
    const refuse = (refusal: JoinRefusalReason) => {
      logRefusal(remote, refusal)
      response.writeHead(403, { connection: 'close' }).end(refusal)
    }
    const body = await readHttpBody(request, JOIN_REQUEST_BYTES_MAX)
    const join = authenticateJoinRequest(body ?? '', { secret, cluster })
    if (join.type === 'refused') return refuse(join.reason)
    if (pendingJoinIds.has(join.requestId) || pendingJoinIds.size >= JOINS_MAX) return refuse('busy')
    pendingJoinIds.add(join.requestId)
    const { token, application } = join
    const check = await checkTokenAtCoordinators(client, token)
    if (check.type === 'refused') {
      pendingJoinIds.delete(join.requestId)
      return refuse(check.reason)
    }
    let problem: string | null = versionProblem(application, check.clusterOptions)
    problem ??= await addressProblem(application, directory.state.host, tls)
    pendingJoinIds.delete(join.requestId)

    // A peer that names no ports only asks which cluster this is. It may do so every second: do not log that.
    if (token !== null || application.ports.length > 0)
      logger.warn({ audit: true }, describeJoin(join, { remote, problem }))
    const { clusterId, coordinators } = directory.state
    const decision: JoinDecision =
      problem === null
        ? { type: 'admitted', secret: secretFileText, cluster, clusterId, coordinators }
        : { type: 'problem', problem }
    response.end(join.reply(decision))
  }
}

function describeJoin(
  { token, application }: AuthenticatedJoinRequest,
  { remote, problem }: { readonly remote: string; readonly problem: string | null },
): string {
  const proof = token === null ? 'has the secret' : `presents the token ${token.id}`
  const success = token === null ? 'may join' : 'gets the secret'
  const result = problem === null ? success : `is refused: ${problem}`
  return `the node ${JSON.stringify(application.host)} at ${remote} ${proof}, and ${result}`
}

/**
 * Checks that a token is not revoked, and reads the cluster's options. If the coordinators fail or do not
 * answer in time, the refusal is `busy`.
 *
 * @param token - null for a peer that has the secret already, and so needs no token.
 */
async function checkTokenAtCoordinators(
  client: CoordinatorClient,
  token: TokenRecord | null,
): Promise<TokenCheck> {
  const timeout = sleep(COORDINATORS_TIMEOUT_MS, null, { ref: false })
  const reads = Promise.all([token === null || isTokenRecorded(client, token), readClusterOptions(client)])
  const answers = await Promise.race([reads.catch(() => null), timeout])
  if (answers === null) return { type: 'refused', reason: 'busy' }
  const [isTokenValid, clusterZnode] = answers
  if (!isTokenValid) return { type: 'refused', reason: 'revoked' }
  return { type: 'valid', clusterOptions: clusterZnode?.options ?? {} }
}

const versionProblem = (application: JoinApplication, options: Pick<ClusterOptions, 'protocolVersion'>) =>
  protocolVersionOf(application) < protocolVersionOf(options)
    ? 'the cluster uses the formats of a later release than this node runs. Install that release here'
    : null

/** Checks the new node's host, and dials its ports. Returns why the cluster cannot use them, or null. */
async function addressProblem(
  application: JoinApplication,
  ownHost: string,
  tls: ProcessTlsCertificates | null,
) {
  const { host } = application
  const [kind, ownKind] = await Promise.all([classifyHost(host), classifyHost(ownHost)])
  // On one machine such nodes would reach each other, but a node on another machine would not reach both.
  if (kind === 'loopback' && ownKind === 'network')
    return `--host ${host} is a loopback address, and the cluster is on ${ownHost}. Give the address under which other machines reach this one`
  if (kind === 'network' && ownKind === 'loopback')
    return `the cluster is on the loopback address ${ownHost}, so all its nodes need a loopback address, but --host is ${host}`
  const problem = await whyJoiningNodeUnreachable(application, tls)
  if (problem === null) return null
  return `the node at ${ownHost} cannot reach this one at ${problem}. Check --host, and open that port in the firewall`
}
