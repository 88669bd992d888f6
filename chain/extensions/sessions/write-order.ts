/**
 * Keeps a client's pipelined writes in order (docs/internals/sessions.md). A write names the writes of
 * its session that must precede it, and is appended only after them. This works whatever the reason why an
 * earlier write is missing: it may have been refused, held, lost, or sent to another head.
 */

import type { ExactlyOnceWriteId } from '../../../protocol/client-messages.ts'
import type { Failure, WriteResult } from '../../../protocol/commands.ts'
import type { SessionRequestNumber } from '../../../protocol/ids.ts'
import { newFailure } from '../../commands/validation.ts'
import type { Replica } from '../../state.ts'
import { dirtySessionIndex } from './session-state.ts'

/** Refuses a write unless this head has all writes that must precede it, committed or not. */
// Mutant: write-overtakes
export function validateWriteOrder(replica: Replica, identity: ExactlyOnceWriteId | null): Failure | null {
  if (identity?.after === undefined) return null
  const { log, store } = replica
  const { session } = identity
  return validateEarlierWritesExecuted(identity, (earlier) => {
    const dirtySeq = dirtySessionIndex(replica).seqOf(session, earlier)
    const result =
      dirtySeq === null ? store.results(session)?.result(earlier) : log.headerAt(dirtySeq)?.origin?.result
    return result ?? null
  })
}

/**
 * Refuses a write unless all writes that the client wants before it have been executed by this chain.
 *
 * An earlier write does not count as executed if its result is no longer stored. Nor does it count if its
 * result is `WRONG_CHAIN`, which a `settle` command records for a write that never arrived. In both cases the
 * client may have sent that write again under a new number, and it may still arrive.
 *
 * @param resultOf - returns the logged result of a request of the same session, or null if there is none.
 */
export function validateEarlierWritesExecuted(
  { session, requestNumber, after }: ExactlyOnceWriteId,
  resultOf: (earlier: SessionRequestNumber) => WriteResult | null,
): Failure | null {
  if (after === undefined) return null
  for (const earlier of after) {
    const result = resultOf(earlier)
    if (result !== null && !(result.type === 'refused' && result.code === 'WRONG_CHAIN')) continue
    const message = `request ${requestNumber} of session ${session} follows request ${earlier}, which is missing`
    return newFailure('OUT_OF_ORDER', message)
  }
  return null
}
