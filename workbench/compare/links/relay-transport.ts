import { randomBytes } from 'node:crypto'
import type { Transport, TransportEvents } from '../../../protocol/transport.ts'
import { openTcpClientTransport } from '../../../transport/tcp-outbound.ts'
import { redirectDialsToRelay } from './relay-dialing.ts'

/**
 * Returns the transport factory for `connectOverTransport`, for a native client whose connections must pass
 * through the relay that adds delays and bandwidth limits (relay-process.ts).
 *
 * @param via - the path prefix of this client's Unix sockets at the relay.
 */
export const createRelayedTransportFactory =
  (via: string) =>
  (events: TransportEvents): Transport => {
    redirectDialsToRelay(null)
    const self = `client-${randomBytes(8).toString('hex')}`
    const transport = openTcpClientTransport({ self, cluster: 'catenary', events, unref: true })
    // One process has several clients, so each passes its `via` as the host (see `redirectDialsToRelay`).
    const setAddress = transport.setAddress.bind(transport)
    transport.setAddress = (peer, address) => setAddress(peer, address && { host: via, port: address.port })
    return transport
  }
