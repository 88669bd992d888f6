/** Recognizes the disks and networks that a seed has made so bad that they act like a fault. */
import { DEFAULT_PLANNER_LIMITS } from '../../../coordinator/manager/limits.ts'
import { HEALTH_LIMITS } from '../../../server/data/health/limits.ts'
import { type DiskLatencyModel, SLOW_SYNC_FACTOR_MAX } from '../kernel/disk.ts'
import { SLOW_MESSAGE_FACTOR_MAX } from '../kernel/network.ts'
import type { NetworkTimingModel } from '../kernel/network-model.ts'

/** Slow messages count as frequent if they are at least this share of all messages. */
const FREQUENT_SHARE = 0.1

/** Whether a sync can take so long that its disk counts as hung. */
export const hasHangingDisks = ({ slowShare, fsyncUs: [, mostUs] }: DiskLatencyModel): boolean =>
  slowShare > 0 && (SLOW_SYNC_FACTOR_MAX * mostUs) / 1000 >= HEALTH_LIMITS.hungMs

/**
 * Whether the links behave as if they lost many packets. No message is lost, but a slow message holds up
 * those behind it, as a retransmission does. The manager may then find a busy link in a chain slow, and
 * prefer the idle link to a spare.
 */
export const hasLossyLinks = ({ slowShare, latencyUs: [leastUs] }: NetworkTimingModel): boolean =>
  slowShare >= FREQUENT_SHARE && (SLOW_MESSAGE_FACTOR_MAX * leastUs) / 1000 >= DEFAULT_PLANNER_LIMITS.slowMs

/** Whether many messages are slow, and a round trip may then take longer than the session timeout. */
export const losesSessions = (
  { slowShare, latencyUs: [, mostUs] }: NetworkTimingModel,
  sessionTimeoutMs: number,
): boolean => slowShare >= FREQUENT_SHARE && (2 * SLOW_MESSAGE_FACTOR_MAX * mostUs) / 1000 > sessionTimeoutMs

/**
 * Whether the mean round trip inside a site (twice the mean latency) counts as slow. The manager avoids slow
 * links between neighbours, so it may then not put the members of one site next to each other in a chain.
 */
export const hasSlowLinksInSites = ({ latencyUs: [leastUs, mostUs] }: NetworkTimingModel): boolean =>
  (leastUs + mostUs) / 1000 >= DEFAULT_PLANNER_LIMITS.slowMs
