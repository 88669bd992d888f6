/** The rules of Raft, each with the ways to leave it out. */
import type { RaftMessage } from '../../coordinator/raft/messages.ts'
import type { Raft } from '../../coordinator/raft/state.ts'
import type { BrokenRule } from './rule.ts'

export const RAFT_RULES = {
  'votes-twice': {
    rule: 'a member votes for one candidate a term (Raft §5.2)',
    raft: { hears: forgettingItsVote },
    source: {
      file: 'coordinator/raft/election.ts',
      find: 'const free = raft.votedFor === null || raft.votedFor === from',
      replace: 'const free = raft.term > 0',
      noticed: { by: 2, within: 10 },
    },
  },
  'vote-forgotten': {
    rule: 'a member remembers its vote across a restart (Raft §5.1)',
    raft: { forgetsVote: true },
  },
  'longest-log': {
    rule: 'a vote goes to the higher last term, not to the longer log (Raft §5.4.1)',
    raft: { hears: comparingLengths },
    source: {
      file: 'coordinator/raft/election.ts',
      find: '  if (candidate.lastTerm !== log.lastTerm) return candidate.lastTerm > log.lastTerm\n',
      replace: '',
      noticed: { by: 4, within: 30 },
    },
  },
  'truncates-what-matches': {
    rule: 'an old message truncates nothing that it does not contradict (Raft §5.3)',
    source: {
      file: 'coordinator/raft/acceptance.ts',
      find: 'const fresh = entries.slice(countHeld(raft.log, entries))',
      replace: 'const fresh = entries.filter(({ index }) => index > raft.log.base.lastIndex)',
      noticed: { by: 7, within: 20 },
    },
  },
  'counts-too-much': {
    rule: 'a reply counts for the entries that it names, not for the whole log (Raft §5.3)',
    raft: { hears: countingTheWholeLog },
  },
  'acks-before-the-disk': {
    rule: 'a member promises only what is on its disk (Raft §5.1)',
    raft: { impatient: true },
    source: {
      file: 'coordinator/raft/acceptance.ts',
      find: "{ type: 'append-reply', term: raft.term, round: message.round, outcome },\n    afterAllWrites(raft),",
      replace:
        "{ type: 'append-reply', term: raft.term, round: message.round, outcome },\n    0 as ReturnType<typeof afterAllWrites>,",
      noticed: { by: 2, within: 10 },
    },
  },
  'disk-lies': {
    rule: 'a disk reports a write only once the write would survive a power cut (Raft §5.1)',
    raft: { diskLies: true },
  },
  'commits-older-terms': {
    rule: 'a leader counts replicas only for entries of its own term (Raft §5.4.2)',
    source: {
      file: 'coordinator/raft/replication.ts',
      find: 'if (reached <= raft.commit || raft.log.termAt(reached) !== raft.term) return',
      replace: 'if (reached <= raft.commit) return',
      noticed: { by: 8, within: 150 },
      faults: 'elections',
    },
  },
  'reads-without-a-round': {
    rule: 'a leader confirms that it still leads before it answers a sync (Raft §8)',
    source: {
      file: 'coordinator/raft/read-index.ts',
      find: '  if (confirmed < confirming.round) return\n',
      replace: '  if (confirmed < 0) return\n',
      noticed: { by: 19, within: 60 },
    },
  },
} as const satisfies Readonly<Record<string, BrokenRule>>

function forgettingItsVote(raft: Raft, message: RaftMessage): RaftMessage {
  if (message.type === 'vote-request' && message.term === raft.term) raft.votedFor = null
  return message
}

/** The voter is made to believe that the last terms are the same: then only the lengths count. */
function comparingLengths({ log }: Raft, message: RaftMessage): RaftMessage {
  if (message.type !== 'vote-request' && message.type !== 'pre-vote-request') return message
  return { ...message, lastTerm: log.lastTerm }
}

function countingTheWholeLog({ log }: Raft, message: RaftMessage): RaftMessage {
  if (message.type !== 'append-reply') return message
  return { ...message, outcome: { type: 'matched', index: log.last } }
}
