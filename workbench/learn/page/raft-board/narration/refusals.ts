/** Finds out why a server has not given its vote or its pre-vote. */
import { hasLiveLeader, isCandidateLogUpToDate } from '../../../../../coordinator/raft/election.ts'
import type { PreVoteRequest, VoteRequest } from '../../../../../coordinator/raft/messages.ts'
import type { RaftNodeState } from '../../../../../coordinator/raft/state.ts'
import { entryCountText } from './facts.ts'
import type { RaftRuleName } from './rules.ts'

/** The reason for a missing vote. Both texts are templates about the voter, as facts.ts explains. */
export interface Refusal {
  /** The reason, for the step in which the voter refuses. */
  readonly reason: string
  /** The reason in a few words, for the step in which the candidate has lost. */
  readonly summary: string
  readonly rule: RaftRuleName
  /** The other candidate that has the voter's vote, if that is the reason. */
  readonly rival?: string
}

/**
 * Returns the first rule that forbids the vote, in the order in which the core checks them
 * (coordinator/raft/election.ts).
 *
 * @param voter - the state after the request. A refusal changes it only by adopting a higher term.
 * @throws {Error} no rule forbids the vote, so the core has a rule that this function lacks.
 */
export function explainRefusal(voter: RaftNodeState, request: VoteRequest | PreVoteRequest): Refusal {
  const { term, votedFor, leader, self } = voter
  if (request.term < term)
    return {
      reason: `{it is|they are} in term ${term} already, and the candidate is only in term ${request.term}`,
      summary: `{who} {is|are} in the higher term ${term}`,
      rule: 'staleTerm',
    }
  // The core checks for a live leader in a pre-vote, and before it adopts the term of a real election. If the
  // request's term is still higher than the voter's, then that check has prevented the adoption.
  const checksForLeader = request.type === 'pre-vote-request' || request.term > term
  if (checksForLeader && hasLiveLeader(voter)) {
    const rule = 'liveLeader'
    if (leader === self) return { reason: `it still leads term ${term}`, summary: '{who} still leads', rule }
    return {
      reason: `{it has|they have} recently heard from the leader ${leader}`,
      summary: `{who} {has|have} recently heard from the leader ${leader}`,
      rule,
    }
  }
  if (request.type === 'vote-request' && votedFor !== null) {
    const chosen = votedFor === self ? '{itself|themselves}' : votedFor
    return {
      reason: `{it has|they have} already voted for ${chosen} in term ${term}`,
      summary: `{who} voted for ${chosen}`,
      rule: 'oneVote',
      rival: votedFor,
    }
  }
  if (request.type === 'vote-request' && leader !== null)
    return {
      reason: `{it knows|they know} that ${leader} has won term ${term}`,
      summary: `{who} {follows|follow} ${leader}`,
      rule: 'oneLeader',
    }
  if (isCandidateLogUpToDate(request, voter.log)) throw new Error(`${self} has refused for an unknown reason`)
  return explainStaleLog(voter, request)
}

function explainStaleLog(
  { log }: RaftNodeState,
  { lastTerm, lastIndex }: VoteRequest | PreVoteRequest,
): Refusal {
  const rule = 'upToDate'
  if (lastTerm === log.lastTerm)
    return {
      reason: `the last terms are equal, but {it has|they have} ${entryCountText(log.last)}, and the candidate has only ${lastIndex}`,
      summary: '{who} {has a longer log|have longer logs}',
      rule,
    }
  const candidateEnding = lastIndex === 0 ? 'log is empty' : `has term ${lastTerm}`
  return {
    reason: `{its|their} last entry has term ${log.lastTerm}, and the candidate’s ${candidateEnding}`,
    summary: '{who} {has a log that ends|have logs that end} in a higher term',
    rule,
  }
}
