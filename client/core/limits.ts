/** The adjustable bounds and waiting times of the client's core, in milliseconds and bytes. */
export interface ClientLimits {
  /** Maximum number of requests that wait for an answer. Further requests fail with OVERLOADED. */
  readonly outstandingMax: number
  /**
   * Maximum total size of the keys and values of outstanding requests. It is smaller than the transport's
   * send queue for one server, so this client cannot overflow that queue.
   */
  readonly outstandingBytesMax: number
  /**
   * An attempt that gets no answer for this long is retried, at another server if possible. It waits longer
   * if the server's reads are that slow, or while earlier requests are being answered. Over TCP, a write is
   * repeated only if its connection breaks or the head changes. A late answer still counts.
   */
  readonly tryTimeoutMs: number
  /**
   * A read is hedged (sent to another replica too) once its server has been silent for a few times its usual
   * latency, and at least this long. A value of `tryTimeoutMs` or more turns hedging off.
   */
  readonly hedgeMinMs: number
  /** The first pause between two attempts of a request. Later pauses are longer. */
  readonly backoffFirstMs: number
  /** The longest pause between two attempts, unless the chain has failed for several seconds. */
  readonly backoffMaxMs: number
  /** A server is avoided for this long after its connection broke or a request to it timed out. */
  readonly suspectMs: number
  /** Shortest time between two requests for a map. */
  readonly mapPauseMs: number
  /** The map is refreshed when it is this old, so that reads also reach new replicas. */
  readonly mapAgeMaxMs: number
  /**
   * The size of a session's window. Writes are numbered, and a new number may be at most this far above the
   * lowest unanswered one. The limit exists because the head stores a result for each number in between.
   */
  readonly sessionWindowMax: number
  /**
   * A mirror that has not been read for this long returns its delegations, so that no write waits for it. It
   * asks for new ones after two reads within this time.
   */
  readonly mirrorUnreadMs: number
}

/** Interval of the one timer that checks all timeouts. So a timeout may fire up to this much late. */
export const CLIENT_TICK_MS = 20

export const DEFAULT_CLIENT_LIMITS: ClientLimits = {
  outstandingMax: 10_000,
  outstandingBytesMax: 48 * 1024 * 1024,
  tryTimeoutMs: 1_000,
  hedgeMinMs: 20,
  backoffFirstMs: 20,
  backoffMaxMs: 500,
  suspectMs: 1_000,
  mapPauseMs: 50,
  mapAgeMaxMs: 10_000,
  sessionWindowMax: 8_192,
  mirrorUnreadMs: 1_500,
}

/** @throws {RangeError} if a limit is not positive, or two limits contradict each other. */
export function checkClientLimits(limits: ClientLimits): ClientLimits {
  for (const [name, value] of Object.entries(limits)) {
    if (!(value > 0)) throw new RangeError(`client limits: ${name} must be positive`)
  }
  if (limits.backoffFirstMs > limits.backoffMaxMs) {
    throw new RangeError('client limits: backoffFirstMs must not exceed backoffMaxMs')
  }
  return limits
}
