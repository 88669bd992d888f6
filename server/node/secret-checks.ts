/** Checks the cluster's secret before a node uses it: it must not be guessable, nor change by accident. */
import { existsSync } from 'node:fs'
import { type ClusterSecret, formatSecretFileText, readSecretFile } from '../../runtime/security/secret.ts'
import { writeFileAtomically } from '../../storage/files/atomic-file.ts'
import { nodeStorage } from '../../storage/files/node-storage.ts'
import { type NodeDirectory, readSecretTextIn } from './node-directory.ts'

/**
 * Checks the stored secret before a start. With a wrong one, the node would run but reach no other process.
 * @param options.isChanging - whether the operator has announced a new secret, with `--former-secret-file`.
 * @throws if the secret is missing, has changed although the operator has not announced that, or has
 * changed to one that can be guessed.
 */
export function checkSecret(
  directory: NodeDirectory,
  { isChanging }: { readonly isChanging: boolean },
): void {
  if (!directory.hasNode || directory.state.isRemoved) return
  const { secretFile, state } = directory
  if (!existsSync(secretFile)) throw new Error(`${secretFile} is missing. Copy it from another node`)
  if (state.secretHash === undefined || state.secretHash === directory.hashSecret()) return
  if (isChanging && readSecretFile(secretFile).isGuessable) throw new Error(guessableSecretText(directory))
  if (isChanging) return
  throw new Error(
    `${secretFile} is not the secret that this node has used so far. Copy it from another node. If you are changing the secret of all nodes, give --former-secret-file`,
  )
}

/**
 * Copies the secret that a node with `--peers` is given into its directory. A stored secret is replaced only
 * while the operator changes the secret of all nodes.
 */
export function adoptGivenSecret(
  directory: NodeDirectory,
  secretFile: string,
  { isChanging }: { readonly isChanging: boolean },
): void {
  if (!directory.hasNode || directory.state.isRemoved) return
  const { tls } = readSecretFile(secretFile)
  const given = readSecretTextIn(secretFile) ?? ''
  const stored = directory.readSecretText()
  if (given === stored) return
  if (stored !== null && !isChanging)
    throw new Error(
      `${secretFile} is not the secret that this node has used so far. If you are changing the secret of all nodes, give --former-secret-file`,
    )
  writeFileAtomically(nodeStorage, directory.secretFile, formatSecretFileText(given, tls))
}

export const guessableSecretText = ({ secretFile }: { readonly secretFile: string }): string =>
  `${secretFile} was not made by \`catenary secret\`, and one handshake lets anybody guess a chosen secret offline. Use the output of \`echo "tls.$(catenary secret)"\``

/**
 * Whether a secret is too easy to guess for a new cluster. A weak secret is accepted if its file has the CA
 * of an earlier cluster, because a restore needs the same CA. `catenary health` then warns.
 */
export async function isUnfitForNewCluster(secret: ClusterSecret): Promise<boolean> {
  if (!secret.isGuessable) return false
  const { ClusterCa } = await import('../../runtime/security/cluster-ca.ts')
  return new ClusterCa(secret).pem !== secret.tls?.ca
}
