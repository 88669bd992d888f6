import { asChainId, asKey } from '../../../protocol/ids.ts'

/** The bounds of an exploration of a slot that moves between two chains. */
export interface MoveScope {
  /** Members of the chain that has the slot first. */
  readonly members: number
  /** Members of the other chain. */
  readonly targets: number
  /** Number of moves. The second one brings the slot back. */
  readonly moves: number
  /** Increments of either key, one after the other. */
  readonly writes: number
  /** Strong reads that ask another server. Those that are answered at once are always checked. */
  readonly reads: number
  /** How often a client may retry although its server is alive. The old try may still arrive. */
  readonly retries: number
  /** Number of members that crash permanently. The last member of a chain never does. */
  readonly crashes: number
  /**
   * Number of power cuts of a whole chain, after which its head restarts. If above 0, the cluster does not
   * sync.
   */
  readonly powerCuts: number
  /** Number of times that the clock of a head may run ahead by one retry. */
  readonly hasty: number
  /**
   * If true, each server learns a new configuration at any moment. If false, the members of a chain learn it
   * together, while no message is in flight between them. The two chains are independent either way.
   */
  readonly everyOrder: boolean
}

export const MOVE_SCOPE: MoveScope = {
  members: 2,
  targets: 2,
  moves: 1,
  writes: 1,
  reads: 0,
  retries: 1,
  crashes: 1,
  powerCuts: 0,
  hasty: 0,
  everyOrder: false,
}

export const CHAINS = [asChainId('c0'), asChainId('c1')] as const

/** Both keys are counters that begin at 1 in the first chain. Only the slot of the first key moves. */
export const KEYS = [asKey('moves'), asKey('stays')] as const
