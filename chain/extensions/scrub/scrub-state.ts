import type { Epoch, LogPosition, Millis, ServerId } from '../../../protocol/ids.ts'
import type { ScrubDifference, ScrubRange, ScrubRowId, ScrubSummary } from '../../../protocol/scrub.ts'
import type { Replica } from '../../state.ts'
import type { CleanStore } from '../../store/clean-store.ts'

/**
 * The result of comparing the members' summaries of one row:
 * - `agreed`: all have the same row.
 * - `undecided`: the votes do not show which row is right. What earlier votes have shown still holds.
 * - `newest-wins`, `majority-wins`: the right row is the newest version, or that of the majority. The
 *   `outvoted` members have another row.
 */
export type RowVerdict = { readonly difference: ScrubDifference } & (
  | { readonly type: 'agreed' | 'undecided' }
  | { readonly type: 'newest-wins' | 'majority-wins'; readonly outvoted: readonly ServerId[] }
)

/** The part of a scrub's state that is kept only in memory. The stored part is `StoreMeta.scrub`. */
export interface ScrubState {
  // At the member that leads the scrub, which in a chain is the head.
  /** When the current pause ends, and the next steps are planned. Null until the first tick. */
  nextStepAtMs: number | null
  /** How many more steps may begin before the next tick, apart from the extra steps of `pace.ts`. */
  stepsLeft: number
  /** How far the scrub is behind the pace that the size of the store demands (`pace.ts`). */
  owedBytes: number
  /** When `owedBytes` was last raised. Null unless a scrub is taking steps. */
  pacedAtMs: number | null
  /** The operator's order to scrub that stood when steps were last planned, or null. */
  order: string | null
  /**
   * The reduced number of rows for the next step, while a difference is narrowed down to one row, and for a
   * few steps afterwards. Otherwise null.
   */
  narrowedLimit: number | null
  /** The verdicts on the listed differences that have been read again at the end of the scrub. */
  rechecked: RowVerdict[]
  /** The stale row that was just found. It is read again until it is repaired, or the tries are used up. */
  repairing: { readonly row: ScrubRowId; triesLeft: number } | null
  /** `ScrubProgress.trusted` as it was when this scrub last made all copies begin again in this epoch. */
  trustedForCopies: string | null
  /** The epoch to which `rechecked` and `pendingStep` belong. */
  epoch: Epoch | null
  /** Number of steps that this member has begun. Each request carries the number of its step. */
  requestCount: number
  /** The step that waits for the members' summaries. */
  pendingStep: {
    readonly request: number
    readonly range: ScrubRange
    readonly at: LogPosition
    readonly sentAt: Millis
    readonly summaries: Map<ServerId, ScrubSummary>
  } | null

  // At every member.
  /** The last epoch in which this server was damaged and learned from the head which keys differ. */
  differencesLearnedInEpoch: Epoch | null
  /** When this member may next ask another one for the right copy of a row that is stale here. */
  retryAtMs: number
  /** The request whose range this member reads when its commit point reaches `at`. */
  awaited: RangeRequest | null
  /** The reply that the next flush sends. Its `summary` is null if this member could not read the range. */
  reply: (RangeRequest & { readonly summary: ScrubSummary | null }) | null
  /** Damage that was found in this member's own rows, and that the next flush reports. */
  damage: string | null
}

/** The head's request to read a range at the position `at` of the log. */
interface RangeRequest {
  readonly epoch: Epoch
  readonly request: number
  readonly range: ScrubRange
  readonly at: LogPosition
}

/** The facts about a server that decide how fast its replicas scrub. */
export interface ScrubConditions {
  /** The id of the operator's order to scrub now, or null if there is none. */
  readonly order: string | null
  /** Whether the server is handling many requests of clients. */
  readonly isBusy: boolean
  /** Number of the server's replicas that are being scrubbed. They share one rate. */
  readonly runningCount: number
}

declare module '../../events.ts' {
  interface ReplicaOutbox {
    /** The server's current conditions. Default: there is no order, it is not busy, and one scrub runs. */
    readonly scrubConditions?: ScrubConditions
  }
}

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    readonly scrub: ScrubState
  }
}

/** The parts of a replica that a scrub of its own rows needs. Replicas of all protocols have them. */
export type ScrubbedMember = Pick<Replica, 'self' | 'limits' | 'nowMs' | 'wallMs' | 'scrub'> & {
  readonly store: CleanStore
}

export const newScrubState = (): ScrubState => ({
  nextStepAtMs: null,
  stepsLeft: 0,
  owedBytes: 0,
  pacedAtMs: null,
  order: null,
  narrowedLimit: null,
  rechecked: [],
  repairing: null,
  trustedForCopies: null,
  differencesLearnedInEpoch: null,
  retryAtMs: 0,
  epoch: null,
  requestCount: 0,
  pendingStep: null,
  awaited: null,
  reply: null,
  damage: null,
})
