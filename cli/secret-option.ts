/** Options for the cluster's secret. */

import { type ClusterSecret, readSecretFile } from '../runtime/security/secret.ts'
import { text } from './option-kinds.ts'

export const secretOption = {
  'secret-file': {
    type: 'string',
    requiresArg: true,
    describe:
      'File with the secret that all processes of the cluster share; other clients then have to log in. `catenary secret` prints one',
    defaultDescription: 'none: everybody may do everything',
  },
} as const

/** The option for replacing the cluster's secret. Only commands that may run the chain manager accept it. */
export const formerSecretOption = {
  'former-secret-file': text(
    'With a new --secret-file: file with the previous secret, which still protects the coordinators’ tree',
  ),
} as const

export interface SecretArguments {
  readonly 'secret-file'?: string | undefined
  readonly 'former-secret-file'?: string | undefined
}

/** @throws the file cannot be read, or holds no secret. */
export const secretOf = (args: SecretArguments): ClusterSecret | null =>
  args['secret-file'] === undefined ? null : readSecretFile(args['secret-file'])

/** @throws the file cannot be read, or holds no secret. */
export const formerSecretOf = (args: SecretArguments): ClusterSecret | null =>
  args['former-secret-file'] === undefined ? null : readSecretFile(args['former-secret-file'])
