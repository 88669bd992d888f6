/** Keeps a *clone*, a copy of a running node's directory, from starting either of the node's processes. */
import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import { surveyAddresses } from '../../client/survey.ts'
import type { Address } from '../../protocol/transport.ts'
import { findRunningOriginal } from '../../runtime/clone-znodes.ts'
import { foreignCoordinatorRefusal, openClusterSession } from '../../runtime/cluster-session.ts'
import { clusterMemberCredentials } from '../../runtime/security/link-authentication.ts'
import { readSecretFile } from '../../runtime/security/secret.ts'
import type { ProcessTlsCertificates } from '../../runtime/security/tls.ts'
import { deriveZnodeAuthAndAcl } from '../../runtime/security/znode-access.ts'
import {
  directoryCopyId,
  markAsClone,
  refuseIfMarkedAsClone,
} from '../../storage/directory/directory-copies.ts'
import { openTcpClientTransport } from '../../transport/tcp-outbound.ts'
import type { NodeDirectory } from './node-directory.ts'
import { checkIsNewestCopy, readEnsembleAndRoster, serverIdForNode } from './roster.ts'
import { coordinatorClientAddresses } from './sessions.ts'

/** The longest wait for a session. It allows a second for each of three coordinators that do not answer. */
const CONNECT_TIMEOUT_MS = 3500

/**
 * Asks the cluster whether this node runs elsewhere. If no coordinator serves, the node may start, because
 * the majority may need it. Its data server asks again before it registers. A clone is marked on its disk,
 * so that later starts refuse it, too. The directory is locked only during the check.
 *
 * @param options.isMoving - whether the node is about to get a new address.
 * @throws if this directory is a clone, or an outdated copy that was left behind when the node moved.
 */
export async function refuseIfClone(
  directory: NodeDirectory,
  { host, isMoving = false }: { readonly host: string; readonly isMoving?: boolean },
  tls: ProcessTlsCertificates | null,
): Promise<void> {
  const { serverPath } = directory
  if (!directory.hasNode || !existsSync(serverPath)) return
  const { number, clusterId, coordinators, isRemoved, movedFrom, movedCoordinators, ports } = directory.state
  if (number === null || isRemoved) return
  refuseIfMarkedAsClone(serverPath)
  const access = {
    ...deriveZnodeAuthAndAcl(readSecretFile(directory.secretFile)),
    ...(tls && { tls: tls.dial }),
  }
  directory.lock()
  const formerAddress = movedFrom ?? (isMoving ? { host: directory.state.host, port: ports.port } : null)
  // If all directories were copied, the original cluster may still run at the former addresses.
  const members = [
    ...coordinators,
    ...(formerAddress === null ? [] : movedCoordinators.map(({ from }) => from)),
  ]
  const client = openClusterSession({ servers: coordinatorClientAddresses(members), ...access }, (theirs) =>
    foreignCoordinatorRefusal(clusterId, theirs),
  )
  const connectTimer = setTimeout(
    () => client.state === 'connecting' && void client.close(),
    CONNECT_TIMEOUT_MS,
  )
  try {
    if (formerAddress !== null && (await isServerRunningAt(directory, formerAddress, tls)))
      throw new Error(markAsClone(serverPath, { server: serverIdForNode(number), host: formerAddress.host }))
    await refuseIfClusterHasOtherCopy(client, directory, host)
  } catch (error) {
    if (!isCoordinatorError(error)) throw error // if no coordinator serves, the node may start
  } finally {
    clearTimeout(connectTimer)
    await client.close()
    directory.close()
  }
}

/**
 * @throws if the cluster knows a newer copy of the directory, or another copy is in use. In the second case,
 * this directory is also marked as a clone.
 */
export async function refuseIfClusterHasOtherCopy(
  client: CoordinatorClient,
  { serverPath, state }: NodeDirectory,
  host: string,
): Promise<void> {
  const cluster = await readEnsembleAndRoster(client).catch((error: unknown) => {
    if (isCoordinatorError(error)) throw error
    return null // a damaged roster is reported later, and must not keep a node from starting
  })
  checkIsNewestCopy(cluster?.roster ?? [], state)
  if (state.number === null || !existsSync(serverPath)) return
  const own = { server: serverIdForNode(state.number), copyId: directoryCopyId(serverPath), host }
  const original = await findRunningOriginal(client, own)
  if (original !== null) throw new Error(markAsClone(serverPath, original))
}

/**
 * Whether this node's server answers at an address. That needs no coordinators: an original that was not
 * stopped with the other nodes may be the only member of its chain, and still take writes.
 */
async function isServerRunningAt(
  { state, secretFile }: NodeDirectory,
  address: Address,
  tls: ProcessTlsCertificates | null,
): Promise<boolean> {
  const options = {
    self: `client-${randomBytes(8).toString('hex')}`,
    cluster: 'catenary',
    credentials: clusterMemberCredentials(readSecretFile(secretFile)),
    ...(tls && { tls: tls.dial }),
  }
  const maps = await surveyAddresses(
    new Map([[serverIdForNode(state.number ?? 0), address]]),
    (events) => openTcpClientTransport({ events, ...options }),
    { timeoutMs: CONNECT_TIMEOUT_MS },
  )
  return [...maps.values()].some((map) => map.clusterId === state.clusterId)
}
