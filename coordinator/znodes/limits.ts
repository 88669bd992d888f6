/** Limits on the state that one coordinator keeps for its connections and for the tree. */
export const TREE_AND_CONNECTION_LIMITS = {
  /** Maximum number of watches of one connection, data watches and child watches together. */
  watchesPerConnectionMax: 100_000,
  /** Maximum total length of the paths that one connection watches, in UTF-16 units. */
  watchBytesPerConnectionMax: 16 * 1024 * 1024,
  /**
   * Memory limit for the watches of all connections together. If it is exceeded, the connection whose watches
   * take the most memory is closed.
   */
  watchMemoryMax: 512 * 1024 * 1024,
  /**
   * Size limit of the reply to a `multiRead` (several reads in one request). Once it is reached, the
   * remaining reads are refused. Without it, a short request could read a large znode thousands of times.
   */
  multiReadBytesMax: 16 * 1024 * 1024,
  /** With this many unanswered requests on one connection, we stop reading its socket (backpressure). */
  pendingRequestsPause: 1_000,
  /** With this many bytes of unanswered requests on one connection, we stop reading its socket. */
  pendingBytesPause: 4 * 1024 * 1024,
  /** With this many unanswered requests, we close the connection, because pausing its socket did not help. */
  pendingRequestsMax: 16_000,
  /** Maximum number of expired container and TTL znodes that the leader deletes in one periodic check. */
  reapedPerCheckMax: 1_000,
} as const
