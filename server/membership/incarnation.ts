/** Holds the state that belongs to one session of a data server with the coordinators. */
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { CoordinatorError } from '../../client/coordinator/errors.ts'
import type { Incarnation } from '../../protocol/ids.ts'
import type { Timer } from '../../protocol/timers.ts'
import type { Lease } from './lease.ts'
import type { Reports } from './reports.ts'

/**
 * The state of one incarnation, which is one run of the server as the coordinators see it. An incarnation
 * begins when a session is known to reach our own cluster, and normally ends with that session. The exception
 * is a change of the session timeout: a new state object then continues the same incarnation on a new session
 * (`session-change.ts`).
 */
export interface IncarnationState {
  readonly client: CoordinatorClient
  readonly number: Incarnation
  readonly askedMs: number
  /**
   * The old coordinator session while the server changes to a new one, and otherwise null. It is kept until
   * the server's registration is known to belong to the new session.
   */
  previous: CoordinatorClient | null
  /** The phase of the change to a new session, or null if no change is in progress. */
  change: 'opening' | 'without lease' | null
  /**
   * The data version of the znode `/catenary/cluster` when this server last checked that it holds our
   * cluster's id.
   */
  clusterVersion: number
  registered: boolean
  renewals: Timer | null
  readonly lease: Lease
  complained: boolean
  /** The error code of the last refused write. It is kept so that each refusal is logged only once. */
  refusal: string | null
  readonly watched: Set<string>
  readonly reports: Reports
}

export const codeOf = (error: unknown): string | null =>
  error instanceof CoordinatorError ? error.code : null

/**
 * Whether an error means that the connection or the session is lost. The request is then repeated on the next
 * connection or session.
 */
export const isGone = (error: unknown): boolean => {
  const code = codeOf(error)
  return (
    code === 'CONNECTION_LOSS' || code === 'SESSION_EXPIRED' || code === 'SESSION_MOVED' || code === 'CLOSED'
  )
}
