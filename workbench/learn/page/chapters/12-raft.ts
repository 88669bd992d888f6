import { ruleTitle } from '../board/rules.ts'
import { simulateElectionPerCandidate } from '../raft-board/elections.ts'
import { LiveRaftCluster } from '../raft-board/live-raft-cluster.ts'
import {
  FREE_PLAY,
  FREE_PLAY_WITH_PRE_VOTES,
  type LiveRaftSetup,
  LOST_MAJORITY_ENTRY,
  TWO_LEADERS,
} from '../raft-board/live-setups.ts'
import {
  consistencyCheckSlideshow,
  fastLogBacktrackingSlideshow,
  firstElectionSlideshow,
  forgottenVoteSlideshow,
  lateSnapshotSlideshow,
  leaderCrashSlideshow,
  longestLogMustNotWinSlideshow,
  preVoteSlideshow,
  volatileStateSlideshow,
} from '../raft-board/slideshows.ts'
import type { Chapter } from './chapter.ts'
import { createSlideshowScenario } from './create-scenario.ts'

/** The terms of the entries in each log, as in the quiz question. */
const INITIAL_LOGS = { S1: '5 6 7', S2: '5 8', S3: '5 8' }

/**
 * The hints of the three scenarios on "fast backup", in which a leader skips back over many entries after one
 * refusal. That name, XTerm, XIndex and XLen come from MIT 6.824, and the chapter's text explains them.
 */
const WATCH_THE_REFUSAL = [
  'What does the follower send when it refuses?',
  'From which entry does the leader continue?',
]

/** Creates a scenario in which the reader controls the Raft servers. Its only frame shows their start. */
const liveScenario = (id: string, title: string, live: LiveRaftSetup) => ({
  ...createSlideshowScenario({
    id,
    title,
    outcome: live.challenge?.lesson ?? 'Commands are committed whenever a majority can reach each other.',
    frames: () => {
      const { frame } = new LiveRaftCluster(live).firstStep
      return [{ ...frame, caption: `${frame.caption} ${live.challenge?.task ?? ''}`.trim() }]
    },
    watch: ['Each message carries one entry. Time stands still while a menu is open.'],
  }),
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
    createSlideshowScenario({
      id: 'first-election',
      title: 'Timers, heartbeats and a first election',
      outcome:
        'S2 times out first, and leads term 1. Its heartbeats keep the others from starting an election.',
      frames: firstElectionSlideshow,
      watch: ['Whose timer runs out first?', 'What sets a timer back?'],
    }),
    createSlideshowScenario({
      id: 'leader-crash',
      title: 'A command, and a crash',
      outcome:
        'S2 commits a command. When its heartbeats stop, S1 is elected in term 2, and has that command.',
      frames: leaderCrashSlideshow,
      watch: ['When is the command committed, and who knows it?'],
    }),
    createSlideshowScenario({
      id: 'longest',
      title: ruleTitle('longest-log'),
      outcome:
        'S1 is elected without the committed entry. S3 stops instead of deleting it (LeaderCompleteness).',
      frames: () => longestLogMustNotWinSlideshow({ longestLogWins: true }),
      watch: ['S3 votes for S1.', 'Which entry would S3 have to delete?'],
    }),
    createSlideshowScenario({
      id: 'last-term',
      title: 'The higher last term wins',
      outcome: 'S1 gets no vote. S3 is elected, and S1 deletes entries 6 and 7.',
      frames: () => longestLogMustNotWinSlideshow({ longestLogWins: false }),
      watch: ['What does S3 answer to S1?', 'The log of S1 at the end.'],
    }),
    {
      ...createSlideshowScenario({
        id: 'your-logs',
        title: 'Your own logs: who can win?',
        outcome: 'With the logs 5 6 7, 5 8 and 5 8, only S2 and S3 can be elected.',
        frames: () => simulateElectionPerCandidate(INITIAL_LOGS),
        watch: ['Write other terms, and predict the result before you look.'],
      }),
      logs: { initial: INITIAL_LOGS, frames: simulateElectionPerCandidate },
    },
    createSlideshowScenario({
      id: 'consistency-check',
      title: 'The consistency check',
      outcome: 'The leader goes back by one entry after each refusal: once for S2, and twice for S1.',
      frames: consistencyCheckSlideshow,
      watch: ['The nextIndex of each follower.', 'Which entry does each message name before its own?'],
    }),
    createSlideshowScenario({
      id: 'backup-lacks',
      title: 'Fast backup: the leader lacks XTerm',
      outcome: 'After one refusal, the leader continues from XIndex, which is 2.',
      frames: () => fastLogBacktrackingSlideshow('leader-lacks-term'),
      watch: WATCH_THE_REFUSAL,
    }),
    createSlideshowScenario({
      id: 'backup-has',
      title: 'Fast backup: the leader has XTerm',
      outcome: 'After one refusal, the leader continues after its last entry of term 4, from index 2.',
      frames: () => fastLogBacktrackingSlideshow('leader-has-term'),
      watch: WATCH_THE_REFUSAL,
    }),
    createSlideshowScenario({
      id: 'backup-short',
      title: 'Fast backup: the log is too short',
      outcome: 'After one refusal, the leader continues after XLen, from index 2.',
      frames: () => fastLogBacktrackingSlideshow('log-too-short'),
      watch: WATCH_THE_REFUSAL,
    }),
    createSlideshowScenario({
      id: 'forgotten',
      title: 'A forgotten vote',
      outcome: 'Term 1 has two leaders. One of them stops when they meet (ElectionSafety).',
      frames: () => forgottenVoteSlideshow({ forgetful: true }),
      watch: ['For which candidates does S2 vote in term 1, before and after its restart?'],
    }),
    createSlideshowScenario({
      id: 'kept',
      title: 'A vote on the disk',
      outcome: 'Term 1 has one leader. S3 is elected in term 2.',
      frames: () => forgottenVoteSlideshow({ forgetful: false }),
      watch: ['What does S2 know after its restart?'],
    }),
    createSlideshowScenario({
      id: 'no-disk',
      title: 'What needs no disk',
      outcome: 'All servers forget commitIndex, lastApplied and x. The next leader brings all three back.',
      frames: volatileStateSlideshow,
      watch: ['Which numbers become 0, and where do they come from afterwards?'],
    }),
    createSlideshowScenario({
      id: 'snapshot',
      title: 'A late snapshot',
      outcome: 'S3 takes the snapshot. A copy of it that arrives later changes nothing.',
      frames: lateSnapshotSlideshow,
      watch: ['The entries that the snapshot replaces.'],
    }),
    createSlideshowScenario({
      id: 'pre-vote',
      title: 'A trial round: the pre-vote',
      outcome: 'In the paper, a server that returns deposes a healthy leader. With pre-votes, it does not.',
      frames: preVoteSlideshow,
      watch: ['The term of S3 while it is cut off.'],
    }),
    liveScenario('live', 'Your own ensemble', FREE_PLAY),
    liveScenario('live-pre-vote', 'Your own ensemble, with pre-votes', FREE_PLAY_WITH_PRE_VOTES),
    liveScenario('two-leaders', 'Challenge: two leaders', TWO_LEADERS),
    liveScenario('figure-8', 'Challenge: lose an entry that a majority has', LOST_MAJORITY_ENTRY),
  ],
}
