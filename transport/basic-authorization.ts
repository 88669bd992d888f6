/** Builds the `Authorization` header (RFC 7617) for requests to our http listeners. */

import { CLUSTER_MEMBER_PRINCIPAL } from '../protocol/access.ts'
import type { PasswordCredentials } from './node-scram.ts'

export const buildBasicAuthHeader = ({ user, password }: PasswordCredentials): string =>
  `Basic ${Buffer.from(`${user}:${password}`, 'utf8').toString('base64')}`

/** Returns the header that the cluster's processes and the operator's tools send. */
export const buildClusterMemberAuthHeader = ({ httpPassword }: { readonly httpPassword: string }): string =>
  buildBasicAuthHeader({ user: CLUSTER_MEMBER_PRINCIPAL.name, password: httpPassword })
