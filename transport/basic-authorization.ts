/** Builds the `Authorization` header (RFC 7617) for requests to our http listeners. */

import { CLUSTER_PRINCIPAL } from '../protocol/access.ts'
import type { Credentials } from './node-scram.ts'

export const basicAuthorization = ({ user, password }: Credentials): string =>
  `Basic ${Buffer.from(`${user}:${password}`, 'utf8').toString('base64')}`

/** Returns the header that the cluster's processes and the operator's tools send. */
export const memberAuthorization = ({ httpPassword }: { readonly httpPassword: string }): string =>
  basicAuthorization({ user: CLUSTER_PRINCIPAL.name, password: httpPassword })
