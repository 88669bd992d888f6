/** How much may happen in an exploration of a chain. */
export interface ChainScope {
  /** Members of the first configuration. */
  readonly members: number
  readonly writes: number
  readonly reads: number
  /** Number of crashes. */
  readonly crashes: number
  /**
   * Number of leases that may run out while the server is alive. The server is then cut off from the
   * coordinator.
   */
  readonly partitions: number
  /** Number of spare servers, which the manager wants in the chain from the beginning. */
  readonly joins: number
  /** Number of rotations of the chain that an operator's order for another head needs at the beginning. */
  readonly rotations: number
  /**
   * Number of times that a crashed server may start again, or that a server whose session has ended may open
   * the next one.
   */
  readonly restarts: number
  /** Number of times that the clock of one server may run ahead by one retry. */
  readonly hasty: number
  /** True: committed entries are forgotten at once, so that a member that lags needs a snapshot. */
  readonly snapshots: boolean
  /**
   * Null: every order is tried. A number: at most this many things (a link, a disk, a watch, the manager, a
   * session's end) are held up, each from any moment to any other, and the others happen in one fixed order.
   * Client requests and faults come at any moment either way. This reaches as deep as the protocol does where
   * there are too many orders to try them all.
   */
  readonly holds: number | null
}

export const CHAIN_SCOPE: ChainScope = {
  members: 3,
  writes: 2,
  reads: 1,
  crashes: 1,
  partitions: 0,
  joins: 1,
  rotations: 0,
  restarts: 0,
  hasty: 0,
  snapshots: false,
  holds: null,
}
