/** Times of a network, in microseconds. They are drawn anew for every run. */
export interface NetworkModel {
  /** Time that most messages take one way: from, to. */
  readonly latencyUs: readonly [number, number]
  /** This share of messages takes up to ten times as long. Messages behind them on the same link wait. */
  readonly slowShare: number
  /** A cut link breaks after this time: from, to. Until then messages wait, and arrive if the cut heals. */
  readonly breakAfterUs: readonly [number, number]
  /** A dial to a host that does not answer fails after this time. */
  readonly dialTimeoutUs: number
  /** Absent: messages cost nothing but their latency. */
  readonly prices?: MessagePrices
}

/** The cost of a message at its two ends, in microseconds. Only worlds that measure have one. */
export interface MessagePrices {
  /** Time that the sender's network card needs for it. The latency begins after that. */
  cardUs(payload: unknown): number
  /** Time that the receiver is busy with it. Its effects come after that. */
  cpuUs(payload: unknown): number
}

export const LAN: NetworkModel = {
  latencyUs: [50, 500],
  slowShare: 0.01,
  breakAfterUs: [300_000, 5_000_000],
  dialTimeoutUs: 1_000_000,
}
