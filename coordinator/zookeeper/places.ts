/**
 * Places for connections at the ZooKeeper listener. Strangers have a limited number of them. Connections of
 * the cluster need none: otherwise strangers at a server's address could take all places of this address, and
 * its session would expire. No connection has shown anything when it begins. If all places are taken, it is
 * *on trial*: it has a moment to show that it belongs to the cluster, and gets no answers before.
 */
import { AddressCounts } from '../../transport/address-counts.ts'
import type { ClientConnection } from './client-connection.ts'

/** Places for strangers of all addresses. One network may have half of them. */
const UNAUTHENTICATED_MAX = 10_000
/** Connections on trial. One more closes the oldest. */
const TRIALS_MAX = 1000
/** Packets of a connection on trial: its ConnectRequest, and several identities. */
const TRIAL_PACKETS_MAX = 8
const TRIAL_PACKET_BYTES_MAX = 4096

export class ConnectionPlaces {
  readonly #perAddressMax: number
  readonly #perAddress = new Map<string, number>()
  readonly #networks = new AddressCounts(UNAUTHENTICATED_MAX / 2, UNAUTHENTICATED_MAX)
  readonly #strangers = new Set<ClientConnection>()
  /** Connections on trial, with their packets. */
  readonly #trials = new Map<ClientConnection, Uint8Array[]>()

  /** @param perAddressMax - 0: any number. */
  constructor(perAddressMax: number) {
    this.#perAddressMax = perAddressMax === 0 ? Number.POSITIVE_INFINITY : perAddressMax
  }

  /** Takes a place for a stranger. @returns false if there is none. */
  take(connection: ClientConnection): boolean {
    const { address } = connection
    const count = (this.#perAddress.get(address) ?? 0) + 1
    if (count > this.#perAddressMax || !this.#networks.take(address)) return false
    this.#perAddress.set(address, count)
    this.#strangers.add(connection)
    return true
  }

  try(connection: ClientConnection): void {
    const [oldest] = this.#trials.keys()
    if (this.#trials.size >= TRIALS_MAX && oldest !== undefined) {
      this.#trials.delete(oldest)
      oldest.destroy()
    }
    this.#trials.set(connection, [])
  }

  isOnTrial(connection: ClientConnection): boolean {
    return this.#trials.has(connection)
  }

  /** Adds a packet of a connection on trial. @returns all its packets; null if they are too many. */
  heard(connection: ClientConnection, packet: Uint8Array): readonly Uint8Array[] | null {
    const packets = this.#trials.get(connection) ?? []
    packets.push(packet)
    return packets.length > TRIAL_PACKETS_MAX || packet.length > TRIAL_PACKET_BYTES_MAX ? null : packets
  }

  /** Frees the place of a connection that belongs to the cluster or is closed. */
  free(connection: ClientConnection): void {
    this.#trials.delete(connection)
    if (!this.#strangers.delete(connection)) return
    const { address } = connection
    this.#networks.leave(address)
    const left = (this.#perAddress.get(address) ?? 1) - 1
    if (left === 0) this.#perAddress.delete(address)
    else this.#perAddress.set(address, left)
  }
}
