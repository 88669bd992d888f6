/** Options for the cluster's secret. */

import { type ClusterSecret, readSecretFile } from '../../runtime/security/secret.ts'
import { ADVANCED_OPTION_GROUP, CONNECTION_OPTION_GROUP, inHelpGroup } from './option-groups.ts'
import { stringOption } from './option-kinds.ts'

export const secretFileOption = inHelpGroup(CONNECTION_OPTION_GROUP, {
  'secret-file': stringOption(
    'File with the secret of the cluster. A cluster without one lets everybody do everything',
  ),
})

/** The option for replacing the cluster's secret. Only commands that may run the chain manager accept it. */
export const formerSecretFileOption = inHelpGroup(ADVANCED_OPTION_GROUP, {
  'former-secret-file': stringOption(
    'With a new --secret-file: file with the previous secret, which still protects the coordinators’ tree',
  ),
})

export interface SecretArguments {
  readonly 'secret-file'?: string | undefined
  readonly 'former-secret-file'?: string | undefined
}

/**
 * Returns the secret in `--secret-file`, or null if that option is not given.
 * @throws if the file cannot be read, or holds no secret.
 */
export const readSecretOption = (args: SecretArguments): ClusterSecret | null =>
  args['secret-file'] === undefined ? null : readSecretFile(args['secret-file'])

/**
 * Returns the secret in `--former-secret-file`, or null if that option is not given.
 * @throws if the file cannot be read, or holds no secret.
 */
export const readFormerSecretOption = (args: SecretArguments): ClusterSecret | null =>
  args['former-secret-file'] === undefined ? null : readSecretFile(args['former-secret-file'])
