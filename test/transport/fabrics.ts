import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { type Principal, UNRESTRICTED_PRINCIPAL } from '../../protocol/access.ts'
import type { Address, Transport, TransportEvents, TransportLimits } from '../../protocol/transport.ts'
import { openNatsTransport } from '../../transport/nats.ts'
import { type ListeningTransport, openTcpServerTransport } from '../../transport/tcp.ts'
import { openTcpClientTransport } from '../../transport/tcp-outbound.ts'
import { createMemoryNetwork, type MemoryNetwork } from '../support/memory-network.ts'
import type { NatsServer } from '../support/nats-server.ts'

/**
 * One kind of transport, set up for the conformance tests. Its nodes know each other's addresses as soon as
 * they are open.
 */
export interface Fabric {
  readonly name: string
  /** Opens a server. If a server of this name was open before, the new one gets the same address. */
  openServer(self: string, events: TransportEvents, limits?: Partial<TransportLimits>): Promise<Transport>
  /** Opens a client. It connects to servers, and accepts no connections. */
  openClient(self: string, events: TransportEvents, limits?: Partial<TransportLimits>): Promise<Transport>
  /** Breaks every link at once, though no node has closed it. Frames may flow again afterwards. */
  breakAll(): Promise<void>
  /** Closes every transport that is still open, and the network or broker connection under it. */
  stop(): Promise<void>
}

/**
 * Options with which both ends wait a minute for a handshake. A transport drops its waiting payloads when a
 * handshake times out, and a test that sends only once would then wait in vain.
 */
export const PATIENT_HANDSHAKE = { helloTimeoutMs: 60_000, connectTimeoutMs: 60_000 }

/** Records what a node has received, and lets a test wait for more. */
export class EventRecorder implements TransportEvents {
  readonly payloads: { from: string; payload: Uint8Array; principal: Principal }[] = []
  readonly refusals: { peer: string; reason: string }[] = []
  readonly downs: { peer: string; reason: string }[] = []
  /** The peers at whose address nobody listened. */
  readonly absent: string[] = []
  readonly ups: string[] = []
  readonly errors: { remote: string; reason: string }[] = []
  #waiters: { holds: () => boolean; resolve: () => void }[] = []

  onPayload(from: string, payload: Uint8Array, principal = UNRESTRICTED_PRINCIPAL): void {
    this.payloads.push({ from, payload, principal })
    this.#wake()
  }

  onDown(peer: string, reason: string, isRefused = false): void {
    this.downs.push({ peer, reason })
    if (isRefused) this.absent.push(peer)
    this.#wake()
  }

  onRefused(peer: string, reason: string): void {
    this.refusals.push({ peer, reason })
    this.#wake()
  }

  onUp(peer: string): void {
    this.ups.push(peer)
    this.#wake()
  }

  onProtocolError(remote: string, reason: string): void {
    this.errors.push({ remote, reason })
    this.#wake()
  }

  #wake(): void {
    for (const waiter of this.#waiters) if (waiter.holds()) waiter.resolve()
    this.#waiters = this.#waiters.filter((waiter) => !waiter.holds())
  }

  /** Resolves when `holds` returns true. It is checked after every event. */
  until(what: string, holds: () => boolean, timeoutMs = 60_000): Promise<void> {
    if (holds()) return Promise.resolve()
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error(`not within ${timeoutMs} ms: ${what}`)), timeoutMs)
      this.#waiters.push({
        holds,
        resolve: () => {
          clearTimeout(timer)
          resolve()
        },
      })
    })
  }
}

export const numbered = (n: number): Uint8Array => {
  const payload = new Uint8Array(4)
  new DataView(payload.buffer).setUint32(0, n)
  return payload
}

export const numberOf = (payload: Uint8Array): number =>
  new DataView(payload.buffer, payload.byteOffset, payload.byteLength).getUint32(0)

/**
 * Starts a relay in front of a listener, with which a test can cut connections that both ends consider
 * healthy.
 */
