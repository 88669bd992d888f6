import { VERSIONS } from '../../protocol/versions.ts'

/** Times and caps of the planner. All durations in milliseconds. */
export interface PlannerLimits {
  /** After its own election a manager removes nobody for this long; null = one session timeout (trap 17). */
  readonly graceMs: number | null
  /**
   * How long to wait for `replicationFactor` servers before chains are created with fewer, and for a quiet
   * time at most.
   */
  readonly gatherMs: number
  /**
   * Where more servers could make a better placement, chains are created once no server has registered for
   * this long.
   */
  readonly quietMs: number
  /** A suspicion must last this long before anybody is demoted for it. */
  readonly suspicionMs: number
  /** A chain has at most one demotion in this time (trap 16). */
  readonly demotionEveryMs: number
  /** A server that failed to join a chain is not tried again there before this has passed. */
  readonly rejoinBackoffMs: number
  /** A server that was demoted from a chain does not rejoin it before this has passed. */
  readonly demotedBackoffMs: number
  /** A chain that has not rotated this long after its head was asked to yield keeps that head. */
  readonly yieldMs: number
  /** After such a failure the chain does not try again for this long, because each try stops its writes. */
  readonly rotationBackoffMs: number
  /** At most this many chains fill one server at a time: a restart must not become a repair storm. */
  readonly joinsPerServerMax: number
  /**
   * A chain without slots serves for this long before it is removed. Meanwhile clients ask it what became of
   * their writes, and watches read its last changes. It is a client's usual timeout.
   */
  readonly lingerMs: number
  /**
   * The next move of slots begins this long after the last one has ended. Otherwise the requests that waited
   * for the one would wait for the new epochs of the other, too.
   */
  readonly betweenMovesMs: number
  /** No chain gets a newer version of the protocol than the manager itself knows. */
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
