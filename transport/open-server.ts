import type { Address, Transport } from '../protocol/transport.ts'
import type { ScramAuthenticatorOptions } from './authenticator.ts'
import type { CertificateAuthenticator } from './certificates.ts'
import type { ListenerName } from './connection-counts.ts'
import { type OpenTransportOptions, unknownTransportError } from './open-client.ts'
import { openTcpServerTransport } from './tcp.ts'
import type { ListenerTlsCertificates } from './tls-options.ts'

interface OpenServerTransportOptions extends OpenTransportOptions {
  /** The address on which tcp listens. Port 0 selects a free port. nats does not listen. */
  readonly listen: Address
  /** The name of this port in the metrics. Default: `native`. */
  readonly listener?: ListenerName
  /** Requires SCRAM authentication over tcp. Default: every peer is accepted. */
  readonly authenticator?: ScramAuthenticatorOptions
  /**
   * TLS for incoming and outgoing tcp connections. Over nats, the broker's URL configures TLS. Default: none.
   */
  readonly secure?: ListenerTlsCertificates | null
  /**
   * Authenticates tcp clients by their TLS certificates, if there is no `authenticator`. By default, every
   * client is accepted.
   */
  readonly certificates?: CertificateAuthenticator | null
}

interface ServerTransport {
  readonly transport: Transport
  /** Where peers dial this server; null if they need no address. */
  readonly address: Address | null
}

/**
 * Opens the transport of a server.
 *
 * @throws {StoreError} `BAD_ARGUMENT`: no such transport. It also throws the errors of
 * `openTcpServerTransport` and `openNatsTransport`.
 */
export async function openServerTransport(options: OpenServerTransportOptions): Promise<ServerTransport> {
  const { transport: kind, listen } = options
  if (kind === 'tcp') {
    const transport = await openTcpServerTransport({ ...options, host: listen.host, port: listen.port })
    return { transport, address: transport.address }
  }
  if (kind.startsWith('nats:')) {
    const { openNatsTransport } = await import('./nats.ts')
    return { transport: await openNatsTransport({ ...options, url: kind }), address: null }
  }
  throw unknownTransportError(kind)
}
