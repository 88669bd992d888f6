const MiB = 1024 * 1024

export const ABD_LIMITS = {
  /** The requests that may wait at one member, and the bytes of their keys and values. */
  waitingMax: 65_536,
  waitingBytesMax: 256 * MiB,
  /** A member whose disk is this far behind takes no requests and stores nothing more. */
  unsyncedBytesMax: 256 * MiB,
  /** A round takes no further operation at this count or size. An answer ends at the same size. */
  roundOperationsMax: 1024,
  roundBytesMax: MiB,
  /**
   * While requests of this total size await a peer's replies, it gets only probes (empty queries).
   */
  inFlightBytesMax: 8 * MiB,
  /**
   * A member sends no values in answers while this much waits on the link. It is below the transport's limit.
   */
  queuedBytesMax: 16 * MiB,
  /** An operation fails if no majority has replied within this time. */
  giveUpMs: 10_000,
}

export type AbdLimits = Readonly<typeof ABD_LIMITS>
