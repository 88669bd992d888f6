/**
 * Client sessions make each write happen exactly once (docs/internals/sessions.md). A write carries its
 * session and its request number. Its entry stores both with the result, so every later head can answer a
 * retry.
 */

import type { ExactlyOnceWriteId } from '../../../protocol/client-messages.ts'
import type { Failure, WriteResult } from '../../../protocol/commands.ts'
import type { EntryOriginRequest } from '../../../protocol/entry.ts'
import { invariant } from '../../../protocol/invariants.ts'
import { newFailure } from '../../commands/validation.ts'
import type { ClientWrite, ReplicaOutbox } from '../../events.ts'
import type { Replica } from '../../state.ts'
import { appendAtHead, deferReplyUntilCommit } from '../../write-path.ts'
import { holdWriteWhileLeaving } from '../leaving/leaving.ts'
import { validateSessionNotFull } from './quotas.ts'
import { dirtySessionIndex } from './session-state.ts'

/**
 * Answers a write that the client has sent before, so that it is not executed twice
 * (docs/internals/PROTOCOL.md, trap 13). If the first attempt has committed, the retry gets the stored
 * result. If its entry is still dirty, the retry waits for the commit. A write whose session is unknown or
 * full is refused, and so is a retry of a request whose reply the client has already confirmed. Each
 * write in a known session is also noted as activity, so that the session does not expire.
 *
 * @returns false for a new request that may be executed.
 */
export function answerRetryOrRefuseWrite(
  replica: Replica,
  identity: ExactlyOnceWriteId,
  write: ClientWrite,
  out: ReplicaOutbox,
): boolean {
  const { request, owner } = write
  const { session, requestNumber } = identity
  const dirtySessions = dirtySessionIndex(replica)
  const results = replica.store.results(session)
  // Mutant: borrowed-sessions
  const sessionOwner = results?.owner ?? dirtySessions.ownerOf(session)
  if (dirtySessions.isExpiring(session) || sessionOwner !== owner) {
    // The session may have expired, may never have existed, or may belong to another user. Give the same
    // reply in all three cases, so that a user cannot discover other users' sessions.
    const message = `client session ${session} is unknown to ${replica.chain}: it expired after being idle, or is not yours`
    refuseAfterNextCommit(replica, write, newFailure('SESSION_EXPIRED', message), out)
    return true
  }
  replica.clientSessions.lastRequestAt.set(session, replica.nowMs)
  // Mutant: forget-dirty-requests
  const dirtySeq = dirtySessions.seqOf(session, requestNumber)
  if (dirtySeq !== null) {
    const result = replica.log.headerAt(dirtySeq)?.origin?.result
    invariant(
      'ExactlyOnce',
      result !== undefined,
      () => `${replica.chain}: entry ${dirtySeq} has lost its origin`,
    )
    deferReplyUntilCommit(replica, { seq: dirtySeq, request, result })
    return true
  }
  // Mutant: forget-first-results
  const storedResult = results?.result(requestNumber) ?? null
  if (storedResult !== null) {
    out.reply(request, storedResult)
    return true
  }
  // The client has confirmed the replies to all requests below `answeredBelow`, so those must not run again.
  // Take `answeredBelow` from the stored session. The request carries that field too, but its value is
  // outdated if the request was delayed.
  if (requestNumber >= (results?.answeredBelow ?? 0)) {
    const refusal = validateSessionNotFull(replica, identity, results)
    if (refusal !== null) out.reply(request, refusal)
    return refusal !== null
  }
  const message = `request ${requestNumber} of session ${session} was answered before; its result is forgotten`
  out.reply(request, newFailure('BAD_ARGUMENT', message))
  return true
}

/**
 * Appends an empty entry, and sends the refusal only when that entry has committed. The commit proves that
 * this replica is still the head. A replaced head does not know newer sessions, and could refuse a valid one.
 */
function refuseAfterNextCommit(
  replica: Replica,
  write: ClientWrite,
  refusal: Failure,
  out: ReplicaOutbox,
): void {
  if (holdWriteWhileLeaving(replica, write, out)) return
  appendAtHead(replica, { origin: null, writes: [], sessions: null }, out)
  deferReplyUntilCommit(replica, { seq: replica.log.last, request: write.request, result: refusal })
}

/**
 * Returns the origin to store in the write's entry: the client's session, the request number and the result.
 * A retry is answered from it. Returns null if the write has no session.
 */
export function entryOriginForWrite(
  { identity }: ClientWrite,
  result: WriteResult,
): EntryOriginRequest | null {
  // Mutant: forgets-never
  return identity === null ? null : newEntryOrigin(identity, result)
}

export const newEntryOrigin = (
  { session, requestNumber, answeredBelow }: ExactlyOnceWriteId,
  result: WriteResult,
): EntryOriginRequest => ({ session, requestNumber, answeredBelow, result })
