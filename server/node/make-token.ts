/** Makes a token on the machine of a node, from its directory. */
import { OPERATOR_ANNOUNCEMENT } from '../../protocol/access.ts'
import type { Logger } from '../../runtime/logger.ts'
import { readSecretFile } from '../../runtime/security/secret.ts'
import { openProcessTls } from '../../runtime/security/tls.ts'
import { deriveZnodeAuthAndAcl } from '../../runtime/security/znode-access.ts'
import type { NodeDirectory } from './node-directory.ts'
import { coordinatorClientAddresses, withTemporarySession } from './sessions.ts'
import { newTokenRecord } from './token.ts'
import { recordToken } from './token-list.ts'

const COORDINATORS_TIMEOUT_MS = 10_000

/**
 * Returns a new token, with which other nodes join through this one.
 * @param ttlMs - how long the token is valid. Default: `JOIN_TOKEN_TTL_MS`.
 * @throws if the coordinators do not answer. They are not asked before a new cluster's first start.
 */
export async function makeJoinToken(
  directory: NodeDirectory,
  logger: Logger,
  ttlMs?: number,
): Promise<string> {
  const record = newTokenRecord(ttlMs)
  // Before the cluster's first start, the token waits in the directory. That start records it.
  if (directory.state.coordinator === 'founding' && directory.addFirstToken(record))
    return directory.token(record)
  const { coordinators, clusterId, host, tlsFiles } = directory.state
  const secret = readSecretFile(directory.secretFile)
  const tls = await openProcessTls(tlsFiles, { secret, host, logger })
  const login = deriveZnodeAuthAndAcl(secret)
  const access = {
    ...login,
    auth: [...(login.auth ?? []), OPERATOR_ANNOUNCEMENT], // the coordinators then log this session's changes
    ...(tls && { tls: tls.dial }),
  }
  const token = await withTemporarySession(
    { members: coordinators, clusterId, access, timeoutMs: COORDINATORS_TIMEOUT_MS },
    (client) => recordToken(client, { ...record, host }).then(() => directory.token(record)),
  ).finally(() => tls?.close())
  if (token !== null) return token
  throw new Error(
    `the coordinators ${coordinatorClientAddresses(coordinators).join(', ')} have not answered in ${COORDINATORS_TIMEOUT_MS / 1000} s. A majority of them must run to make a token, and to join`,
  )
}
