import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import {
  cancelSlotMoveOrders,
  submitChainCountOrder,
} from '../../coordinator/manager-process/chain-orders.ts'
import { changeClusterOptions } from '../../coordinator/manager-process/cluster-znode.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import { asChainId } from '../../protocol/ids.ts'
import type { ServerDrainMode } from '../../protocol/orders.ts'
import type { SlotRange } from '../../protocol/slots.ts'
import { nextFloor } from '../../protocol/version-floor.ts'
import {
  BALANCE_ORDER_PATH,
  chainResetOrderPath,
  drainOrderPath,
  drainOrderToZnodeData,
  headChangeOrderPath,
  slotMoveOrderPath,
  slotMoveOrderToJson,
} from '../../runtime/cluster-znodes.ts'
import { recoverZnodeTree } from './control/recover-tree.ts'
import { openSimCoordinatorSession } from './control/sim-session.ts'
import type { Network } from './kernel/network.ts'
import type { SimProcess } from './kernel/process.ts'
import type { SimDataServer } from './server/sim-data-server.ts'

/** A failed order is retried after this time. */
const RETRY_MS = 500
const SESSION_TIMEOUT_MS = 4000
/** Range of the time that an operator needs to notice that the coordinators have lost data. */
const RECOVERY_DELAY_MS = [2_000, 30_000] as const

/**
 * A simulated human operator. It gives orders to the manager by writing znodes, as `catenary chain` does: for
 * example, to remove a server from its chains or to reset a dead chain. An order is retried until it
 * succeeds, unless the comment on its method says otherwise.
 */
export class SimOperator {
  readonly process: SimProcess
  readonly #network: Network
  readonly #coordinators: readonly string[]
  #session: CoordinatorClient | null = null
  /** The action that was ordered last for each path. An order with the opposite action is not retried. */
  readonly #orders = new Map<string, 'create' | 'delete'>()
  /** The replication factor that was ordered last, or null if none was. */
  #orderedReplicas: number | null = null
  #slotOrderCount = 0
  #isRecovering = false

  constructor(process: SimProcess, network: Network, coordinators: readonly string[]) {
    this.process = process
    this.#network = network
    this.#coordinators = coordinators
  }

  start(): void {
    this.process.start(() => {
      this.#session = openSimCoordinatorSession(
        { process: this.process, network: this.#network },
        { servers: this.#coordinators, sessionTimeoutMs: SESSION_TIMEOUT_MS, renewExpired: true },
      )
    })
  }

  drain(server: string, mode: ServerDrainMode = 'at-once'): void {
    this.#order(drainOrderPath(server), 'create', drainOrderToZnodeData(mode))
  }

  undrain(server: string): void {
    this.#order(drainOrderPath(server), 'delete')
  }

  moveHead(chain: string, server: string): void {
    this.#order(headChangeOrderPath(chain), 'create', server)
  }

  balance(): void {
    this.#order(BALANCE_ORDER_PATH, 'create')
  }

  /** Changes the replication factor of all chains. */
  scale(replicas: number): void {
    this.#orderedReplicas = replicas
    this.process.kernel.scheduler.expectPromises()
    void this.#scale(replicas)
  }

  async #scale(replicas: number): Promise<void> {
    const isReplacedByNewerOrder = this.#orderedReplicas !== replicas
    if (this.#session === null || isReplacedByNewerOrder) return
    try {
      // Use the newest value, because `changeClusterOptions` may retry after a newer order has succeeded.
      await changeClusterOptions(this.#session, () => ({
        replicationFactor: this.#orderedReplicas ?? replicas,
      }))
    } catch (error) {
      if (!isCoordinatorError(error)) throw error
      this.process.promiseTimers.after(RETRY_MS, () => void this.#scale(replicas))
    }
  }

  /** Does what `catenary scale --chains` does. It is tried once, and skipped during a recovery. */
  scaleChains(count: number): void {
    if (!this.#isRecovering) this.#tryOnce((session) => submitChainCountOrder(session, count))
  }

  /** Orders a slot move, as `catenary slots move` does. @returns a function that cancels the order. */
  moveSlots(to: string, slots: readonly SlotRange[]): () => void {
    const path = slotMoveOrderPath(`order-${String(++this.#slotOrderCount).padStart(10, '0')}-by-hand`)
    this.#order(path, 'create', slotMoveOrderToJson({ to: asChainId(to), slots }))
    return () => this.#order(path, 'delete')
  }

  /** Does what `catenary slots cancel` does. It is tried once, and skipped during a recovery. */
  cancelSlots(): void {
    if (!this.#isRecovering) this.#tryOnce((session) => cancelSlotMoveOrders(session))
  }

  /** Orders a reset, which restarts the chain from whatever data `server` holds. It is tried once. */
  reset(config: ChainConfig, server: string): void {
    const path = chainResetOrderPath(config.chain)
    const order = JSON.stringify({ server, incarnation: null })
    this.#tryOnce((session) => session.create(path, order))
  }

  /** Raises the versions of all chains to the time, as a restore does. It is tried once. */
  raiseVersions(): void {
    const versionFloor = nextFloor({ wallMs: this.process.wallMs(), previous: 0 })
    if (!this.#isRecovering)
      this.#tryOnce((session) => changeClusterOptions(session, () => ({ versionFloor })))
  }

  /** Sends a request, and gives up if the coordinators refuse it or cannot be reached. */
  #tryOnce(request: (session: CoordinatorClient) => Promise<unknown>): void {
    if (this.#session === null) return
    this.process.kernel.scheduler.expectPromises()
    request(this.#session).catch((error) => {
      if (!isCoordinatorError(error)) throw error
    })
  }

  /**
   * Rebuilds the coordinators' lost data from what the data servers know, as `catenary coordinator recover
   * --from-servers` does. Retries until the result is unambiguous and no other client has changed the tree
   * meanwhile.
   */
  recover(servers: readonly SimDataServer[]): void {
    this.#isRecovering = true
    const delayMs = this.process.rng.scale(...RECOVERY_DELAY_MS)
    this.process.promiseTimers.after(delayMs, () => void this.#recover(servers))
  }

  async #recover(servers: readonly SimDataServer[]): Promise<void> {
    try {
      if (this.#session !== null && (await recoverZnodeTree(this.#session, servers))) {
        this.#isRecovering = false
        // Repeat the last order to change the replication factor. If no data server had seen that order, it
        // was lost with the coordinators' data, and the recovery could not restore it.
        if (this.#orderedReplicas !== null) void this.#scale(this.#orderedReplicas)
        return
      }
    } catch (error) {
      if (!isCoordinatorError(error)) throw error
    }
    this.process.promiseTimers.after(RETRY_MS, () => void this.#recover(servers))
  }

  #order(path: string, action: 'create' | 'delete', data: string | null = null): void {
    this.#orders.set(path, action)
    this.process.kernel.scheduler.expectPromises()
    void this.#carryOut(path, action, data)
  }

  async #carryOut(path: string, action: 'create' | 'delete', data: string | null): Promise<void> {
    try {
      if (action === 'create') await this.#session?.create(path, data)
      else await this.#session?.delete(path)
    } catch (error) {
      if (!isCoordinatorError(error)) throw error
      const isAlreadyDone = error.code === (action === 'create' ? 'NODE_EXISTS' : 'NO_NODE')
      if (isAlreadyDone) return
      this.process.promiseTimers.after(RETRY_MS, () => {
        if (this.#orders.get(path) === action) void this.#carryOut(path, action, data)
      })
    }
  }
}
