/** Makes one GET request to an http listener, over TLS if the cluster uses it. */

import { type ClientRequest, get, type IncomingMessage } from 'node:http'
import type { Address } from '../protocol/transport.ts'
import { dialSocket } from './dial-socket.ts'
import { outboundTlsFailureText } from './tls-mistakes.ts'
import type { TlsOptions } from './tls-options.ts'

/** The error code of Node's parser for a response that does not begin with `HTTP/`. */
const NOT_HTTP_CODE = 'HPE_INVALID_CONSTANT'

interface HttpRequest extends Address {
  readonly path: string
  /** The `Authorization` header, or null to send none. */
  readonly authorization: string | null
  /** The TLS options, or null for a connection without TLS. */
  readonly tls: TlsOptions | null
}

/**
 * Sends the request on a new connection, which is closed after the response. It fails as `http.get` does, and
 * `httpFailureText` explains the error.
 */
export function httpGet(
  { tls, authorization, ...target }: HttpRequest,
  onResponse: (response: IncomingMessage) => void,
): ClientRequest {
  const headers = authorization === null ? {} : { authorization }
  return get({ ...target, headers, createConnection: () => dialSocket(target, tls) }, onResponse)
}

/** Describes why a request got no answer. */
export function httpFailureText(error: Error & { readonly code?: string }, tls: TlsOptions | null): string {
  // A TLS port answers a plain request by closing the connection, or with bytes that are not http.
  const mayBeTls = tls === null && (error.code === 'ECONNRESET' || error.code === NOT_HTTP_CODE)
  return mayBeTls ? `${error.message}: if it speaks TLS, give --tls-ca` : outboundTlsFailureText(error)
}
