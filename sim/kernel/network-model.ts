/** The latencies and timeouts of a network, in microseconds. They are drawn anew for every run. */
export interface NetworkModel {
  /** Range of the one-way latency of most messages. */
  readonly latencyUs: readonly [number, number]
  /**
   * This share of messages takes up to ten times the usual latency. Later messages on the same link wait for
   * them.
   */
  readonly slowShare: number
  /**
   * Range of the time after which a cut link breaks. Until then messages wait, and arrive if the cut heals.
   */
  readonly breakAfterUs: readonly [number, number]
  /** A dial to a host that does not answer fails after this time. */
  readonly dialTimeoutUs: number
  /** The time that a message between two processes takes longer, because they are far apart. Default: 0. */
  readonly distanceUs?: (a: string, b: string) => number
  /** If absent, messages cost nothing but their latency. */
  readonly prices?: MessagePrices
}

/**
 * The cost of a message for its sender and receiver, in microseconds. Used only for performance simulations.
 */
export interface MessagePrices {
  /** Time that the sender's network card needs for the message. The latency starts after that. */
  cardUs(payload: unknown): number
  /** CPU time that the receiver needs for the message. Its effects happen after that. */
  cpuUs(payload: unknown): number
}

export const LAN: NetworkModel = {
  latencyUs: [50, 500],
  slowShare: 0.01,
  breakAfterUs: [300_000, 5_000_000],
  dialTimeoutUs: 1_000_000,
}
