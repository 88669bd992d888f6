import type { InFlightMessageView } from './in-flight-message.ts'

/** The latencies and timeouts of a network, in microseconds. */
export interface NetworkTimingModel {
  /** Range of the one-way latency of most messages. */
  readonly latencyUs: readonly [number, number]
  /**
   * This share of messages takes up to `SLOW_MESSAGE_FACTOR_MAX` times the usual latency. Later messages on
   * the same connection wait for them.
   */
  readonly slowShare: number
  /**
   * Range of the time after which a cut breaks a connection. Until then messages wait, and arrive if the cut
   * heals.
   */
  readonly breakAfterUs: readonly [number, number]
  /** A dial to a host that does not answer fails after this time. */
  readonly dialTimeoutUs: number
  /** The extra latency between two processes that are far apart. Default: 0. */
  readonly distanceUs?: (a: string, b: string) => number
}

/**
 * Decides what a message costs besides its latency. A network has such a model in performance simulations,
 * and when a fault makes a link *narrow*, which means that it limits the link's bandwidth.
 */
export interface TransmissionCostModel {
  /**
   * Takes a message from its sender, and calls `leave` when its latency begins. Messages between the same two
   * processes must leave in the order in which they were sent.
   *
   * @returns a function to call when the receiver handles the message, or null if none is needed.
   */
  carry(
    message: Pick<InFlightMessageView, 'from' | 'to' | 'listener' | 'payload'>,
    leave: () => void,
  ): (() => void) | null
  /** Returns how many bytes are queued at a narrow link. */
  waitingBytes(from: string, to: string): number
  /** Returns how many bytes have passed a narrow link, including those of a partly sent message. */
  passedBytes(from: string, to: string): number
}

export const LAN_TIMING_MODEL: NetworkTimingModel = {
  latencyUs: [50, 500],
  slowShare: 0.01,
  breakAfterUs: [300_000, 5_000_000],
  dialTimeoutUs: 1_000_000,
}
