/** Makes the header `authorization` (RFC 7617) for clients of http listeners. */

import { MEMBER } from '../protocol/access.ts'
import type { Credentials } from './node-scram.ts'

export const basicAuthorization = ({ user, password }: Credentials): string =>
  `Basic ${Buffer.from(`${user}:${password}`, 'utf8').toString('base64')}`

/** The header for processes of the cluster and the operator's tools. */
export const memberAuthorization = ({ httpPassword }: { readonly httpPassword: string }): string =>
  basicAuthorization({ user: MEMBER.name, password: httpPassword })
