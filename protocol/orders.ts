/** The orders that operators give to the chain manager, and the notes that it writes for them. */
import type { ChainId, Incarnation, ServerId } from './ids.ts'
import type { SlotRange } from './slots.ts'

/** An operator's order in the chain's `reset` znode: restart the chain from whatever data this server has. */
export interface ChainResetOrder {
  readonly server: ServerId
  /**
   * The incarnation (one run of the server's process) that the operator inspected. The reset is refused if
   * the server has restarted since. Null accepts any incarnation.
   */
  readonly incarnation: Incarnation | null
}

/**
 * An operator can drain a server, which removes it from all its chains. This type says when the server leaves
 * each chain.
 * - `once-replaced`: when the chain has enough members without it.
 * - `at-once`: as soon as any other member is serving.
 */
export type ServerDrainMode = 'once-replaced' | 'at-once'

/** An operator's order to move `slots` to the chain `to`. */
export interface SlotMoveOrder {
  /** Name of the znode that holds this order. */
  readonly name: string
  readonly to: ChainId
  readonly slots: readonly SlotRange[]
}

/** One-time orders of operators. An order is deleted when the manager has carried it out or refused it. */
export interface OperatorOrders {
  /** The requested head of each chain. */
  readonly heads: ReadonlyMap<ChainId, ServerId>
  /** Whether to move members until the load of all servers is balanced. */
  readonly balance: boolean
  /** The servers whose probations the manager must end and forget. It is absent if there are none. */
  readonly lifts?: readonly ServerId[]
}

/** A note of the manager about one chain, for example why the chain has to wait. */
export interface ChainStatusNote {
  readonly chain: ChainId
  readonly reason: string
  /** True if the note describes work that goes well, and is not a problem. */
  readonly isProgress?: boolean
}
