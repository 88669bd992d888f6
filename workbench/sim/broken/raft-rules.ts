/**
 * The rules of Raft, and how to disable each. A log *admits* a coordinator's data *directory* if it records
 * the id of that directory. So a coordinator that has lost its disk is noticed. A follower that grants
 * its leader a lease makes a *promise not to vote* for another member until that lease has ended.
 */
import type { LogEntry } from '../../../coordinator/raft/entry.ts'
import { NO_DISK_WRITE } from '../../../coordinator/raft/ids.ts'
import type { RaftLog } from '../../../coordinator/raft/log.ts'
import type { RaftMessage } from '../../../coordinator/raft/messages.ts'
import type { RaftNodeState } from '../../../coordinator/raft/state.ts'
import type { BreakableRule } from './rule.ts'

export const BREAKABLE_RAFT_RULES = {
  'votes-twice': {
    rule: 'a member votes for one candidate per term (Raft §5.2)',
    raft: { hears: forgettingItsVote },
    mutant: { change: () => true, noticed: { profile: 'elections' } },
  },
  'vote-forgotten': {
    rule: 'a member remembers its vote across a restart (Raft §5.1)',
    raft: { forgetsVote: true },
  },
  'longest-log': {
    rule: 'a vote goes to the higher last term, not to the longer log (Raft §5.4.1)',
    raft: { hears: comparingLengths },
    mutant: { change: 'remove', noticed: { profile: 'elections' } },
  },
  'counts-too-much': {
    rule: 'a reply counts for the entries that it names, not for the whole log (Raft §5.3)',
    raft: { hears: countingTheWholeLog },
  },
  'acks-before-the-disk': {
    rule: 'a member acknowledges only what is on its disk (Raft §5.1)',
    raft: { impatient: true },
    mutant: { change: () => NO_DISK_WRITE, noticed: { profile: 'elections' } },
  },
  'disk-lies': {
    rule: 'a disk reports a write only once the write would survive a power cut (Raft §5.1)',
    raft: { diskLies: true },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>

/** Only a mutant can disable these rules. They are in a separate table, which the teaching page omits. */
export const RAFT_RULES_FOR_MUTANTS = {
  'truncates-what-matches': {
    rule: 'an old message truncates nothing that it does not contradict (Raft §5.3)',
    mutant: { change: countingOnlyTheSnapshot, noticed: { profile: 'elections' } },
  },
  'commits-older-terms': {
    rule: 'a leader counts replicas only for entries of its own term (Raft §5.4.2)',
    mutant: { change: 'remove', noticed: { profile: 'elections' } },
  },
  'reads-without-a-round': {
    rule: 'a leader confirms that it still leads before it answers a sync (Raft §8)',
    mutant: { change: 'remove', noticed: { story: 'a leader that is cut off from the others' } },
  },
  'index-answers-later-batches': {
    rule: 'a follower does not use a read index for batches of reads that it sent after the answered one',
    mutant: {
      change: (_real: unknown, { reads }: RaftNodeState) => reads.asked.length,
      noticed: { story: 'a read index answers its batch' },
    },
  },
  'emptied-member-answers': {
    rule: 'a coordinator ignores a request if the sender’s log has not admitted this coordinator’s directory',
    mutant: { change: () => false, noticed: { story: 'an emptied coordinator elects nobody' } },
  },
  'emptied-member-counts': {
    rule: 'a coordinator counts no vote and no acknowledgement from a directory that is not admitted',
    mutant: { change: () => true, noticed: { story: 'the peers refuse an emptied coordinator' } },
  },
  'empty-log-votes': {
    rule: 'a coordinator without a log does not found a new ensemble after it has met an existing one',
    mutant: { change: () => false, noticed: { story: 'two emptied coordinators' } },
  },
  'stands-for-lost-directory': {
    rule: 'a coordinator stands for election only if its own log admits its directory',
    mutant: { change: () => true, noticed: { story: 'a coordinator that was added again' } },
  },
  'votes-under-promise': {
    rule: 'a follower keeps its promise not to vote, even if the leader seems dead (Raft thesis §6.4.1)',
    mutant: { change: () => false, noticed: { story: 'wrong evidence of the leader’s death' } },
  },
  'takes-over-under-promise': {
    rule: 'a follower keeps its promise not to vote, even if its leader asks it to take over',
    mutant: { change: 'remove', noticed: { story: 'a member that is asked to take over' } },
  },
  'restart-ends-promise': {
    rule: 'after a restart, a member does not vote for as long as a lease can last, because it may have granted one',
    mutant: { change: 'remove', noticed: { story: 'a voter that restarts' } },
  },
  'leads-after-lease': {
    rule: 'a leader answers a read-index request without confirming its leadership only while its lease is valid (Raft thesis §6.4.1)',
    mutant: { change: () => true, noticed: { story: 'a follower reads' } },
  },
  'read-waits-for-heartbeat': {
    rule: 'a follower that reads is sent the commit index at once',
    mutant: { change: 'remove', noticed: { story: 'a follower reads' } },
  },
  'stalled-follower-is-silent': {
    rule: 'a follower whose disk stalls shows the leader that it is alive',
    mutant: { change: 'remove', noticed: { story: 'a leader stays while the disk of its only follower' } },
  },
  'hung-follower-answers': {
    rule: 'a follower whose disk hangs falls silent',
    mutant: { change: () => true, noticed: { story: 'a leader steps down once the disk' } },
  },
  'overloaded-leader-stays': {
    rule: 'a leader that gets too little CPU time hands the leadership over',
    mutant: { change: 'remove', noticed: { story: 'a leader with too little CPU time' } },
  },
  'hung-leader-stays': {
    rule: 'a leader whose disk hangs steps down if the others can go on',
    mutant: { change: 'remove', noticed: { story: 'a hung leader makes way' } },
  },
  'follows-stalled-leader': {
    rule: 'a follower ignores a leader that commits nothing, if it forms a majority with leaderless members',
    mutant: { change: 'remove', noticed: { story: 'a follower leaves a stalled leader' } },
  },
} as const satisfies Readonly<Record<string, BreakableRule>>

function forgettingItsVote(raft: RaftNodeState, message: RaftMessage): RaftMessage {
  if (message.type === 'vote-request' && message.term === raft.term) raft.votedFor = null
  return message
}

/**
 * Rewrites a vote request so that the candidate's last log term seems equal to the voter's. The voter then
 * compares only the lengths of the two logs.
 */
function comparingLengths({ log }: RaftNodeState, message: RaftMessage): RaftMessage {
  if (message.type !== 'vote-request' && message.type !== 'pre-vote-request') return message
  return { ...message, lastTerm: log.lastTerm }
}

/** Rewrites every reply to an append, so that it seems to confirm the leader's whole log. */
function countingTheWholeLog({ log }: RaftNodeState, message: RaftMessage): RaftMessage {
  if (message.type !== 'append-reply') return message
  return { ...message, outcome: { type: 'matched', index: log.last } }
}

/**
 * Counts how many entries of a leader's message the follower already has, but wrongly counts only those in
 * its snapshot. The other entries look new, so the follower drops its log after the message's last entry.
 */
function countingOnlyTheSnapshot(_real: unknown, log: RaftLog, entries: readonly LogEntry[]): number {
  return entries.filter(({ index }) => index <= log.base.lastIndex).length
}
