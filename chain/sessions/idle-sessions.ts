import { asSessionId, type Millis, type SessionId } from '../../protocol/ids.ts'
import { Budget } from '../background/budget.ts'
import type { Outbox } from '../events.ts'
import type { Replica } from '../state.ts'
import { appendAtHead } from '../write-path.ts'
import { sessionIdleMsOf } from './quotas.ts'

/** The store copies a reference to each result of a session. */
const RESULT_BYTES = 8

/**
 * Makes one step in the search for client sessions that have been silent for too long. A new head gives every
 * session its full time again. The id of an ended session never comes back, so no request is taken twice.
 *
 * @param after - `next` of the step before; null: the search begins.
 * @returns the sessions to end, and where to go on; null: the search is over.
 */
export function idleSessions(
  {
    store,
    limits,
    nowMs,
    sessionHeard,
  }: Pick<Replica, 'store' | 'limits' | 'nowMs'> & { readonly sessionHeard: Map<SessionId, Millis> },
  after: SessionId | null,
): { readonly idle: SessionId[]; readonly next: SessionId | null } {
  const budget = new Budget(limits)
  const idle: SessionId[] = []
  let next = after ?? asSessionId(0)
  while (!budget.isSpent) {
    const [record] = store.sessionsAfter(next, 1)
    if (record === undefined) return { idle, next: null }
    budget.spend(record.origins.length * RESULT_BYTES)
    next = record.session
    const heard = sessionHeard.get(next)
    if (heard === undefined) sessionHeard.set(next, nowMs)
    else if (nowMs - heard >= sessionIdleMsOf(record.owner, store, limits)) {
      sessionHeard.delete(next)
      idle.push(next)
    }
  }
  return { idle, next }
}

/** Ends client sessions by an entry, as it is done for keys. */
export function endIdleSessions(replica: Replica, out: Outbox): boolean {
  const { clientSessions, store, limits, nowMs } = replica
  if (clientSessions.searchAfter === null) {
    if (nowMs - clientSessions.searchedAt < limits.sessionIdleMs / 60) return false
    clientSessions.searchedAt = nowMs
  }
  const { idle, next } = idleSessions(
    { store, limits, nowMs, sessionHeard: clientSessions.heard },
    clientSessions.searchAfter,
  )
  clientSessions.searchAfter = next
  if (idle.length > 0) appendAtHead(replica, { origin: null, writes: [], sessions: { expired: idle } }, out)
  return next !== null
}
