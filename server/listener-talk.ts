import type { ChainMessage } from '../protocol/chain-messages.ts'
import { asChainId, asServerId, NO_EPOCH, type ServerId } from '../protocol/ids.ts'
import type { ClusterView } from './cluster-view.ts'
import type { Iteration } from './iteration.ts'
import type { Outgoing } from './network/outgoing.ts'

/**
 * Stands where the name of a chain would: these messages are for the listeners of another server, not for a
 * replica.
 */
export const LISTENERS = asChainId('listeners')
/**
 * While more than this waits for a server, its listeners are told nothing. The link breaks at four times as
 * much.
 */
const WAITING_BYTES_MAX = 16 * 1024 * 1024

/** Lets the listeners of all servers tell each other something, such as what Redis clients publish. */
export class ListenerTalk {
  readonly #self: ServerId
  readonly #view: ClusterView
  readonly #outgoing: Outgoing
  readonly #iteration: Iteration
  /** Hears what the listeners of other servers tell. */
  onTold: (payload: Uint8Array) => void = () => {}

  constructor(options: { self: ServerId; view: ClusterView; outgoing: Outgoing; iteration: Iteration }) {
    this.#self = options.self
    this.#view = options.view
    this.#outgoing = options.outgoing
    this.#iteration = options.iteration
  }

  /**
   * Tells the listeners of all other servers, at most once, and in order for as long as the link stands.
   * Chains use the same link. A user who publishes faster than the link takes it is therefore not heard
   * there: otherwise the link would break, and with it everybody's writes.
   */
  tell(payload: Uint8Array): void {
    for (const name of Object.keys(this.#view.map.addresses)) {
      const server = asServerId(name)
      const waiting = this.#outgoing.carrier.waitingBytes?.(server) ?? 0
      if (server === this.#self || waiting > WAITING_BYTES_MAX) continue
      this.#outgoing.toServer(server, LISTENERS, { type: 'other', epoch: NO_EPOCH, payload })
    }
    this.#iteration.schedule()
  }

  hear(message: ChainMessage): void {
    if (message.type === 'other') this.onTold(message.payload)
  }
}
