import { randomBytes } from 'node:crypto'
import type { Transport, TransportEvents } from '../../../protocol/transport.ts'
import { openTcpClientTransport } from '../../../transport/tcp-outbound.ts'
import { redirectDialsToRelay } from './relay-dialing.ts'

/** Returns the second argument of `connectOverTransport` for a native client that is behind the relay. */
export const createRelayedTransportFactory =
  (via: string) =>
  (events: TransportEvents): Transport => {
    redirectDialsToRelay(null)
    const self = `client-${randomBytes(8).toString('hex')}`
    const transport = openTcpClientTransport({ self, cluster: 'catenary', events, unref: true })
    const setAddress = transport.setAddress.bind(transport)
    transport.setAddress = (peer, address) => setAddress(peer, address && { host: via, port: address.port })
    return transport
  }
