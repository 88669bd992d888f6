/** Keeps a copy of a running node's directory from starting either of its processes. */
import { existsSync } from 'node:fs'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import { findRunningOriginal } from '../../runtime/clone-znodes.ts'
import { foreignCoordinatorRefusal, openClusterSession } from '../../runtime/cluster-session.ts'
import { readSecretFile } from '../../runtime/security/secret.ts'
import type { ProcessTlsCertificates } from '../../runtime/security/tls.ts'
import { deriveZnodeAuthAndAcl } from '../../runtime/security/znode-access.ts'
import { checkIsNoClone, directoryCopyId, markAsClone } from '../../runtime/storage/directory-copies.ts'
import type { NodeDirectory } from './node-directory.ts'
import { serverIdForNode } from './roster.ts'
import { coordinatorClientAddresses } from './sessions.ts'

/** The longest wait for a session. Each of three silent coordinators takes a second. */
const CONNECT_MS = 3500

/**
 * Asks the cluster whether this node runs elsewhere. If no coordinator serves, the node may start, because
 * the majority may need it. Its data server asks again before it registers.
 *
 * @throws if the node is a clone.
 */
export async function refuseIfClone(
  directory: NodeDirectory,
  host: string,
  tls: ProcessTlsCertificates | null,
): Promise<void> {
  const { serverPath } = directory
  if (!directory.hasNode || !existsSync(serverPath)) return
  const { number, clusterId, coordinators, isRemoved } = directory.state
  if (number === null || isRemoved) return
  checkIsNoClone(serverPath)
  const access = {
    ...deriveZnodeAuthAndAcl(readSecretFile(directory.secretFile)),
    ...(tls && { tls: tls.dial }),
  }
  directory.lock()
  const client = openClusterSession(
    { servers: coordinatorClientAddresses(coordinators), ...access },
    (theirs) => foreignCoordinatorRefusal(clusterId, theirs),
  )
  const patience = setTimeout(() => client.state === 'connecting' && void client.close(), CONNECT_MS)
  try {
    const own = { server: serverIdForNode(number), copyId: directoryCopyId(serverPath), host }
    const original = await findRunningOriginal(client, own)
    if (original !== null) throw new Error(markAsClone(serverPath, original))
  } catch (error) {
    if (!isCoordinatorError(error)) throw error
  } finally {
    clearTimeout(patience)
    await client.close()
    directory.close()
  }
}
