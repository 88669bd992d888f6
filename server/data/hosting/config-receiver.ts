/**
 * Stores a configuration before the server adopts it. If the coordinators lose their data, recovery asks all
 * members of a chain, and must find every configuration that was ever used (docs/internals/failover.md).
 *
 * The event loop does not wait for the disk. To the rest of the server it looks as if the configuration, and
 * the chain's messages behind it, had arrived a little later.
 */

import { type ChainConfig, isMemberOrJoiner } from '../../../protocol/chain-config.ts'
import type { ChainId, ServerId } from '../../../protocol/ids.ts'
import type { ReplicaMessage } from '../../../protocol/peer-messages.ts'
import type { ServerContext } from '../context.ts'
import type { SpaceMonitor } from '../space/space-monitor.ts'
import type { HostedReplicas } from './hosted-replicas.ts'

/** The work that waits until a configuration of one chain is on the disk. */
interface WaitingForConfig {
  /** The epoch of the newest configuration that must be stored first. */
  epoch: number
  /** Adopts the configuration. Null if it came only in a message, which is then the first of `messages`. */
  adopt: (() => void) | null
  /**
   * The chain's messages, in order. A neighbour with a quicker disk already sends in the new epoch, and the
   * replica would drop those messages.
   */
  readonly messages: { readonly from: ServerId; readonly message: ReplicaMessage }[]
  /** The servers whose messages did not fit into `messages`. */
  readonly droppedFrom: Set<ServerId>
  /** Resolves the promises that `take` has returned. */
  readonly onAdopted: (() => void)[]
}

/** The most messages of one chain that wait. Further ones are dropped, as on a broken link. */
const MESSAGES_MAX = 4096
const DONE = Promise.resolve()

export interface DataServerForConfigs extends ServerContext {
  readonly replicas: Pick<HostedReplicas, 'has' | 'atPresentTime' | 'stepChain'>
  readonly space: Pick<SpaceMonitor, 'isDiskFull'>
}

export class ChainConfigReceiver {
  readonly #server: DataServerForConfigs
  /** The newest epoch of each chain that is on the disk. */
  readonly #storedEpochs = new Map<ChainId, number>()
  /** The newest epoch of each chain that is on the disk or is being written. */
  readonly #begunEpochs: Map<ChainId, number>
  readonly #waiting = new Map<ChainId, WaitingForConfig>()
  /** The number of configurations that are being written. */
  #writeCount = 0

  constructor(server: DataServerForConfigs) {
    this.#server = server
    for (const { chain, epoch } of server.environment.savedState?.configurations ?? [])
      this.#storedEpochs.set(chain, epoch)
    this.#begunEpochs = new Map(this.#storedEpochs)
  }

  get isWriting(): boolean {
    return this.#writeCount > 0
  }

  /**
   * Takes a configuration from the coordinators. Resolves when the server adopts it or a newer one. That
   * does not happen while the disk hangs.
   * @param adopt - makes the server use the configuration. It is not called if a newer one replaces it.
   */
  take(config: ChainConfig, adopt: () => void): Promise<void> {
    let waiting = this.#waiting.get(config.chain)
    if (waiting === undefined || waiting.epoch <= config.epoch) {
      // Mutant: obeyed-before-stored
      if (!this.#mustWait(config)) {
        adopt()
        this.#release(config.chain)
        return DONE
      }
      waiting = this.#waitFor(config)
      waiting.adopt = adopt
    }
    const { onAdopted } = waiting
    return new Promise((resolve) => onAdopted.push(resolve))
  }

  /**
   * Keeps a message for later if it must wait for a configuration.
   * @returns whether the message was held back.
   */
  holdBack(from: ServerId, chain: ChainId, message: ReplicaMessage): boolean {
    let waiting = this.#waiting.size === 0 ? undefined : this.#waiting.get(chain)
    if (waiting === undefined) {
      if (message.type !== 'config' || message.config.chain !== chain) return false
      if (!this.#server.replicas.has(chain) || !this.#mustWait(message.config)) return false
      waiting = this.#waitFor(message.config)
    }
    if (waiting.messages.length < MESSAGES_MAX) waiting.messages.push({ from, message })
    else waiting.droppedFrom.add(from)
    return true
  }

  /** Begins to write a configuration to the disk, unless it or a newer one is already being stored. */
  store(config: ChainConfig): void {
    const { chain, epoch } = config
    const { environment, hasStorageFailed } = this.#server
    if (environment.savedState === undefined || hasStorageFailed()) return
    if (epoch <= (this.#begunEpochs.get(chain) ?? -1)) return
    this.#begunEpochs.set(chain, epoch)
    this.#writeCount++
    environment.savedState.learn(config, () => {
      this.#writeCount--
      this.#storedEpochs.set(chain, epoch)
      const waiting = this.#waiting.get(chain)
      if (waiting === undefined || waiting.epoch > epoch) return
      waiting.adopt?.()
      this.#release(chain)
    })
  }

  /** Forgets everything that waits, because the server stops. */
  close(): void {
    this.#waiting.clear()
  }

  /**
   * Whether a configuration must be stored before it is adopted. One that does not name this server need not
   * be, unless it removes the chain. So a server whose disk hangs still learns that it was dropped, and sends
   * its clients to the others.
   */
  #mustWait(config: ChainConfig): boolean {
    const { id, environment, replicas, space } = this.#server
    const { chain, epoch } = config
    if (environment.savedState === undefined || epoch <= (this.#storedEpochs.get(chain) ?? -1)) return false
    if (config.removed) return true
    if (!isMemberOrJoiner(config, id)) return false
    return replicas.has(chain) || !space.isDiskFull // without room, the server refuses the chain
  }

  /** Begins to store a configuration, and makes the chain's messages wait until it is on the disk. */
  #waitFor(config: ChainConfig): WaitingForConfig {
    const { chain, epoch } = config
    const waiting = this.#waiting.get(chain) ?? {
      epoch,
      adopt: null,
      messages: [],
      droppedFrom: new Set(),
      onAdopted: [],
    }
    waiting.epoch = epoch
    this.#waiting.set(chain, waiting)
    this.store(config)
    return waiting
  }

  /**
   * Ends a chain's wait, and passes the messages that were held back to its replica. If messages of a server
   * were dropped, the replica is told that the link to that server broke.
   */
  #release(chain: ChainId): void {
    const waiting = this.#waiting.get(chain)
    if (waiting === undefined) return
    this.#waiting.delete(chain)
    const { replicas } = this.#server
    for (const { from, message } of waiting.messages)
      if (!this.holdBack(from, chain, message)) replicas.atPresentTime(chain)?.receive(from, message)
    for (const server of waiting.droppedFrom) replicas.stepChain(chain, { type: 'peer-down', server })
    for (const resolve of waiting.onAdopted) resolve()
  }
}
