import { NON_USER_SESSION_OWNER } from '../../../protocol/access.ts'
import type { EarlyAnswer } from '../../../protocol/client-messages.ts'
import type { Entry } from '../../../protocol/entry.ts'
import type { ChainId, SessionId } from '../../../protocol/ids.ts'
import { assertInvariant } from './violation.ts'

/** An early answer, with the chain and the session that its client named when it began to listen. */
export interface SentEarlyAnswer {
  readonly chain: ChainId
  readonly session: SessionId
  /** The user who gets the answer, in the form of `sessionOwnerName`. */
  readonly user: string
  readonly answer: EarlyAnswer
}

/** The entries that any replica of a chain has ever committed. */
interface CommittedEntries {
  /** Whether a reset or a power cut has lost some of these entries. */
  readonly hasLosses: boolean
  entryThatOpened(session: number): Entry | null
  entryOfRequest(session: number, requestNumber: number): Entry | null
}

/**
 * Checks the invariant AnswerAfterCommit: the answered request has committed with the same type of result,
 * and the answer goes to the owner of the session. It checks nothing once committed entries were lost,
 * because a removed member may still answer from those entries.
 *
 * @param who - the server that has sent the answer.
 */
export function checkEarlyAnswer(committed: CommittedEntries, sent: SentEarlyAnswer, who: string): void {
  if (committed.hasLosses) return
  const { chain, session, user, answer } = sent
  const request = `request ${answer.requestNumber} of session ${session} in ${chain}`
  const result = committed.entryOfRequest(session, answer.requestNumber)?.origin?.result
  assertInvariant('AnswerAfterCommit', result?.type === answer.result.type, who, () => {
    const actual = result === undefined ? 'it has not committed' : `its committed result is ${result.type}`
    return `answers ${request} with ${answer.result.type}, but ${actual}`
  })
  const owner = committed.entryThatOpened(session)?.sessions?.owner ?? NON_USER_SESSION_OWNER
  assertInvariant(
    'AnswerAfterCommit',
    user === owner,
    who,
    () => `tells the user "${user}" the result of ${request}, which belongs to another user`,
  )
}
