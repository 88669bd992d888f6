/**
 * A process advertises the host and the ports that others dial. Behind NAT, `docker -p` or a tunnel, it
 * listens at another address, which only the code that opens a listener needs to know.
 */
import { PORT_MAX } from '../protocol/address.ts'
import type { Address } from '../protocol/transport.ts'

export interface Binding {
  /** The address to listen on. Null means the advertised host. */
  readonly host: string | null
  /** Maps an advertised port to the port to listen on. Any other port is bound as it is advertised. */
  readonly ports: ReadonlyMap<number, number>
}

export const BIND_AS_ADVERTISED: Binding = { host: null, ports: new Map() }

export const boundAddress = (binding: Binding, { host, port }: Address): Address => ({
  host: binding.host ?? host,
  port: binding.ports.get(port) ?? port,
})

/** Returns the port that others dial to reach a listener, which may have taken a free port. */
export const advertisedPort = ({ ports }: Binding, boundPort: number): number =>
  [...ports].find(([, bound]) => bound === boundPort)?.[0] ?? boundPort

/** @throws if the binding names a port that the process does not advertise, or two listeners share a port. */
export function checkBoundPorts({ ports }: Binding, advertised: readonly number[]): void {
  for (const [port, bound] of ports) {
    if (!advertised.includes(port))
      throw new Error(
        `--bind-ports ${port}:${bound}: ${port} is not one of the advertised ports, ${advertised.join(', ')}. Those are set by options such as --port, and come first in each pair`,
      )
    if (advertised.includes(bound) && !ports.has(bound))
      throw new Error(`--bind-ports ${port}:${bound}: another listener of this process has port ${bound}`)
  }
}

/**
 * The default distance between `--redis-port` and `--redis-replica-port`. Redis Cluster uses the same offset
 * for its cluster bus, so firewalls often allow that port already.
 */
const REPLICA_PORT_OFFSET = 10_000

/** Returns the default of `--redis-replica-port`, given `--redis-port`. Port 0 means a free port for both. */
export const replicaPortFor = (port: number): number => {
  if (port === 0) return 0
  return port + REPLICA_PORT_OFFSET <= PORT_MAX ? port + REPLICA_PORT_OFFSET : port - REPLICA_PORT_OFFSET
}
