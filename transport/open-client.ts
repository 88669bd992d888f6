import { StoreError } from '../protocol/errors.ts'
import type { Transport, TransportEvents, TransportLimits } from '../protocol/transport.ts'
import { withoutUrlLogin } from '../protocol/url-login.ts'
import type { ProtocolVersionRange } from '../protocol/versions.ts'
import type { PasswordCredentials, ScramCredentials } from './node-scram.ts'
import { openTcpClientTransport } from './tcp-outbound.ts'
import type { TlsSource } from './tls-options.ts'

export interface OpenTransportOptions {
  /** `tcp`, or `nats://host:port`. */
  readonly transport: string
  readonly self: string
  readonly cluster: string
  readonly events: TransportEvents
  readonly limits?: Partial<TransportLimits>
  /** Authenticates this process over tcp. Over nats, the broker's accounts do that. Default: none. */
  readonly credentials?: PasswordCredentials | ScramCredentials
  /** TLS for tcp connections. Over nats, the broker's URL configures TLS. Default: none. */
  readonly tls?: TlsSource
  /** True: the process may exit while tcp connections are open. Default: false. */
  readonly unref?: boolean
  /**
   * The timeout of a login normally grows with each failed attempt. If this is true, a login at an *alias* (a
   * peer named `@host:port`, whose id is not known yet) gets the longest timeout at once. Default: false.
   */
  readonly isPatientWithAliases?: boolean
  /** The protocol versions that this process supports. Default: `SUPPORTED_PROTOCOL_VERSIONS`. */
  readonly versions?: ProtocolVersionRange
}

/**
 * Opens the transport of a native client.
 *
 * @throws {StoreError} `BAD_ARGUMENT`: no such transport. It also throws the errors of
 * `openTcpClientTransport` and `openNatsTransport`.
 */
export async function openClientTransport(options: OpenTransportOptions): Promise<Transport> {
  const { transport } = options
  if (transport === 'tcp') return openTcpClientTransport(options)
  // Import nats only when it is used, so that a tcp client does not load it.
  if (transport.startsWith('nats:'))
    return (await import('./nats.ts')).openNatsTransport({ ...options, url: transport })
  throw unknownTransportError(transport)
}

/**
 * Checks the name of a transport that will be opened later.
 * @throws {StoreError} `BAD_ARGUMENT`: there is no such transport.
 */
export function checkTransportName(transport: string): void {
  if (transport !== 'tcp' && !transport.startsWith('nats:')) throw unknownTransportError(transport)
}

export const unknownTransportError = (transport: string) =>
  new StoreError(
    'BAD_ARGUMENT',
    `transport ${JSON.stringify(withoutUrlLogin(transport))}: use "tcp" or "nats://host:port"`,
  )
