/**
 * Connection slots of the ZooKeeper listener. Clients from outside the cluster share a limited number of
 * slots. Processes of the cluster need no slot. Otherwise other clients at a server's address could take all
 * slots of that address, and the server's session would expire.
 *
 * A new connection has not authenticated yet. If no slot is free, it is *on trial*: it has a short time to
 * authenticate as a process of the cluster, and gets no session until then. The listener also puts a
 * connection on trial if it may get a session only after such a login.
 */
import { PerAddressConnectionLimiter } from '../../transport/per-address-limiter.ts'
import type { ClientConnection } from './client-connection.ts'

/** Total number of slots for clients from outside the cluster. One network may use half of them. */
const SLOTS_MAX = 10_000
/** If more than this many connections are on trial, the oldest is closed. */
const TRIALS_MAX = 1000

/** The limits on slots and on connections on trial. A process with few file descriptors lowers both. */
export interface OutsideConnectionBounds {
  readonly slotsMax: number
  readonly trialsMax: number
}

export const DEFAULT_OUTSIDE_CONNECTION_BOUNDS: OutsideConnectionBounds = {
  slotsMax: SLOTS_MAX,
  trialsMax: TRIALS_MAX,
}

/** A connection on trial may send this many packets: enough for a handshake and several auth requests. */
const TRIAL_PACKETS_MAX = 8
const TRIAL_PACKET_BYTES_MAX = 4096

export class ConnectionSlots {
  readonly #perAddressMax: number
  readonly #perAddress = new Map<string, number>()
  readonly #trialsMax: number
  readonly #networks: PerAddressConnectionLimiter
  readonly #holders = new Set<ClientConnection>()
  /**
   * The connections on trial, each with its buffered packets. They may stay only if they authenticate as a
   * process of the cluster.
   */
  readonly #trials = new Map<ClientConnection, Uint8Array[]>()

  /** @param perAddressMax - slots per client address; 0 means no limit. */
  constructor(perAddressMax: number, { slotsMax, trialsMax } = DEFAULT_OUTSIDE_CONNECTION_BOUNDS) {
    this.#trialsMax = trialsMax
    this.#networks = new PerAddressConnectionLimiter(slotsMax / 2, slotsMax)
    this.#perAddressMax = perAddressMax === 0 ? Number.POSITIVE_INFINITY : perAddressMax
  }

  /** Takes a slot for a client from outside the cluster. Returns false if no slot is free. */
  take(connection: ClientConnection): boolean {
    const { address } = connection
    const count = (this.#perAddress.get(address) ?? 0) + 1
    if (count > this.#perAddressMax || !this.#networks.take(address)) return false
    this.#perAddress.set(address, count)
    this.#holders.add(connection)
    return true
  }

  /** Begins a trial. If too many connections are on trial, closes the oldest of them. */
  putOnTrial(connection: ClientConnection): void {
    const [oldest] = this.#trials.keys()
    if (this.#trials.size >= this.#trialsMax && oldest !== undefined) {
      this.#trials.delete(oldest)
      oldest.destroy()
    }
    this.#trials.set(connection, [])
  }

  isOnTrial(connection: ClientConnection): boolean {
    return this.#trials.has(connection)
  }

  /**
   * Buffers a packet of a connection on trial. Returns all packets of the connection so far, or null if they
   * exceed the limits.
   */
  bufferTrialPacket(connection: ClientConnection, packet: Uint8Array): readonly Uint8Array[] | null {
    const packets = this.#trials.get(connection) ?? []
    packets.push(packet)
    return packets.length > TRIAL_PACKETS_MAX || packet.length > TRIAL_PACKET_BYTES_MAX ? null : packets
  }

  /** Frees the connection's slot, or ends its trial. */
  free(connection: ClientConnection): void {
    this.#trials.delete(connection)
    if (!this.#holders.delete(connection)) return
    const { address } = connection
    this.#networks.leave(address)
    const left = (this.#perAddress.get(address) ?? 1) - 1
    if (left === 0) this.#perAddress.delete(address)
    else this.#perAddress.set(address, left)
  }
}
