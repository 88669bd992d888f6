import { NATIVE_CONNECTIONS_MAX } from '../../../protocol/limits.ts'
import type { ClusterView } from '../cluster-view.ts'
import type { OutgoingMessageBatcher } from '../network/outgoing.ts'

/**
 * Most clients that are remembered for updates of the cluster map. A limit is needed because over NATS the
 * server may not notice that a client is gone. At the limit, the client with the oldest map request is
 * forgotten.
 */
const CLIENTS_MAX = NATIVE_CONNECTIONS_MAX
/** Most maps that are sent in one iteration, so that many clients do not block the event loop. */
const MAPS_PER_ITERATION_MAX = 200
/**
 * A map request counts as recent for this long. A client that waits for a failover asks every second at first,
 * and in a long outage about every five seconds (client/core/outages.ts).
 */
const RECENT_REQUEST_MS = 6_000
/** The call number of a map that answers no request. */
const NO_CALL = 0

/**
 * Remembers the clients that have requested the map, and sends it again when a server is added or changes its
 * address. So even an idle client learns of new servers before the last server that it knows is stopped.
 *
 * A client that asked recently may be waiting for a failover. It gets the map again as soon as a chain has
 * another head or tail.
 */
export class ClusterMapSubscribers {
  readonly #view: ClusterView
  readonly #outgoing: Pick<OutgoingMessageBatcher, 'toClient'>
  readonly #nowMs: () => number
  /** When each client last asked for the map, oldest first. */
  readonly #askedAtMsByClient = new Map<string, number>()
  /** The value of `ClusterView.headOrTailChanges` at the last `sendUpdates`. */
  #headOrTailChanges = 0
  /** Clients that have not been sent the newest map yet. */
  #outdated = new Set<string>()

  constructor(view: ClusterView, outgoing: Pick<OutgoingMessageBatcher, 'toClient'>, nowMs: () => number) {
    this.#nowMs = nowMs
    this.#view = view
    this.#outgoing = outgoing
  }

  /** Answers a client's request for the map, and remembers the client for updates. */
  answer(client: string, call: number): void {
    this.forget(client)
    this.#askedAtMsByClient.set(client, this.#nowMs())
    if (this.#askedAtMsByClient.size > CLIENTS_MAX)
      this.forget(this.#askedAtMsByClient.keys().next().value ?? client)
    this.#send(client, call)
  }

  forget(client: string): void {
    this.#askedAtMsByClient.delete(client)
    this.#outdated.delete(client)
  }

  onAddressesChanged(): void {
    this.#outdated = new Set(this.#askedAtMsByClient.keys())
  }

  /**
   * Sends the new map to some of the clients that have an outdated one.
   * @returns whether some clients still have an outdated map.
   */
  sendUpdates(): boolean {
    if (this.#headOrTailChanges !== this.#view.headOrTailChanges) {
      this.#headOrTailChanges = this.#view.headOrTailChanges
      const sinceMs = this.#nowMs() - RECENT_REQUEST_MS
      for (const [client, askedAtMs] of this.#askedAtMsByClient)
        if (askedAtMs >= sinceMs) this.#outdated.add(client)
    }
    if (this.#outdated.size === 0) return false
    let sent = 0
    for (const client of this.#outdated) {
      this.#outdated.delete(client)
      this.#send(client, NO_CALL)
      if (++sent === MAPS_PER_ITERATION_MAX) break
    }
    return this.#outdated.size > 0
  }

  #send(client: string, call: number): void {
    this.#outgoing.toClient(client, { type: 'map-reply', call, map: this.#view.map })
  }
}
