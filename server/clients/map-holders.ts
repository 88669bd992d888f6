/**
 * Remembers the clients that have asked this server for the map, and sends them the map again when a server
 * is new or has another address. So an idle client knows the successor of its last server, however soon that
 * one is stopped.
 */
import type { ClusterView } from '../cluster-view.ts'
import type { Outgoing } from '../network/outgoing.ts'

/** Over NATS a client can vanish unnoticed. The one that has not asked for the longest time is forgotten. */
const CLIENTS_MAX = 10_000
/** Maps that are sent in one tick, so that many clients do not hold the event loop. */
const MAPS_PER_TICK_MAX = 200

export class MapHolders {
  readonly #view: ClusterView
  readonly #outgoing: Pick<Outgoing, 'toClient'>
  readonly #clients = new Set<string>()
  /** Clients whose map lacks an address. */
  #outdated = new Set<string>()

  constructor(view: ClusterView, outgoing: Pick<Outgoing, 'toClient'>) {
    this.#view = view
    this.#outgoing = outgoing
  }

  /** Answers a client's request for the map. */
  answer(client: string, call: number): void {
    this.forget(client)
    this.#clients.add(client)
    if (this.#clients.size > CLIENTS_MAX) this.forget(this.#clients.values().next().value ?? client)
    this.#send(client, call)
  }

  forget(client: string): void {
    this.#clients.delete(client)
    this.#outdated.delete(client)
  }

  onAddressesChanged(): void {
    this.#outdated = new Set(this.#clients)
  }

  /** Sends some of the maps that are due. @returns whether it has sent any. */
  tick(): boolean {
    let sent = 0
    for (const client of this.#outdated) {
      this.#outdated.delete(client)
      this.#send(client, 0)
      if (++sent === MAPS_PER_TICK_MAX) break
    }
    return sent > 0
  }

  #send(client: string, call: number): void {
    this.#outgoing.toClient(client, { type: 'map-reply', call, map: this.#view.map })
  }
}
