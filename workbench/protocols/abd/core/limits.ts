const MiB = 1024 * 1024

export const ABD_LIMITS = {
  /** The requests that may wait at one member, and the bytes of their keys and values. */
  waitingMax: 65_536,
  waitingBytesMax: 256 * MiB,
  /** A member with this many unsynced bytes refuses clients, and ignores `store` requests. */
  unsyncedBytesMax: 256 * MiB,
  /** The most operations in one round, and their size. An answer to a query also ends at `roundBytesMax`. */
  roundOperationsMax: 1024,
  roundBytesMax: MiB,
  /** While requests of this total size await a peer's replies, the peer gets only probes (empty queries). */
  inFlightBytesMax: 8 * MiB,
  /**
   * A member ignores queries that need values while this many bytes wait on the link to the requester. The
   * number is below the transport's own limit.
   */
  queuedBytesMax: 16 * MiB,
  /** An operation fails if no majority has replied within this time. */
  giveUpMs: 10_000,
}

export type AbdLimits = Readonly<typeof ABD_LIMITS>
