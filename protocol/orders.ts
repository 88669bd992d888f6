/** The orders that operators give to the chain manager, and the manager's notes for operators. */
import type { ChainId, Incarnation, ServerId } from './ids.ts'
import type { SlotRange } from './slots.ts'

/** An operator's order in the chain's `reset` znode: restart the chain from whatever data this server has. */
export interface ChainResetOrder {
  readonly server: ServerId
  /**
   * The server's incarnation when the operator gave the order. The reset is refused if the server now has
   * another one, because its data may have changed. Null accepts any incarnation.
   */
  readonly incarnation: Incarnation | null
}

/**
 * An operator can drain a server, which removes it from all its chains. This type says when the server leaves
 * each chain.
 * - `once-replaced`: when the chain has enough members without it.
 * - `at-once`: as soon as another member serves and can commit, without waiting for a replacement.
 */
export type ServerDrainMode = 'once-replaced' | 'at-once'

/** An order to move `slots` to the chain `to`. It comes from an operator, or from the manager itself. */
export interface SlotMoveOrder {
  /** The name of the order's znode. An order of the manager has no znode, and its name is only a label. */
  readonly name: string
  readonly to: ChainId
  readonly slots: readonly SlotRange[]
}

/** The pending one-time orders of operators. Each is deleted once the manager has done or refused it. */
export interface OperatorOrders {
  /** Maps a chain to the server that an operator wants as its head. Other chains are absent. */
  readonly heads: ReadonlyMap<ChainId, ServerId>
  /** Whether an operator has ordered the manager to move members and heads until the servers are balanced. */
  readonly balance: boolean
  /** The servers whose probations an operator has ordered to be lifted. It is absent if there are none. */
  readonly lifts?: readonly ServerId[]
}

/** A note of the manager about one chain, for example why the chain has to wait. */
export interface ChainStatusNote {
  readonly chain: ChainId
  /** The text of the note, as the operator sees it. */
  readonly reason: string
  /** True if the note only reports the progress of some work. Otherwise it reports a problem. */
  readonly isProgress?: boolean
  /** True if the note says that the chain lacks members, and why. */
  readonly isShortage?: boolean
  /** True if the chain waits only because the cluster has too few servers. */
  readonly needsServers?: boolean
}
