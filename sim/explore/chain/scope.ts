/** The bounds of an exploration of a chain. */
export interface ChainScope {
  /** Members of the first configuration. */
  readonly members: number
  readonly writes: number
  readonly reads: number
  /** Number of crashes. */
  readonly crashes: number
  /** Number of times that a running server is cut off from the coordinator, so that its lease expires. */
  readonly partitions: number
  /** Number of spare servers, which the manager wants in the chain from the beginning. */
  readonly joins: number
  /** Number of chain rotations that are needed for the head that the operator requests at the start. */
  readonly rotations: number
  /** How often a crashed server may restart, or a server with an expired session may open a new one. */
  readonly restarts: number
  /** Number of times that the clock of one server may run ahead by one retry. */
  readonly hasty: number
  /** If true, committed entries are dropped at once, so that a member that lags needs a snapshot. */
  readonly snapshots: boolean
  /**
   * If null, every order is tried. Otherwise at most this many components (a link, a disk, a watch, the
   * manager, a session expiry) are held, each for any interval, and the others run in one fixed order. Client
   * requests and faults may come at any moment in both modes. Holds let the search reach deep states when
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
