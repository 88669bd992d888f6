/** The times and thresholds of a server's measurements. docs/internals/health.md explains them. */
export const HEALTH_LIMITS = {
  /** The interval of probes between servers that share a chain, and from a spare to the heads. */
  probeEveryMs: 400,
  /**
   * A link is quiet if nothing has arrived for this long. This is also the shortest interval of probes. It
   * applies to a new link, and to a quiet one that has an unanswered probe or normally uses `probeEveryMs`.
   */
  quietMs: 200,
  /** The interval of probes on all other links, such as those to a server that is in no chain. */
  spareProbeEveryMs: 2000,
  /** Replaces `probeEveryMs` while the other server is silent or refuses connections. */
  probeRetryMs: 1000,
  /** The silence timeout grows by this many round trips, which is enough to open a new connection. */
  silenceRoundTrips: 4,
  /** The silence timeout grows by this much while the round trip is unknown. */
  firstAnswerMs: 3000,
  /**
   * A server counts as cut off if its chains stay blocked for this many times the cluster's silence timeout.
   */
  cutOffSilences: 3,
  /**
   * A server that still hears most others waits this long for the coordinators before it counts as cut off.
   */
  cutOffInMajorityMs: 10_000,
  /** A tick that comes this late shows that the process was paused. */
  pauseMs: 100,
  /** A process was paused for long if it has used less than `pausedCpuShare` of a CPU core for this long. */
  longPauseMs: 1500,
  /** This is half of what a busy process gets from a quota of a tenth of a core. */
  pausedCpuShare: 0.05,
  /** A server ignores complaints that it is not heard for this long after a pause of its process. */
  afterPauseMs: 1000,
  /** A link makes progress if bytes have arrived within this time. */
  progressMs: 1000,
  /** A link is saturated if more bytes than this wait for it. A round trip then measures the queue. */
  saturatedBytes: 64 * 1024,
  /**
   * The disk counts as hung if a sync has run for this long, or for `hungSilences` times the cluster's silence
   * timeout if that is more.
   */
  hungMs: 2000,
  hungSilences: 4,
  /**
   * One tick adds at most this much to the age of a running sync, because the process may have been paused.
   */
  diskStepMsMax: 500,
  /** A disk whose syncs take this long is probed until it is quick again. */
  slowSyncMs: 40,
  /** The interval of probe syncs while the disk is or was slow, or a write to it takes long. */
  diskProbeEveryMs: 1000,
  /** The interval of probe syncs at a server that is in no chain, and whose disk has not been slow. */
  spareDiskProbeEveryMs: 30_000,
  /** The lag of the event loop counts only while the process uses less than this share of a CPU core. */
  idleCpuShare: 0.2,
  /**
   * Replaces `idleCpuShare` during long work. It is lower, because the server shares its node's CPU quota
   * with the coordinator.
   */
  starvedCpuShare: 0.08,
  /**
   * A process becomes busy when it uses this share of a CPU core, and stays busy until it uses less than
   * `calmCpuShare`. The share is low, because a process on a crowded machine never gets a whole one.
   */
  busyCpuShare: 0.25,
  calmCpuShare: 0.15,
  /** A head that paces its mirrors is crowded while its event loop is active for this share of the time. */
  crowdedActiveShare: 0.3,
  /** The wall clock in an answer to a probe is ignored if the round trip took longer than this. */
  clockRoundTripMsMax: 5000,
  /** A duration is reported again if it has changed by this many milliseconds, and by `changeFactorMin`. */
  changeMsMin: 10,
  changeFactorMin: 1.3,
  /** The jitter of a link is reported only if it is at least this large. */
  jitterMsMin: 50,
  /** The least time between two reports, unless a link, the disk or the clock has changed its state. */
  reportEveryMs: 500,
} as const
