/** How commands log in: as a user, or with the cluster's secret as a process of the cluster. */

import { basicAuthorization, memberAuthorization } from '../transport/basic-authorization.ts'
import { readOptionFile, UsageError } from './arguments.ts'
import { CONNECTING, inGroup } from './option-groups.ts'
import { text } from './option-kinds.ts'
import { type SecretArguments, secretOf, secretOption } from './secret-option.ts'
import { type TlsArguments, tlsOf } from './tls-options.ts'

export const credentialsOptions = inGroup(CONNECTING, {
  ...secretOption,
  user: text('User name, if the cluster has users'),
  'password-file': text('File with the password of this user'),
})

export interface CredentialsArguments extends SecretArguments {
  readonly user?: string | undefined
  readonly 'password-file'?: string | undefined
}

/**
 * Returns the user's credentials, or null if no user is named.
 * @throws {UsageError} if the user's password cannot be read.
 */
export function userOf(
  args: CredentialsArguments,
): { readonly user: string; readonly password: string } | null {
  const { user, 'password-file': file } = args
  if (user === undefined && file === undefined) return null
  if (user === undefined || file === undefined)
    throw new UsageError('--user and --password-file belong together: give both, or neither')
  return { user, password: readOptionFile('--password-file', file).replace(/\r?\n$/, '') }
}

/** Returns the `authorization` header for http listeners, or null if there is no login. */
export function authorizationOf(args: CredentialsArguments): string | null {
  const user = userOf(args)
  return user === null ? memberLogin(args) : basicAuthorization(user)
}

/** Returns the settings with which a command connects to http listeners as a process of the cluster. */
export const memberAccessOf = (args: SecretArguments & TlsArguments) => ({
  authorization: memberLogin(args),
  tls: tlsOf(args),
})

function memberLogin(args: SecretArguments): string | null {
  const secret = secretOf(args)
  return secret === null ? null : memberAuthorization(secret)
}
