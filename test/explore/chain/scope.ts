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
  /** Number of spare servers. The manager tries to add them to the chain as soon as the search begins. */
  readonly joins: number
  /**
   * At the start, the operator requests a new head. This is the number of rotations needed to get it. A
   * rotation moves the current head to the end of the chain.
   */
  readonly rotations: number
  /** How often a crashed server may restart, or a server with an expired session may open a new one. */
  readonly restarts: number
  /**
   * Number of times that one server's clock may jump ahead by one retry interval, so that the server retries
   * while its messages are still in flight.
   */
  readonly hasty: number
  /**
   * Number of times that a server finds the value of the key damaged. If it is above 0, the chain repairs
   * single rows, and the second write deletes the key.
   */
  readonly flips: number
  /**
   * If true, replicas drop each entry from their log as soon as it commits, so a member that lags needs a
   * snapshot.
   */
  readonly snapshots: boolean
  /**
   * If null, the search tries every order of events. Otherwise the components (links, disks, watches, the
   * manager, session expiries) run in one fixed order, and the search may hold (delay) at most this many of
   * them, for any length of time. That reaches deep states when there are too many orders to try them all.
   * Client requests and faults may come at any moment in both modes.
   */
  readonly holds: number | null
}

export const DEFAULT_CHAIN_SCOPE: ChainScope = {
  members: 3,
  writes: 2,
  reads: 1,
  crashes: 1,
  partitions: 0,
  joins: 1,
  rotations: 0,
  restarts: 0,
  hasty: 0,
  flips: 0,
  snapshots: false,
  holds: null,
}
