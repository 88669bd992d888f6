/** Chooses a node's TLS certificates. A node that has once used TLS never runs without it. */
import { resolve } from 'node:path'
import type { Logger } from '../../runtime/logger.ts'
import { readSecretFile } from '../../runtime/security/secret.ts'
import {
  certificatesOfClusterCa,
  ProcessTlsCertificates,
  type TlsFilePaths,
} from '../../runtime/security/tls.ts'
import type { NodeDirectory } from './node-directory.ts'

/**
 * Returns the certificates of a node at `host`, or null if its cluster has no TLS. It writes nothing.
 *
 * @param options.tls - the files named on the command line. Without them, a node takes the cluster's own CA
 * if it has ever used that, and otherwise the files of its last start.
 * @throws if a file is invalid, or the node needs files and knows none.
 */
export async function openNodeTls(
  directory: NodeDirectory,
  { host, tls: given, logger }: { host: string; tls: TlsFilePaths | null; logger: Logger },
): Promise<ProcessTlsCertificates | null> {
  if (given !== null) return ProcessTlsCertificates.of(withAbsolutePaths(given), logger)
  if (!directory.hasNode || directory.state.isRemoved) return null
  const { usesTls, hasClusterCa, tlsFiles } = directory.state
  const secret = readSecretFile(directory.secretFile)
  // A cluster without TLS turns it on when it gets a secret that asks for TLS.
  if (hasClusterCa || (!usesTls && secret.tls !== null)) return certificatesOfClusterCa(secret, host, logger)
  if (tlsFiles !== null) return ProcessTlsCertificates.of(tlsFiles, logger)
  if (!usesTls) return null
  throw new Error('this node uses TLS: give --tls-cert, --tls-key and --tls-ca')
}

const withAbsolutePaths = ({ cert, key, ca, mutual }: TlsFilePaths): TlsFilePaths => ({
  cert: resolve(cert),
  key: resolve(key),
  ca: ca && resolve(ca),
  mutual,
})
