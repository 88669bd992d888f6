import { NON_USER_SESSION_OWNER } from '../../../protocol/access.ts'
import type { EarlyAnswer } from '../../../protocol/client-messages.ts'
import type { Entry } from '../../../protocol/entry.ts'
import type { ChainId, SessionId } from '../../../protocol/ids.ts'
import { assertInvariant } from './violation.ts'

/** An early answer, with the chain and the session that its client has named. */
export interface SentEarlyAnswer {
  readonly chain: ChainId
  readonly session: SessionId
  /** The receiver's user, as `sessionOwnerName` returns it. */
  readonly owner: string
  readonly answer: EarlyAnswer
}

/** The entries that any replica of a chain has ever committed. */
interface CommittedEntries {
  /** Whether a reset or a power cut has lost some of these entries. */
  readonly hasLosses: boolean
  at(seq: number): Entry | null
  entryOfRequest(session: number, requestNumber: number): Entry | null
}

/**
 * Checks the invariant AnswerAfterCommit. It checks nothing once committed entries were lost, because a
 * removed member may still answer from those entries.
 */
export function checkEarlyAnswer(committed: CommittedEntries, sent: SentEarlyAnswer, who: string): void {
  if (committed.hasLosses) return
  const { chain, session, owner, answer } = sent
  const request = `request ${answer.requestNumber} of session ${session} in ${chain}`
  const result = committed.entryOfRequest(session, answer.requestNumber)?.origin?.result
  assertInvariant(
    'AnswerAfterCommit',
    result?.type === answer.result.type,
    who,
    () => `answers ${request} with ${answer.result.type}; committed is ${result?.type ?? 'no entry of it'}`,
  )
  assertInvariant(
    'AnswerAfterCommit',
    (committed.at(session)?.sessions?.owner ?? NON_USER_SESSION_OWNER) === owner,
    who,
    () => `tells the user "${owner}" the result of ${request}, which belongs to another user`,
  )
}
