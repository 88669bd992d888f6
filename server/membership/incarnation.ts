/** Holds a data server's state for one incarnation on one session. */
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { CoordinatorError } from '../../client/coordinator/errors.ts'
import type { Incarnation } from '../../protocol/ids.ts'
import type { Timer } from '../../protocol/timers.ts'
import type { Lease } from './lease.ts'
import type { Reports } from './reports.ts'

/**
 * An incarnation begins when a session is proven to reach our own cluster, and ends with that session. After
 * a change of the session timeout, another record goes on with the same incarnation (`session-change.ts`).
 */
export interface IncarnationState {
  readonly client: CoordinatorClient
  readonly number: Incarnation
  readonly askedMs: number
  /** The earlier session of this incarnation, until the registration is known to have left it. */
  previous: CoordinatorClient | null
  /** How far the change to a later session has come; null: none is under way. */
  change: 'opening' | 'without lease' | null
  /** Version of `/catenary/cluster` when it was last seen to name our cluster. */
  clusterVersion: number
  registered: boolean
  renewals: Timer | null
  readonly lease: Lease
  complained: boolean
  /** Why the coordinators refused the last write, which was already logged. */
  refusal: string | null
  readonly watched: Set<string>
  readonly reports: Reports
}

export const codeOf = (error: unknown): string | null =>
  error instanceof CoordinatorError ? error.code : null

/** Whether the connection or the session is gone. The next one repeats the request. */
export const isGone = (error: unknown): boolean => {
  const code = codeOf(error)
  return (
    code === 'CONNECTION_LOSS' || code === 'SESSION_EXPIRED' || code === 'SESSION_MOVED' || code === 'CLOSED'
  )
}
