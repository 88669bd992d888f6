/** Recognizes the disks and networks that a seed has made so bad that they act like a fault. */
import { DEFAULT_PLANNER_LIMITS } from '../../../coordinator/manager/limits.ts'
import { HEALTH_LIMITS } from '../../../server/data/health/limits.ts'
import { type DiskLatencyModel, SLOW_SYNC_FACTOR_MAX } from '../kernel/disk.ts'
import { SLOW_MESSAGE_FACTOR_MAX } from '../kernel/network.ts'
import type { NetworkTimingModel } from '../kernel/network-model.ts'

/** Slow messages count as frequent if they are at least this share of all messages. */
const FREQUENT_SHARE = 0.1

/** Whether a sync can take so long that its disk counts as hung. */
export const hasHangingDisks = ({ slowShare, fsyncUs }: DiskLatencyModel): boolean =>
  slowShare > 0 && (SLOW_SYNC_FACTOR_MAX * fsyncUs[1]) / 1000 >= HEALTH_LIMITS.hungMs

/**
 * Whether slow messages make a busy link count as slow. A slow message holds up those behind it, as a lost
 * packet does. An idle link to a spare is then really faster than a busy link.
 */
export const hasLossyLinks = ({ slowShare, latencyUs }: NetworkTimingModel): boolean =>
  slowShare >= FREQUENT_SHARE &&
  (SLOW_MESSAGE_FACTOR_MAX * latencyUs[0]) / 1000 >= DEFAULT_PLANNER_LIMITS.slowMs

/** Whether many messages are slow, and a round trip may then outlast a session. */
export const losesSessions = (
  { slowShare, latencyUs }: NetworkTimingModel,
  sessionTimeoutMs: number,
): boolean =>
  slowShare >= FREQUENT_SHARE && (2 * SLOW_MESSAGE_FACTOR_MAX * latencyUs[1]) / 1000 > sessionTimeoutMs

/**
 * Whether the mean round trip inside a site counts as slow. The manager avoids a slow link between
 * neighbours, even if the members of one site are then not next to each other in the chain.
 */
export const hasSlowLinksInSites = ({ latencyUs: [leastUs, mostUs] }: NetworkTimingModel): boolean =>
  (leastUs + mostUs) / 1000 >= DEFAULT_PLANNER_LIMITS.slowMs
