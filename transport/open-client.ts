import { StoreError } from '../protocol/errors.ts'
import type { Transport, TransportEvents, TransportLimits } from '../protocol/transport.ts'
import type { Versions } from '../protocol/versions.ts'
import { withoutSecrets } from './nats-url.ts'
import type { Credentials } from './node-scram.ts'
import { openTcpDial } from './tcp-dial.ts'
import type { TlsSource } from './tls-options.ts'

export interface OpenTransportOptions {
  /** `tcp`, or `nats://host:port`. */
  readonly transport: string
  readonly self: string
  readonly cluster: string
  readonly events: TransportEvents
  readonly limits?: Partial<TransportLimits>
  /**
   * Proves over tcp who this node is. Over nats, the broker's accounts decide. Default: nothing is proved.
   */
  readonly credentials?: Credentials
  /** TLS for tcp connections. Over nats, the broker's URL says it. Default: none. */
  readonly tls?: TlsSource
  /** True: the process may exit while tcp connections are open. Default: false. */
  readonly unref?: boolean
  /** Default: `VERSIONS`. */
  readonly versions?: Versions
}

/**
 * Opens the transport of a native client.
 *
 * @throws {StoreError} `BAD_ARGUMENT`: no such transport. Otherwise as `openTcpDial` and `openNats` do.
 */
export async function openClientTransport(options: OpenTransportOptions): Promise<Transport> {
  const { transport } = options
  if (transport === 'tcp') return openTcpDial(options)
  // A client without a broker loads none of this code.
  if (transport.startsWith('nats:'))
    return (await import('./nats.ts')).openNats({ ...options, url: transport })
  throw unknownTransport(transport)
}

/**
 * Checks the name of a transport that will be opened later. @throws {StoreError} `BAD_ARGUMENT`: there is no
 * such transport.
 */
export function checkTransport(transport: string): void {
  if (transport !== 'tcp' && !transport.startsWith('nats:')) throw unknownTransport(transport)
}

export const unknownTransport = (transport: string) =>
  new StoreError(
    'BAD_ARGUMENT',
    `transport ${JSON.stringify(withoutSecrets(transport))}: use "tcp" or "nats://host:port"`,
  )
