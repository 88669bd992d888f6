/**
 * Answers `POST /join` at a node of the cluster. It checks the token, dials back, and hands out the secret.
 * It writes nothing, so a refused or interrupted request leaves no trace.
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
import { classifyHost, whyJoiningNodeUnreachable } from './dial-back.ts'
import {
  authenticateJoinRequest,
  JOIN_REQUEST_BYTES_MAX,
  type JoinApplication,
  type JoinRefusalReason,
  readHttpBody,
} from './join-messages.ts'
import { type NodeDirectory, readTrimmedFile } from './node-directory.ts'
import { isTokenRecorded } from './token-list.ts'

/** The number of valid requests that are worked on at a time. */
const JOINS_MAX = 16
/** The longest wait for the coordinators to say whether a token was revoked. */
const COORDINATORS_TIMEOUT_MS = 5000

export function joinRequestRoute(options: {
  readonly directory: NodeDirectory
  readonly client: CoordinatorClient
  readonly tls: ProcessTlsCertificates | null
  readonly logger: Logger
}): RouteHandler {
  const { directory, client, logger } = options
  const secret = readTrimmedFile(directory.secretFile) ?? ''
  const keys = { secret: readSecretFile(directory.secretFile), cluster: directory.state.cluster }
  // A new node gets a certificate of the cluster's own CA only with the secret, so it cannot show one yet.
  const tls = options.tls?.files ? options.tls : null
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
    if (join.type === 'refused') return refuse(join.reason)
    if (running.has(join.id) || running.size >= JOINS_MAX) return refuse('busy')
    running.add(join.id)
    const late = sleep(COORDINATORS_TIMEOUT_MS, null, { ref: false })
    const { token, application } = join
    const reads = Promise.all([token === null || isTokenRecorded(client, token), readClusterOptions(client)])
    const answers = await Promise.race([reads.catch(() => null), late])
    const [isValid, cluster] = answers ?? []
    const problem = isValid
      ? (versionProblem(application, cluster?.options ?? {}) ??
        (await addressProblem(application, directory.state.host, tls)))
      : null
    running.delete(join.id)
    if (answers === null) return refuse('busy')
    if (!isValid) return refuse('revoked')
    const host = JSON.stringify(application.host)
    const success = token === null ? 'may join' : 'gets the secret'
    const result = problem === null ? success : `is refused: ${problem}`
    const proof = token === null ? 'has the secret' : `presents the token ${token.id}`
    // A peer that names no ports only asks for the cluster, and may do so every second.
    if (token !== null || application.ports.length > 0)
      logger.warn({ audit: true }, `the node ${host} at ${remote} ${proof}, and ${result}`)
    const { clusterId, coordinators } = directory.state
    const decision =
      problem === null ? { secret, cluster: keys.cluster, clusterId, coordinators } : { problem }
    response.end(join.reply(decision))
  }
}

const versionProblem = (application: JoinApplication, cluster: Pick<ClusterOptions, 'protocolVersion'>) =>
  protocolVersionOf(application) < protocolVersionOf(cluster)
    ? 'the cluster uses the formats of a later release than this node runs. Install that release here'
    : null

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
