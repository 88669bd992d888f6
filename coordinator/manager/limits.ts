/** Timeouts and limits of the planner. All durations are in milliseconds. */
export interface PlannerLimits {
  /**
   * For this long, a newly elected manager starts no slot move and restores no chain that is down, so that
   * live servers have time to register. Null means one session timeout. Drops do not wait for it, unless
   * the znodes may be out of date (`mayZnodesBeStale`).
   */
  readonly graceMs: number | null
  /**
   * The longest wait for a sign of life from the members that stay, before another one is dropped. Null means
   * two session timeouts.
   */
  readonly signOfLifeMs: number | null
  /** The longest wait for a member that leaves on purpose to finish its writes. */
  readonly leaveMs: number
  /**
   * The longest time that the manager waits for servers to register before it creates the chains. After that
   * it creates them even with fewer than `replicationFactor` members.
   */
  readonly gatherMs: number
  /**
   * Before it creates the chains, the manager waits until no new server has registered for this long. It
   * waits only if more servers could improve the placement.
   */
  readonly quietMs: number
  /**
   * If further reports could change which member is to blame for a stall, the manager waits for the cluster's
   * silence timeout. That wait, the *hearing*, lasts this much longer if the evidence is weak, or if only a
   * spare can decide.
   */
  readonly longerHearingMs: number
  /**
   * A member that is low on space stays for this long, because the others may be just as low and not have
   * said so yet. Servers state their room twice a second.
   */
  readonly spaceHearingMs: number
  /**
   * A server or link is slow if its delay exceeds that of the baseline chain by this much, and is also
   * `slowFactor` times as long.
   */
  readonly slowMs: number
  readonly slowFactor: number
  /**
   * A member that is slow by `slowMs` is demoted after this long. If it is twice as slow, it is demoted in
   * half the time, but never before `slowPatienceMinMs`.
   */
  readonly slowPatienceMaxMs: number
  readonly slowPatienceMinMs: number
  /**
   * The first probation of a server that was unreachable, or whose disk hung or was full. It is also the
   * least time for which a server must have good probes before any probation ends.
   */
  readonly probationMs: number
  /** The first probation of a slow server. */
  readonly slowProbationMs: number
  /** A probation doubles with each demotion, up to this length. */
  readonly probationMaxMs: number
  /** A probation ends only after good probes for a quarter of its length. This limits that time. */
  readonly goodProbesMaxMs: number
  /** A probation is forgotten this long after its end. The server's next one is then a first one again. */
  readonly probationForgottenMs: number
  /**
   * After a replacement that gained nothing, a member must be slow for this much longer before it is
   * replaced. The wait doubles with each such replacement, up to `futileWaitMaxMs`.
   */
  readonly futileWaitMs: number
  readonly futileWaitMaxMs: number
  /**
   * If a member that was demoted for a hung disk recovers within this time, its replacement counts as futile
   * (assess/futile-replacements.ts). After futile replacements, the manager waits longer for a hung member,
   * but at most this much longer. A hang that outlasts even that wait is a failure, and does not raise it.
   */
  readonly transientHangMs: number
  /**
   * If a member that was demoted as slow recovers within this time, its replacement counts as futile, because
   * it may be quick only for lack of load. See `futileWaitMs` for the effect.
   */
  readonly transientSlownessMs: number
  /** A join is cancelled once the chain has not needed it for this long. */
  readonly needlessJoinMs: number
  /**
   * Stops a server that keeps crashing from starving a joiner (assess/copies.ts). If a server has displaced a
   * joiner, and has joined once more since, it must run for this long before it goes ahead of others again.
   * The time doubles with each further join, up to `holdBackMaxMs`.
   */
  readonly holdBackMs: number
  readonly holdBackMaxMs: number
  /** The joins that count for `holdBackMs` are forgotten this long after the last one. */
  readonly holdBackForgottenMs: number
  /** A server that was too slow to catch up with a chain comes after the other spares for this long. */
  readonly outrunForgottenMs: number
  /** After a server has failed to join a chain, it must wait this long before it may try that chain again. */
  readonly rejoinBackoffMs: number
  /**
   * Timeout for a rotation, in which the head stops accepting writes and then becomes the tail. If the
   * rotation takes longer, it is aborted.
   */
  readonly yieldMs: number
  /** After an aborted rotation, a chain waits this long to try again, because each attempt pauses writes. */
  readonly rotationBackoffMs: number
  /**
   * One server joins at most this many chains at a time. Otherwise a restarted server would copy the data of
   * all its chains at once.
   */
  readonly joinsPerServerMax: number
  /**
   * A chain that has given away all its hash slots keeps serving for this long before it is removed. During
   * that time clients can ask it for the outcome of their writes, and watches can read its last changes. The
   * value is a client's default timeout.
   */
  readonly lingerMs: number
  /**
   * Pause between two moves of hash slots. Client requests wait while a move changes the chains'
   * configurations. Without the pause, the same requests could be delayed by two moves in a row.
   */
  readonly betweenMovesMs: number
  /** A move of hash slots that has made no progress for this long is reported as stalled. */
  readonly moveStalledMs: number
  /** A move of hash slots is undone if its copy has made no progress for this long. */
  readonly copyDeadlineMs: number
  /**
   * A move of hash slots is undone if it has not ended this long after the order to give the slots up.
   * Their writes wait meanwhile, so the value is below a client's default timeout.
   */
  readonly handoverDeadlineMs: number
  /** Pause before a move that was undone as stalled begins again. */
  readonly moveBackoffMs: number
}

export const DEFAULT_PLANNER_LIMITS: PlannerLimits = {
  graceMs: null,
  signOfLifeMs: null,
  leaveMs: 2_000,
  gatherMs: 10_000,
  quietMs: 2_000,
  longerHearingMs: 2_500,
  spaceHearingMs: 750,
  slowMs: 50,
  slowFactor: 4,
  slowPatienceMaxMs: 8_000,
  slowPatienceMinMs: 2_000,
  probationMs: 1_000,
  slowProbationMs: 10_000,
  probationMaxMs: 1_800_000,
  goodProbesMaxMs: 30_000,
  probationForgottenMs: 1_800_000,
  futileWaitMs: 30_000,
  futileWaitMaxMs: 86_400_000,
  transientHangMs: 5_000,
  transientSlownessMs: 20_000,
  needlessJoinMs: 10_000,
  holdBackMs: 5_000,
  holdBackMaxMs: 300_000,
  holdBackForgottenMs: 1_800_000,
  outrunForgottenMs: 600_000,
  rejoinBackoffMs: 5_000,
  yieldMs: 5_000,
  rotationBackoffMs: 30_000,
  joinsPerServerMax: 8,
  lingerMs: 10_000,
  betweenMovesMs: 200,
  moveStalledMs: 10_000,
  copyDeadlineMs: 60_000,
  handoverDeadlineMs: 5_000,
  moveBackoffMs: 30_000,
}
