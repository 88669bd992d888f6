/** The bounds of an exhaustive search of one chain: its size, and how many requests and faults may happen. */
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
  /**
   * Number of rotations (the head moves to the tail's position) that the chain needs to get the head that the
   * operator requests at the start.
   */
  readonly rotations: number
  /** How often a crashed server may restart, or a server with an expired session may open a new one. */
  readonly restarts: number
  /**
   * Number of times that one server's clock may jump ahead by one retry interval, so that the server retries
   * while its messages are still in flight.
   */
  readonly hasty: number
  /** If true, committed entries are dropped at once, so that a member that lags needs a snapshot. */
  readonly snapshots: boolean
  /**
   * If null, every order of events is tried. Otherwise the components (links, disks, watches, the manager,
   * session expiries) run in one fixed order, except that at most this many are held, which means delayed for
   * any length of time. Holds let the search reach deep states when there are too many orders to try them
   * all. Client requests and faults may come at any moment in both modes.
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
