import { readFileSync } from 'node:fs'
import { readSecretFile } from '../../runtime/security/secret.ts'
import { deriveZnodeAuthAndAcl } from '../../runtime/security/znode-access.ts'
import type { NodeDirectory } from '../../server/node/node-directory.ts'

/** Returns the options with which `withTemporarySession` reaches a node's coordinators, with all rights. */
export const sessionOfNode = ({ state, secretFile, caFile }: NodeDirectory) => ({
  members: state.coordinators,
  clusterId: state.clusterId,
  access: { ...deriveZnodeAuthAndAcl(readSecretFile(secretFile)), tls: { ca: readFileSync(caFile, 'utf8') } },
  timeoutMs: 60_000,
})
