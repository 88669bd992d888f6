/** An ensemble in this process, with clients that a test can disconnect, kill, or make lose a reply. */

import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { createNodePlatform } from '../../../client/coordinator/node-platform.ts'
import type {
  CoordinatorSocket,
  CoordinatorSocketEvents,
  SessionPlatform,
} from '../../../client/coordinator/platform.ts'
import { openCoordinatorClient } from '../../../client/coordinator/session-client.ts'
import type { Address } from '../../../protocol/transport.ts'
import { Ensemble } from '../../coordinator/process/ensemble.ts'

const TICK_MS = 100

/** A client whose network the test controls. */
class Mortal {
  readonly client: CoordinatorClient
  readonly #links = new Set<CoordinatorSocket>()
  #dead = false
  #robbed = false
  #countdown = 0
  #atReply = () => {}

  constructor(servers: readonly string[], sessionTimeoutMs: number) {
    const platform: SessionPlatform = {
      ...createNodePlatform(null),
      dial: (address, events) => this.#dial(address, events),
    }
    this.client = openCoordinatorClient({ servers, sessionTimeoutMs }, platform)
  }

  /** Simulates a killed process: it is silent, and its session expires. */
  die(): void {
    this.#dead = true
    for (const link of this.#links) link.destroy()
  }

  /** Reconnects the client, which then finds out whether its session has expired. */
  revive(): void {
    this.#dead = false
  }

  /** Breaks the connection at the next reply. The request is applied, but the client never gets the reply. */
  loseNextReply(): void {
    this.#robbed = true
  }

  /** Runs `act` when `count` replies have arrived, just before the client gets the last of them. */
  atReply(count: number, act: () => void): void {
    this.#countdown = count
    this.#atReply = act
  }

  #dial(address: Address, events: CoordinatorSocketEvents): CoordinatorSocket {
    if (this.#dead) {
      setImmediate(() => events.onClose('the network is cut'))
      return { write: () => {}, destroy: () => {} }
    }
    const link = createNodePlatform(null).dial(address, {
      onConnect: () => events.onConnect(),
      onData: (chunk) => {
        if (this.#dead) return
        this.#countdown -= 1
        if (this.#countdown === 0) this.#atReply()
        if (!this.#robbed) return events.onData(chunk)
        this.#robbed = false
        link.destroy()
      },
      onClose: (reason) => {
        this.#links.delete(link)
        events.onClose(reason)
      },
    })
    this.#links.add(link)
    return link
  }
}

export class World {
  readonly ensemble: Ensemble
  readonly #clients: Mortal[] = []

  private constructor(ensemble: Ensemble) {
    this.ensemble = ensemble
  }

  static async start(options: { containerCheckMs?: number } = {}): Promise<World> {
    for (let tries = 1; ; tries++) {
      const ensemble = await Ensemble.prepare(3, { zookeeperTickMs: TICK_MS, ...options })
      try {
        for (const number of ensemble.numbers) await ensemble.up(number)
        await ensemble.leader()
        return new World(ensemble)
      } catch (error) {
        await ensemble.stop()
        // Retry, because another process may have taken a port that was free a moment ago.
        if (tries === 3 || (error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error
      }
    }
  }

  /**
   * @param options.member - the number of the only coordinator that the client knows. Default: it knows all
   * coordinators.
   */
  faultyClient(options: { sessionTimeoutMs?: number; member?: number } = {}): Mortal {
    const { sessionTimeoutMs = 4000, member } = options
    const numbers = member === undefined ? this.ensemble.numbers : [member]
    const servers = numbers.map((number) => {
      const { host, clientPort } = this.ensemble.members[number - 1] ?? { host: '', clientPort: 0 }
      return `${host}:${clientPort}`
    })
    const mortal = new Mortal(servers, sessionTimeoutMs)
    this.#clients.push(mortal)
    return mortal
  }

  client(options: Parameters<World['faultyClient']>[0] = {}): CoordinatorClient {
    return this.faultyClient(options).client
  }

  clients(count: number): CoordinatorClient[] {
    return Array.from({ length: count }, () => this.client())
  }

  /** Stops the leader abruptly, and restarts it once another member leads. */
  async killLeader(): Promise<void> {
    const leader = await this.ensemble.leader()
    await this.ensemble.down(leader)
    await this.ensemble.leader()
    await this.ensemble.up(leader)
  }

  async stop(): Promise<void> {
    await Promise.all(this.#clients.map(({ client }) => client.close()))
    await this.ensemble.stop()
  }
}

/** Resolves once the signal is aborted. */
export const aborted = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    if (signal.aborted) resolve()
    else signal.addEventListener('abort', () => resolve())
  })
