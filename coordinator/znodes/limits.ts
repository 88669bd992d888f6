/** Limits on the state that one member keeps for its connections and for the tree. */
export const LIMITS = {
  /** Maximum number of watches of one connection, data watches and child watches together. */
  watchesPerConnectionMax: 100_000,
  /** Maximum total length of the paths that one connection watches, in UTF-16 units. */
  watchBytesPerConnectionMax: 16 * 1024 * 1024,
  /**
   * Memory that the watches of all connections may take together. Beyond it, the connection with most of them
   * is closed.
   */
  watchMemoryMax: 512 * 1024 * 1024,
  /**
   * Once the reply to a multiRead has this size, its remaining reads are refused. A short request could name
   * a large znode thousands of times.
   */
  multiReadBytesMax: 16 * 1024 * 1024,
  /** With this many unanswered requests on one connection, we stop reading its socket (backpressure). */
  pendingRequestsPause: 1_000,
  /** With this many bytes of unanswered requests on one connection, we stop reading its socket. */
  pendingBytesPause: 4 * 1024 * 1024,
  /**
   * With this many unanswered requests, the connection is closed, because pausing its socket did not help.
   */
  pendingRequestsMax: 16_000,
  /** Maximum number of expired container and TTL znodes that the leader deletes in one periodic check. */
  reapedPerCheckMax: 1_000,
} as const
