import { asSessionId, type Millis, type SessionId } from '../../protocol/ids.ts'
import { BackgroundStepBudget } from '../background/budget.ts'
import type { ReplicaOutbox } from '../events.ts'
import type { Replica } from '../state.ts'
import { appendAtHead } from '../write-path.ts'
import { sessionIdleTimeoutMs } from './quotas.ts'

/**
 * The search for idle sessions has a budget in bytes, and is charged this much for each write result that a
 * session stores. The amount is small, because reading a session copies only a reference to each result.
 */
const RESULT_BYTES = 8

/**
 * Runs one step of the search for idle client sessions. A new head restarts the timeout of every session. The
 * id of an expired session is never reused, so no request is executed twice.
 *
 * @param after - `next` of the previous step, or null to begin a search.
 * @returns the sessions to expire, and the cursor for the next step, which is null when the search is
 * complete.
 */
export function scanForIdleSessionsStep(
  {
    store,
    limits,
    nowMs,
    sessionHeard,
  }: Pick<Replica, 'store' | 'limits' | 'nowMs'> & { readonly sessionHeard: Map<SessionId, Millis> },
  after: SessionId | null,
): { readonly idle: SessionId[]; readonly next: SessionId | null } {
  const budget = new BackgroundStepBudget(limits)
  const idle: SessionId[] = []
  let next = after ?? asSessionId(0)
  while (!budget.isSpent) {
    const [record] = store.sessionsAfter(next, 1)
    if (record === undefined) return { idle, next: null }
    budget.spend(record.origins.length * RESULT_BYTES)
    next = record.session
    const heard = sessionHeard.get(next)
    if (heard === undefined) sessionHeard.set(next, nowMs)
    else if (nowMs - heard >= sessionIdleTimeoutMs(record.owner, store, limits)) {
      sessionHeard.delete(next)
      idle.push(next)
    }
  }
  return { idle, next }
}

/** Appends an entry that expires idle client sessions. @returns whether the search continues. */
export function expireIdleSessions(replica: Replica, out: ReplicaOutbox): boolean {
  const { clientSessions, store, limits, nowMs } = replica
  if (clientSessions.searchAfter === null) {
    if (nowMs - clientSessions.searchedAt < limits.sessionIdleMs / 60) return false
    clientSessions.searchedAt = nowMs
  }
  const { idle, next } = scanForIdleSessionsStep(
    { store, limits, nowMs, sessionHeard: clientSessions.heard },
    clientSessions.searchAfter,
  )
  clientSessions.searchAfter = next
  if (idle.length > 0) appendAtHead(replica, { origin: null, writes: [], sessions: { expired: idle } }, out)
  return next !== null
}
