import { simulateElectionPerCandidate } from '../raft-board/elections.ts'
import {
  FREE_ENSEMBLE,
  LiveRaftEnsemble,
  type LiveRaftSetup,
  LOST_MAJORITY_ENTRY,
  TWO_LEADERS,
} from '../raft-board/live-ensemble.ts'
import {
  fastLogBacktrackingScene,
  firstElectionScene,
  forgottenVoteScene,
  lateSnapshotScene,
  leaderCrashScene,
  longestLogMustNotWinScene,
  preVoteScene,
} from '../raft-board/scenes.ts'
import type { Chapter } from './chapter.ts'
import { createSlideshowScenario } from './create-scenario.ts'

const LOGS = { S1: '5 6 7', S2: '5 8', S3: '5 8' }

const REFUSAL = ['What does the follower send when it refuses?', 'From which entry does the leader continue?']

const liveScenario = (id: string, title: string, live: LiveRaftSetup) => ({
  ...createSlideshowScenario(
    id,
    title,
    live.challenge?.lesson ?? 'Commands are committed whenever a majority can reach each other.',
    () => [new LiveRaftEnsemble(live).frame],
    ['Each message carries one entry. Time stands still while a menu is open.'],
  ),
  live,
})

export const RAFT_CHAPTER: Chapter = {
  id: '12-raft',
  number: 12,
  title: 'Raft: how the coordinators agree',
  summary: 'Raft makes several machines work like one that does not fail.',
  question: {
    text: 'The terms in the log of S1 are 5 6 7. S2 and S3 have 5 8, and S2 has just crashed. May S1 be elected?',
    choices: [
      'yes, because it has the longest log',
      'yes, if S3 is asked first',
      'no, because its last term is lower than that of S3',
    ],
    answer: 2,
    picturedAt: 2,
    shownBy: 'last-term',
    because:
      'The leader of term 8 stored its own entry on two of three disks, so that entry is committed. A new leader must have it. Members make sure of this by comparing last terms before they vote (Raft §5.4.1).',
  },
  scenarios: [
    createSlideshowScenario(
      'first-election',
      'Timers, heartbeats and a first election',
      'S2 times out first, and leads term 1. Its heartbeats keep the others from starting an election.',
      firstElectionScene,
      ['Whose timer runs out first?', 'What sets a timer back?'],
    ),
    createSlideshowScenario(
      'leader-crash',
      'A command, and a crash',
      'S2 commits a command. When its heartbeats stop, S1 is elected in term 2, and has that command.',
      leaderCrashScene,
      ['When is the command committed, and who knows it?'],
    ),
    createSlideshowScenario(
      'longest',
      'The longest log wins',
      'S1 is elected without the committed entry. S3 stops instead of deleting it (LeaderCompleteness).',
      () => longestLogMustNotWinScene({ longestLogWins: true }),
      ['S3 votes for S1.', 'Which entry would S3 have to delete?'],
    ),
    createSlideshowScenario(
      'last-term',
      'The higher last term wins',
      'S1 gets no vote. S3 is elected, and S1 deletes entries 6 and 7.',
      () => longestLogMustNotWinScene({ longestLogWins: false }),
      ['What does S3 answer to S1?', 'The log of S1 at the end.'],
    ),
    {
      ...createSlideshowScenario(
        'your-logs',
        'Your own logs: who can win?',
        'With the logs 5 6 7, 5 8 and 5 8, only S2 and S3 can be elected.',
        () => simulateElectionPerCandidate(LOGS),
        ['Write other terms, and predict the result before you look.'],
      ),
      logs: { initial: LOGS, frames: simulateElectionPerCandidate },
    },
    createSlideshowScenario(
      'backup-lacks',
      'Fast backup: the leader lacks XTerm',
      'After one refusal, the leader continues from XIndex, which is 2.',
      () => fastLogBacktrackingScene('leader-lacks-term'),
      REFUSAL,
    ),
    createSlideshowScenario(
      'backup-has',
      'Fast backup: the leader has XTerm',
      'After one refusal, the leader continues after its last entry of term 4, from index 2.',
      () => fastLogBacktrackingScene('leader-has-term'),
      REFUSAL,
    ),
    createSlideshowScenario(
      'backup-short',
      'Fast backup: the log is too short',
      'After one refusal, the leader continues after XLen, from index 2.',
      () => fastLogBacktrackingScene('log-too-short'),
      REFUSAL,
    ),
    createSlideshowScenario(
      'forgotten',
      'A forgotten vote',
      'Term 1 has two leaders. One of them stops when they meet (ElectionSafety).',
      () => forgottenVoteScene({ forgetful: true }),
      ['For which candidates does S2 vote in term 1, before and after its restart?'],
    ),
    createSlideshowScenario(
      'kept',
      'A vote on the disk',
      'Term 1 has one leader. S3 is elected in term 2.',
      () => forgottenVoteScene({ forgetful: false }),
      ['What does S2 know after its restart?'],
    ),
    createSlideshowScenario(
      'snapshot',
      'A late snapshot',
      'S3 takes the snapshot. A copy of it that arrives later changes nothing.',
      lateSnapshotScene,
      ['The slots that the snapshot replaces.'],
    ),
    createSlideshowScenario(
      'pre-vote',
      'A trial round: the pre-vote',
      'In the paper, a server that returns deposes a healthy leader. With pre-votes, it does not.',
      preVoteScene,
      ['The term of S3 while it is cut off.'],
    ),
    liveScenario('live', 'Your own ensemble', FREE_ENSEMBLE),
    liveScenario('two-leaders', 'Challenge: two leaders', TWO_LEADERS),
    liveScenario('figure-8', 'Challenge: lose an entry that a majority has', LOST_MAJORITY_ENTRY),
  ],
}
