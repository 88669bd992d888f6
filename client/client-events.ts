import type { EventEmitter } from 'node:events'
import type { ChainConfig } from '../protocol/chain-config.ts'
import type { ClientEngine, ClientEngineObserver } from './engine.ts'

/** Tells that the connection to a server broke, or could not be made. */
export interface DisconnectEvent {
  /** The server's id. */
  readonly server: string
  /** The cause, as a text for a log. */
  readonly reason: string
}

/** Tells that a server answers again after a `disconnect`. */
export interface ReconnectEvent {
  /** The server's id. */
  readonly server: string
}

/** Tells of a chain's new configuration. */
export interface ReconfigureEvent {
  /** The chain's name, such as `c0`. */
  readonly chain: string
  /** The number of the configuration. It grows, and may skip configurations that lasted only a moment. */
  readonly epoch: number
  /**
   * The ids of the servers that serve the chain, from head to tail. They may be the same as before: a chain
   * also gets a new configuration when a server begins to join or leave it, or when keys move.
   */
  readonly members: readonly string[]
}

/**
 * The events of a client, and the arguments of their listeners. An application need not react to them: the
 * client reconnects and retries by itself. There is no `error` event, and no event comes after `close`.
 *
 * @example
 * client.on('disconnect', ({ server, reason }) => console.warn(`lost ${server}: ${reason}`))
 * client.on('reconfigure', ({ chain, members }) => console.log(chain, members.join(' -> ')))
 */
export interface ClientEvents {
  /** A server cannot be reached. The event comes once per server and outage. Other servers may answer. */
  disconnect: [event: DisconnectEvent]
  /** A server answers again after a `disconnect`. */
  reconnect: [event: ReconnectEvent]
  /** A chain has a new configuration, for example after a failover. */
  reconfigure: [event: ReconfigureEvent]
}

const EVENTS = ['disconnect', 'reconnect', 'reconfigure'] as const

/**
 * Turns what the engine observes into the events of a client.
 * @internal
 */
export class ClientEventReporter implements ClientEngineObserver {
  readonly #engine: ClientEngine
  readonly #emitter: EventEmitter
  /** The servers whose last event was `disconnect`. */
  readonly #disconnected = new Set<string>()
  readonly #epochs: Map<string, number>

  constructor(engine: ClientEngine, emitter: EventEmitter) {
    this.#engine = engine
    this.#emitter = emitter
    this.#epochs = new Map(engine.configs.map(({ chain, epoch }) => [chain, epoch]))
  }

  get hasListeners(): boolean {
    return EVENTS.some((name) => this.#emitter.listenerCount(name) > 0)
  }

  onDown(server: string, reason: string): void {
    if (this.#disconnected.has(server)) return
    this.#disconnected.add(server)
    this.#emit('disconnect', { server, reason })
  }

  onAnswer(server: string): void {
    if (this.#disconnected.delete(server)) this.#emit('reconnect', { server })
  }

  onMap(configs: readonly ChainConfig[]): void {
    for (const { chain, epoch, members } of configs) {
      if (this.#epochs.get(chain) === epoch) continue
      this.#epochs.set(chain, epoch)
      const serving = members.filter((member) => member.serving).map((member) => member.server)
      this.#emit('reconfigure', { chain, epoch, members: serving })
    }
  }

  /** Calls the listeners later, so that they cannot interrupt the engine by throwing or using the client. */
  #emit<Name extends keyof ClientEvents>(name: Name, ...args: ClientEvents[Name]): void {
    this.#engine.loop.nextIteration(() => {
      if (!this.#engine.isClosed) this.#emitter.emit(name, ...args)
    })
  }
}
