/** The planner's memory from one plan to the next. */
import type { SlotMove } from '../../protocol/chain-config.ts'
import type { ChainId, Epoch, Incarnation, ServerId } from '../../protocol/ids.ts'
import type { ServerDemotionRecord } from '../../protocol/probation.ts'
import { DEFAULT_PLANNER_LIMITS, type PlannerLimits } from './limits.ts'

/** Records how long a server or a link has made a chain slow. All times are in milliseconds. */
export interface SlownessRecord {
  /** The delay of the server or link when it was last found slow. */
  readonly delayMs: number
  /** The delay of the baseline chain at that time. */
  readonly baselineMs: number
  /** The least delay that counted as slow. */
  readonly toleratedMs: number
  /** The number of servers in the baseline chain. If it changes, `share` starts again from 0. */
  readonly size: number
  /** The part of the patience (assess/delays.ts) that was used up at `atMs`, from 0 to 1. */
  readonly share: number
  readonly atMs: number
  /** How fast `share` has changed since then. It is negative if the server or link is not slow now. */
  readonly sharePerMs: number
  /** Whether `share` has reached 1. This stays true until it has fallen to 0. */
  readonly isProven: boolean
  /** The time for which `isProven` had been true at `atMs`. */
  readonly provenForMs: number
}

/** A probation, with the times that only this manager knows. */
export interface ProbationTimers {
  record: ServerDemotionRecord
  /** When the record was made or first read, or when its streak was last confirmed. */
  sinceMs: number
  /** Since when this incarnation has been well (assess/probation.ts), or null if it is not well now. */
  well: { readonly incarnation: Incarnation; readonly sinceMs: number } | null
  /** Whether the server was seen outside the chain since its demotion. */
  hasLeft: boolean
  /** Whether the server was demoted as a member, and has not seemed well outside the chain since. */
  awaitsRecovery: boolean
  /** The members that were last found slow while this record was the newest of the chain's streak. */
  slowMembers: readonly ServerId[]
}

/** The manager's observations of the slot move that is under way. */
export interface SlotMoveProgress {
  move: SlotMove
  /** The progress counter `steps` that the head of the receiving chain has last reported, or 0. */
  steps: number
  copiedBytes: number
  /** How long the manager has watched the move without seeing progress. */
  idleMs: number
  /** When `idleMs` was last updated. */
  seenAtMs: number
}

/** The pause after a slot move that was undone as stalled. */
interface MoveBackoff {
  readonly move: SlotMove
  /** How many moves in a row between these two chains were undone. */
  readonly attempts: number
  readonly pauseMs: number
  readonly untilMs: number
}

/**
 * The state that a manager keeps from one plan to the next, mostly timers. Losing it is harmless: the timers
 * start again.
 */
export interface PlannerState {
  readonly limits: PlannerLimits
  /**
   * Before it creates the chains, the manager waits for servers to register. This holds the time when it saw
   * the first server, the number of servers, and the time when that number last changed.
   */
  gathering: { readonly sinceMs: number; readonly count: number; readonly quietSinceMs: number } | null
  /** When this manager last proposed to end a move of slots. */
  moveEndedMs: number
  moveProgress: SlotMoveProgress | null
  moveBackoff: MoveBackoff | null
  /** Since when each member has been marked as leaving. The key is `chain/server`. */
  readonly leavingSinceMs: Map<string, number>
  /** The newest raised fence of each server, and when this manager first saw it. */
  readonly fencesSeen: Map<ServerId, { readonly version: number; readonly atMs: number }>
  /** Since when each chain that is to be removed has had no slots. */
  readonly emptySinceMs: Map<ChainId, number>
  /**
   * The timers of `hasLasted`: when the manager first made each finding, such as a condition that has a
   * hearing. `isRenewed` says whether the last plan has made the finding too.
   */
  readonly findings: Map<string, { readonly sinceMs: number; isRenewed: boolean }>
  /** The servers and links that make each chain slow, or did so a moment ago. */
  readonly slowness: Map<ChainId, ReadonlyMap<string, SlownessRecord>>
  /** The last demotion of each server from each chain. The key is `chain/server`. */
  readonly probations: Map<string, ProbationTimers>
  /** Whether the probations that earlier managers have stored were taken over. */
  hasReadProbations: boolean
  /** When each server that has failed to join a chain may try again. The key is `chain/server`. */
  readonly joinBackoffs: Map<string, number>
  /**
   * The servers that have displaced a joiner: how often each has begun to join from then on, and the epoch
   * and time at which the last join was proposed. The key is `chain/server`.
   */
  readonly displacers: Map<string, { readonly joins: number; readonly epoch: Epoch; readonly atMs: number }>
  /** Until when each server counts as too slow to catch up. The key is `chain/server/incarnation`. */
  readonly outrunUntilMs: Map<string, number>
  /** The member that was asked to leave so that it joins again at the tail, by chain. */
  readonly rejoins: Map<ChainId, ServerId>
  /** When the head of each rotating chain was asked to yield, which means to stop accepting writes. */
  readonly yields: Map<ChainId, { readonly epoch: Epoch; readonly sinceMs: number }>
  /** The earliest time at which a chain may try again after an aborted rotation. */
  readonly rotationBackoffs: Map<ChainId, number>
}

export const newPlannerState = (limits: Partial<PlannerLimits> = {}): PlannerState => ({
  limits: { ...DEFAULT_PLANNER_LIMITS, ...limits },
  gathering: null,
  moveEndedMs: Number.NEGATIVE_INFINITY,
  moveProgress: null,
  moveBackoff: null,
  leavingSinceMs: new Map(),
  fencesSeen: new Map(),
  emptySinceMs: new Map(),
  findings: new Map(),
  slowness: new Map(),
  probations: new Map(),
  hasReadProbations: false,
  joinBackoffs: new Map(),
  displacers: new Map(),
  outrunUntilMs: new Map(),
  rejoins: new Map(),
  yields: new Map(),
  rotationBackoffs: new Map(),
})
