import { VERSIONS } from '../../protocol/versions.ts'

/** Timeouts and limits of the planner. All durations are in milliseconds. */
export interface PlannerLimits {
  /** A newly elected manager removes no member for this long (trap 17). Null means one session timeout. */
  readonly graceMs: number | null
  /**
   * The longest wait for servers to register before chains are created, with fewer than `replicationFactor`
   * members if necessary.
   */
  readonly gatherMs: number
  /**
   * If more servers could improve the placement, chains are created only after no new server has registered
   * for this long.
   */
  readonly quietMs: number
  /** A member is demoted only if it has been suspected for this long. */
  readonly suspicionMs: number
  /** A chain has at most one demotion in this time (trap 16). */
  readonly demotionEveryMs: number
  /** A server that failed to join a chain is not tried again there before this has passed. */
  readonly rejoinBackoffMs: number
  /** A server that was demoted from a chain does not rejoin it before this has passed. */
  readonly demotedBackoffMs: number
  /** If a chain has not rotated this long after its head was asked to yield, the rotation is aborted. */
  readonly yieldMs: number
  /**
   * After an aborted rotation the chain does not try again for this long, because each attempt pauses its
   * writes.
   */
  readonly rotationBackoffMs: number
  /** One server joins at most this many chains at a time, so that a restart does not cause a repair storm. */
  readonly joinsPerServerMax: number
  /**
   * A chain without slots keeps serving for this long before it is removed. During that time clients can ask
   * it for the outcome of their writes, and watches can read its last changes. The value is a client's
   * default timeout.
   */
  readonly lingerMs: number
  /**
   * Pause between two slot moves. Without it, requests that waited for the first move would also have to wait
   * for the new epochs of the second.
   */
  readonly betweenMovesMs: number
  /** The newest protocol version that the manager knows. No chain gets a newer one. */
  readonly protocolVersionMax: number
}

export const PLANNER_LIMITS: PlannerLimits = {
  graceMs: null,
  gatherMs: 10_000,
  quietMs: 2_000,
  suspicionMs: 3_000,
  demotionEveryMs: 30_000,
  rejoinBackoffMs: 5_000,
  demotedBackoffMs: 60_000,
  yieldMs: 5_000,
  rotationBackoffMs: 30_000,
  joinsPerServerMax: 8,
  lingerMs: 10_000,
  betweenMovesMs: 200,
  protocolVersionMax: VERSIONS.newest,
}
