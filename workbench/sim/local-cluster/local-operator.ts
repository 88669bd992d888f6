/** Sends operator commands to the manager of a local cluster. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type CoordinatorClient, coordinator } from '../../../client/coordinator/client.ts'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import {
  stepToCreateSlotMoveOrder,
  submitChainCountOrder,
} from '../../../coordinator/manager-process/chain-orders.ts'
import { changeClusterOptions } from '../../../coordinator/manager-process/cluster-znode.ts'
import type { ClusterOptions } from '../../../protocol/cluster.ts'
import type { ChainId } from '../../../protocol/ids.ts'
import type { SlotMoveOrder } from '../../../protocol/orders.ts'
import { CLUSTER_ZNODE_PATHS } from '../../../runtime/cluster-znodes.ts'
import { deriveZnodeAuthAndAcl } from '../../../runtime/security/znode-access.ts'
import type { LocalCluster } from '../../../server/node/local/local-cluster.ts'

/** The wait before a failed request is sent again. */
const RETRY_MS = 500
/**
 * The poll interval. Polling more often would take noticeable CPU time from the cluster on a small machine.
 */
const POLL_MS = 200
/** The time limit for the retries of one request, and for `waitForSlotMoves`. */
const TIMEOUT_MS = 120_000

export class LocalOperator {
  readonly #client: CoordinatorClient

  constructor({ coordinatorAddresses: servers, secret }: LocalCluster) {
    this.#client = coordinator({ servers, renewExpired: true, ...deriveZnodeAuthAndAcl(secret) })
  }

  /** Changes some of the cluster's options. */
  async changeOptions(changes: Partial<ClusterOptions>): Promise<void> {
    await this.#retry(() => changeClusterOptions(this.#client, () => changes))
  }

  /** Orders a new number of chains, and returns the chains that the cluster will have. */
  scaleChains(count: number): Promise<ChainId[]> {
    return this.#retry(() => submitChainCountOrder(this.#client, count))
  }

  /** Orders a slot move, and does not wait for it. */
  async moveSlots(order: Omit<SlotMoveOrder, 'name'>): Promise<void> {
    await this.#retry(() => this.#client.multi([stepToCreateSlotMoveOrder(order)]))
  }

  /** Waits until the manager has completed all requested slot moves. */
  waitForSlotMoves(): Promise<void> {
    return this.#until(
      'slots are still moving',
      async () => (await this.#client.getChildren(CLUSTER_ZNODE_PATHS.slotOrders)).length === 0,
    )
  }

  /** Polls until a condition holds. At the time limit, it throws an error that begins with `problem`. */
  async #until(problem: string, holds: () => Promise<boolean>): Promise<void> {
    const endMs = performance.now() + TIMEOUT_MS
    while (performance.now() < endMs) {
      if (await this.#retry(holds)) return
      await sleep(POLL_MS)
    }
    throw new Error(`${problem} after ${TIMEOUT_MS} ms`)
  }

  close(): Promise<void> {
    return this.#client.close()
  }

  /**
   * Retries a request after any coordinator error except `CLOSED`, for up to `TIMEOUT_MS`. After an
   * indefinite error, the request may therefore take effect twice.
   */
  async #retry<Result>(request: () => Promise<Result>): Promise<Result> {
    const endMs = performance.now() + TIMEOUT_MS
    for (;;) {
      try {
        return await request()
      } catch (error) {
        if (!isCoordinatorError(error) || error.code === 'CLOSED' || performance.now() > endMs) throw error
      }
      await sleep(RETRY_MS)
    }
  }
}
