/** The rules of Raft that a step of a live run can name, each with its source. */
import { DEFAULT_RAFT_LIMITS } from '../../../../../coordinator/raft/limits.ts'

export interface RaftRule {
  readonly text: string
  /** The source of the rule, such as `Raft §5.2`. */
  readonly cites: string
}

const { electionTicksMin, heartbeatTicks } = DEFAULT_RAFT_LIMITS

export const RAFT_RULES = {
  timeout: {
    text: 'A server that hears from no leader until its timer runs out begins a new term, votes for itself, and sends RequestVote.',
    cites: 'Raft §5.2',
  },
  randomTimeout: {
    text: 'Each server draws its timeout at random, so that one is usually first.',
    cites: 'Raft §5.2',
  },
  firstCome: {
    text: 'A server gives its vote to the first candidate of a term whose log is good enough.',
    cites: 'Raft §5.2',
  },
  oneVote: { text: 'A server has one vote in each term.', cites: 'Raft §5.2' },
  oneLeader: { text: 'A term has at most one leader.', cites: 'Raft §5.2' },
  upToDate: {
    text: 'A candidate’s log must be at least as up to date as the voter’s: the last terms decide, and then the lengths.',
    cites: 'Raft §5.4.1',
  },
  majority: {
    text: 'A candidate needs a majority of all servers, including those that are down.',
    cites: 'Raft §5.2',
  },
  splitVote: {
    text: 'Timeouts are random, so one server will probably be alone in the next election.',
    cites: 'Raft §5.2',
  },
  higherTerm: {
    text: 'A server that sees a higher term takes it, and becomes a follower.',
    cites: 'Raft §5.1',
  },
  staleTerm: { text: 'A message from an earlier term is refused or ignored.', cites: 'Raft §5.1' },
  preVote: {
    text: 'A server begins a new term only if a majority says that it would vote for it.',
    cites: 'Raft thesis §9.6',
  },
  liveLeader: {
    text: `A leader helps no candidate, and neither does a server that has heard from one in the last ${electionTicksMin} ticks.`,
    cites: 'Raft thesis §4.2.3',
  },
  checkQuorum: { text: 'A leader that cannot reach a majority steps down.', cites: 'Raft thesis §6.2' },
  stalledLeader: {
    text: 'A follower leaves a leader that commits nothing, if enough others have lost that leader.',
    cites: 'our addition to Raft',
  },
  heartbeat: {
    text: `A leader sends AppendEntries as a heartbeat every ${heartbeatTicks} ticks.`,
    cites: 'Raft §5.2',
  },
  timerRestart: {
    text: 'While a follower hears from its leader, it starts no election.',
    cites: 'Raft §5.2',
  },
  leaderAppends: {
    text: 'Only a leader takes commands, and it adds them to the end of its log.',
    cites: 'Raft §5.3',
  },
  consistencyCheck: {
    text: 'A follower takes entries only if it has the leader’s entry before them: the consistency check.',
    cites: 'Raft §5.3',
  },
  leaderLogWins: { text: 'Where two logs conflict, the leader’s log wins.', cites: 'Raft §5.3' },
  backUp: { text: 'After a refusal, a leader goes back until the two logs agree.', cites: 'Raft §5.3' },
  matchIndex: {
    text: 'The replies tell a leader how much of its log each follower has.',
    cites: 'Raft §5.3',
  },
  commit: {
    text: 'An entry of the leader’s own term is committed once a majority has it, and so are all before it.',
    cites: 'Raft §5.3',
  },
  olderTerm: {
    text: 'A leader counts copies only for entries of its own term.',
    cites: 'Raft §5.4.2',
  },
  leaderCommit: { text: 'Every message of a leader carries its commit index.', cites: 'Raft §5.3' },
  lostMessage: {
    text: 'Any message may be lost. Timers and heartbeats make the servers try again.',
    cites: 'Raft §5.1',
  },
  silentFailure: {
    text: 'Nobody is told of a failure. The others only notice the silence.',
    cites: 'Raft §5.2',
  },
  persistence: { text: 'Only the term, the vote and the log survive a restart.', cites: 'Raft, Figure 2' },
  retry: { text: 'A leader keeps trying to reach every follower.', cites: 'Raft §5.5' },
} as const satisfies Readonly<Record<string, RaftRule>>

export type RaftRuleName = keyof typeof RAFT_RULES
