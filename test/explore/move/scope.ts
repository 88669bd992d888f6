import { asChainId, asKey } from '../../../protocol/ids.ts'

/** The bounds of an exhaustive search in which one hash slot moves between two chains. */
export interface MoveScope {
  /** Number of members of the chain that owns the slot before the move. */
  readonly members: number
  /** Number of members of the chain to which the slot moves. */
  readonly targets: number
  /** Number of moves. The second one brings the slot back. */
  readonly moves: number
  /** Number of writes. Each increments one of the two keys, and they run one after the other. */
  readonly writes: number
  /**
   * Number of strong reads for which the replica must ask another server. Reads that a replica answers by
   * itself are checked in every state, and do not count.
   */
  readonly reads: number
  /**
   * Number of times that a client may retry a write although its server is alive. The earlier attempt may
   * still arrive.
   */
  readonly retries: number
  /** Number of members that crash permanently. The last member of a chain never does. */
  readonly crashes: number
  /**
   * Number of power cuts of a whole chain. The head restarts after each. If this is above 0, the servers
   * acknowledge writes without syncing them to disk.
   */
  readonly powerCuts: number
  /**
   * Number of moves that the manager may take back at any moment, because an operator has cancelled them or
   * their deadline has passed. Each begins again afterwards.
   */
  readonly cancels: number
  /** Number of cuts between the two chains during a move. A cut lasts until that move is over. */
  readonly cuts: number
  /**
   * Number of times that a head's clock may jump ahead by one retry interval, so that the head retries while
   * its messages are still in flight.
   */
  readonly hasty: number
  /**
   * If true, each server may learn a new configuration at any moment. If false, all members of a chain learn
   * it together, when no message is in flight between them. In both cases, one chain may learn it before the
   * other.
   */
  readonly everyOrder: boolean
}

export const DEFAULT_MOVE_SCOPE: MoveScope = {
  members: 2,
  targets: 2,
  moves: 1,
  writes: 1,
  reads: 0,
  retries: 1,
  crashes: 1,
  powerCuts: 0,
  cancels: 0,
  cuts: 0,
  hasty: 0,
  everyOrder: false,
}

export const MODEL_CHAIN_IDS = [asChainId('c0'), asChainId('c1')] as const

/** Both keys are counters that begin at 1 in the first chain. Only the slot of the first key moves. */
export const MODEL_KEYS = [asKey('moves'), asKey('stays')] as const