async function startRelay(
  target: () => Address,
): Promise<{ address: Address; cut(): void; stop(): Promise<void> }> {
  const sockets = new Set<Socket>()
  const server = createServer((near) => {
    const far = connect({ ...target(), noDelay: true })
    for (const [socket, other] of [
      [near, far],
      [far, near],
    ] as const) {
      sockets.add(socket)
      socket.pipe(other)
      socket.on('error', () => {})
      socket.on('close', () => {
        sockets.delete(socket)
        other.destroy()
      })
    }
  })
  await new Promise<void>((resolve) => server.listen({ host: '127.0.0.1', port: 0 }, resolve))
  const { port } = server.address() as AddressInfo
  const cut = () => {
    for (const socket of sockets) socket.destroy()
  }
  const stop = () => {
    cut()
    return new Promise<void>((resolve) => server.close(() => resolve()))
  }
  return { address: { host: '127.0.0.1', port }, cut, stop }
}

export async function createTcpFabric(): Promise<Fabric> {
  const servers = new Map<string, ListeningTransport>()
  const relays = new Map<string, Awaited<ReturnType<typeof startRelay>>>()
  const all: Transport[] = []
  const addressOf = (self: string): Address => servers.get(self)?.address ?? { host: '127.0.0.1', port: 1 }
  const introduce = (transport: Transport) => {
    for (const [peer, { address }] of relays) if (peer !== transport.self) transport.setAddress(peer, address)
  }
  return {
    name: 'tcp',
    async openServer(self, events, limits = {}) {
      const server = await openTcpServerTransport({
        self,
        cluster: 'test',
        host: '127.0.0.1',
        port: 0,
        events,
        limits,
        ...PATIENT_HANDSHAKE,
      })
      servers.set(self, server)
      if (!relays.has(self)) relays.set(self, await startRelay(() => addressOf(self)))
      all.push(server)
      for (const transport of all) introduce(transport)
      return server
    },
    async openClient(self, events, limits = {}) {
      const client = openTcpClientTransport({ self, cluster: 'test', events, limits, ...PATIENT_HANDSHAKE })
      all.push(client)
      introduce(client)
      return client
    },
    async breakAll() {
      for (const relay of relays.values()) relay.cut()
    },
    async stop() {
      await Promise.all(all.map((transport) => transport.close()))
      await Promise.all([...relays.values()].map((relay) => relay.stop()))
    },
  }
}

export async function createMemoryFabric(): Promise<Fabric> {
  // An in-memory network has one set of limits for all nodes. So it is created when the first node opens,
  // with that node's limits.
  let network: MemoryNetwork | null = null
  const names = new Set<string>()
  const open: Fabric['openServer'] = async (self, events, limits = {}) => {
    network ??= createMemoryNetwork({ limits })
    names.add(self)
    return network.open(self, events)
  }
  const pairs = () => [...names].flatMap((a) => [...names].filter((b) => a < b).map((b) => [a, b] as const))
  return {
    name: 'memory',
    openServer: open,
    openClient: open,
    async breakAll() {
      for (const [a, b] of pairs()) network?.break(a, b)
      await new Promise((resolve) => setImmediate(resolve))
      for (const [a, b] of pairs()) network?.heal(a, b)
    },
    stop: async () => {},
  }
}

let natsClusters = 0

/** @param broker - may be shared, because each fabric uses its own cluster name. */
export async function createNatsFabric(broker: NatsServer): Promise<Fabric> {
  const cluster = `test-${natsClusters++}`
  const all: Transport[] = []
  const open: Fabric['openServer'] = async (self, events, limits = {}) => {
    const transport = await openNatsTransport({ url: broker.url, self, cluster, events, limits })
    all.push(transport)
    return transport
  }
  return {
    name: 'nats',
    openServer: open,
    openClient: open,
    breakAll: () => broker.restart(),
    async stop() {
      await Promise.all(all.map((transport) => transport.close()))
    },
  }
}
