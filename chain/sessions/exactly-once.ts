/**
 * Client sessions make each write happen exactly once (ARCHITECTURE §3.2). A write names its session and its
 * number. Its entry carries both and the result, so every later head can answer a retry.
 */

import { OPERATORS } from '../../protocol/access.ts'
import type { RequestIdentity } from '../../protocol/client-messages.ts'
import type { Failure, WriteResult } from '../../protocol/commands.ts'
import type { Origin, SessionChange } from '../../protocol/entry.ts'
import { invariant } from '../../protocol/invariants.ts'
import { failure } from '../commands/refusals.ts'
import type { ClientWrite, Outbox } from '../events.ts'
import { holdBack, holdsWritesBack } from '../leaving/leaving.ts'
import type { Replica } from '../state.ts'
import { answerOnCommit, appendAtHead } from '../write-path.ts'
import { refuseFullSession } from './quotas.ts'
import { dirtySessionsOf } from './session-state.ts'

/**
 * Exactly once (trap 13): if the request's entry has committed, the request gets the first result again; if
 * the entry is dirty, the request waits for it. @returns false for a new request.
 */
export function answerRetry(
  replica: Replica,
  identity: RequestIdentity,
  write: ClientWrite,
  out: Outbox,
): boolean {
  const { request, owner } = write
  const { session, requestNumber } = identity
  const dirtySessions = dirtySessionsOf(replica)
  const results = replica.store.results(session)
  // Rule: borrowed-sessions
  const sessionOwner = results?.owner ?? dirtySessions.openerOf(session)
  if (dirtySessions.isExpiring(session) || sessionOwner !== owner) {
    // All cases get the same answer, so that nobody learns which sessions others have.
    const message = `client session ${session} is unknown to ${replica.chain}: it expired after being idle, or never was yours`
    answerBehindEntry(replica, write, failure('SESSION_EXPIRED', message), out)
    return true
  }
  replica.clientSessions.heard.set(session, replica.nowMs)
  // Rule: forget-dirty-requests
  const dirty = dirtySessions.seqOf(session, requestNumber)
  if (dirty !== null) {
    const result = replica.log.entryAt(dirty)?.origin?.result
    invariant(
      'ExactlyOnce',
      result !== undefined,
      () => `${replica.chain}: entry ${dirty} has lost its origin`,
    )
    answerOnCommit(replica, dirty, { request, result })
    return true
  }
  // Rule: forget-first-results
  const first = results?.result(requestNumber) ?? null
  if (first !== null) {
    out.reply(request, first)
    return true
  }
  // Look at the highest number that any request has told: one that was delayed on its way knew less than
  // later ones.
  if (requestNumber >= (results?.answeredBelow ?? 0)) {
    const refusal = refuseFullSession(replica, identity, results)
    if (refusal !== null) out.reply(request, refusal)
    return refusal !== null
  }
  const message = `request ${requestNumber} of session ${session} was answered before; its result is forgotten`
  out.reply(request, failure('BAD_ARGUMENT', message))
  return true
}

/**
 * Answers a refusal only after an entry has committed: a deposed head does not know the sessions opened
 * since.
 */
function answerBehindEntry(replica: Replica, write: ClientWrite, answer: Failure, out: Outbox): void {
  if (holdsWritesBack(replica)) return holdBack(replica, write)
  appendAtHead(replica, { origin: null, writes: [], sessions: null }, out)
  answerOnCommit(replica, replica.log.last, { request: write.request, result: answer })
}

/** Returns what an entry says about the request that caused it; null if the write has no session. */
export function originOfWrite({ identity }: ClientWrite, result: WriteResult): Origin | null {
  // Rule: forgets-never
  return identity === null ? null : originOf(identity, result)
}

export const originOf = (
  { session, requestNumber, answeredBelow }: RequestIdentity,
  result: WriteResult,
): Origin => ({ session, requestNumber, answeredBelow, result })

export const openingOf = (owner: string): SessionChange =>
  owner === OPERATORS ? { opens: true } : { opens: true, owner }
