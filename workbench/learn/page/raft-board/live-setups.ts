/**
 * The initial states of the live runs of chapter 12. Two of them have a challenge.
 * test/workbench/learn/page/raft.full.test.ts solves each challenge as its hint says.
 */
import type { ScriptedRaftCluster } from './scripted-raft-cluster.ts'

export interface LiveRaftSetup {
  /** The terms of each log's entries at the start. */
  readonly logs: Readonly<Record<string, readonly number[]>>
  /** Whether the servers hold pre-votes, as our coordinators do. Default: the elections of the paper. */
  readonly preVotes?: boolean
  /** The sentence of the first step. */
  readonly opening: string
  /** Brings the cluster into the state of the first step, for example by electing a leader. */
  readonly prepare?: (cluster: ScriptedRaftCluster) => void
  readonly challenge?: RaftChallenge
}

interface RaftChallenge {
  readonly task: string
  readonly hint: string
  /** The sentence that appears when the challenge is solved. */
  readonly lesson: string
  /** The challenge is solved once each of these conditions has held, in this order. */
  readonly goals: readonly ((cluster: ScriptedRaftCluster) => boolean)[]
  /** Says why the reader's actions have not solved it yet. */
  readonly whyUnsolved: (cluster: ScriptedRaftCluster, progress: ChallengeProgress) => string
  /** Returns why the challenge can no longer be solved, or null. */
  readonly whyFailed?: (cluster: ScriptedRaftCluster) => string | null
}

export interface ChallengeProgress {
  readonly reachedGoalCount: number
  /** The last server that has stopped leading, and the cause. */
  readonly deposed: { readonly server: string; readonly cause: DepositionCause } | null
}

export type DepositionCause = 'stopped' | 'higher-term' | 'no-majority'

const DEPOSITIONS: Readonly<Record<DepositionCause, string>> = {
  stopped: 'was stopped, and a server that restarts is a follower',
  'higher-term': 'heard of a higher term, and stepped down',
  'no-majority': 'stepped down, because it heard from no majority for too long',
}

function electS1(cluster: ScriptedRaftCluster): void {
  cluster.timeOut('S1')
  cluster.deliverUndrawn()
}

export const FREE_PLAY: LiveRaftSetup = {
  logs: { S1: [], S2: [], S3: [], S4: [], S5: [] },
  opening: 'S1 leads term 1, and all five servers have its first entry.',
  prepare: electS1,
}

export const FREE_PLAY_WITH_PRE_VOTES: LiveRaftSetup = {
  ...FREE_PLAY,
  preVotes: true,
  opening:
    'S1 leads term 1. Like our coordinators, these servers ask for pre-votes before they begin a new term.',
}

export const TWO_LEADERS: LiveRaftSetup = {
  logs: { S1: [], S2: [], S3: [] },
  opening: 'S1 leads term 1, and S2 and S3 follow it.',
  prepare: electS1,
  challenge: {
    task: 'Make two servers believe that they lead, at the same moment. Press a server to see what you can do.',
    hint: 'Cut both links of S1. Let the timer of S2 run out, and step until it is elected.',
    lesson: 'Their terms differ, and the old leader has no majority, so it can commit nothing.',
    goals: [({ leaders }) => leaders.length > 1],
    whyUnsolved: ({ leaders: [leader] }, { deposed }) => {
      const past = deposed === null ? '' : `${deposed.server} ${DEPOSITIONS[deposed.cause]}. `
      return leader === undefined
        ? `${past}Nobody leads now.`
        : `${past}Only ${leader} leads. Another server must win a term of which ${leader} hears nothing.`
    },
  },
}

const FIGURE_8_SERVERS = ['S1', 'S2', 'S3', 'S4', 'S5']
/** Returns the servers whose entry at log index 2 is from term 2. */
const serversWithTerm2Entry = (cluster: ScriptedRaftCluster) =>
  FIGURE_8_SERVERS.filter((id) => cluster.termsOf(id)[1] === 2)
const hasCommittedIndex2 = (cluster: ScriptedRaftCluster, id: string) => cluster.raft(id).commit >= 2

/** The state after step (b) of the Raft paper's figure 8. */
export const LOST_MAJORITY_ENTRY: LiveRaftSetup = {
  logs: { S1: [1, 2], S2: [1, 2], S3: [1], S4: [1], S5: [1, 3] },
  opening:
    'Nobody leads. S1 and S2 have an entry of term 2. S5 has one of term 3 at the same index, and is down.',
  prepare: (cluster) => cluster.crash('S5'),
  challenge: {
    task: 'Get the entry of term 2 onto a majority of the disks, and then make Raft replace it all the same.',
    hint: 'Let S1 time out, and step until S3 has the 2, but no 4. Stop S1, and start S5. Let S5 time out, again if it loses, and go on.',
    lesson: 'That is why a leader counts copies only for entries of its own term (Raft §5.4.2, Figure 8).',
    goals: [
      (cluster) => serversWithTerm2Entry(cluster).length > FIGURE_8_SERVERS.length / 2,
      // Some server has committed another entry at index 2.
      (cluster) =>
        FIGURE_8_SERVERS.some(
          (id) => hasCommittedIndex2(cluster, id) && !serversWithTerm2Entry(cluster).includes(id),
        ),
    ],
    whyUnsolved: (cluster, { reachedGoalCount }) =>
      reachedGoalCount === 0
        ? `The entry of term 2 is on ${serversWithTerm2Entry(cluster).length} of the 5 disks, and a majority is 3.`
        : 'A majority has had the entry of term 2, but no leader has committed another one in its place.',
    whyFailed: (cluster) => {
      const committer = FIGURE_8_SERVERS.find((id) => hasCommittedIndex2(cluster, id))
      if (committer === undefined) return null
      return serversWithTerm2Entry(cluster).includes(committer)
        ? 'A later entry has committed the entry of term 2, so it is safe for ever. Go back, or start again.'
        : 'The entry of term 2 was replaced before a majority had it. Go back, or start again.'
    },
  },
}
