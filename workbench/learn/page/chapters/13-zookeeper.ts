import { masterAndWorkersSlideshow, testAndSetSlideshow } from '../znode-slideshow/applications.ts'
import { znodeCounterSlideshow } from '../znode-slideshow/counter.ts'
import {
  crashedLockHolderSlideshow,
  lockWithHerdEffectSlideshow,
  lockWithoutHerdEffectSlideshow,
} from '../znode-slideshow/locks.ts'
import {
  readyZnodeRecreatedSlideshow,
  readyZnodeUnwatchedSlideshow,
  readyZnodeWatchedSlideshow,
} from '../znode-slideshow/ready-znode.ts'
import { staleReadsSlideshow } from '../znode-slideshow/stale-reads.ts'
import { watchAfterReconnectSlideshow } from '../znode-slideshow/watch-after-reconnect.ts'
import type { Chapter } from './chapter.ts'
import { createSlideshowScenario } from './create-scenario.ts'

export const ZOOKEEPER_CHAPTER: Chapter = {
  id: '13-zookeeper',
  number: 13,
  title: 'ZooKeeper: a service for coordination',
  summary:
    'ZooKeeper keeps a small tree of values. Its reads may be old, and a few guarantees make them useful.',
  question: {
    text: 'Ann sets /x to B, and the answer is ok. Bob is connected to another member, and then reads /x. Must he get B?',
    choices: [
      'yes, because the change is committed',
      'no, because his member may not have applied it yet',
      'yes, if Ann waited for the answer',
    ],
    answer: 1,
    because:
      'The member to which a client is connected answers its reads, from the changes that it has applied. A sync before the read brings the member up to date.',
  },
  scenarios: [
    createSlideshowScenario({
      id: 'stale',
      title: 'A stale read, and sync',
      outcome:
        'Bob reads A. Ann moves to his member, and has to wait until it has her changes. After a sync, Bob reads B.',
      frames: staleReadsSlideshow,
      watch: ['The zxid of each member.'],
    }),
    createSlideshowScenario({
      id: 'counter',
      title: 'Two clients add 1',
      outcome: 'One write is refused and repeated, and both additions count.',
      frames: znodeCounterSlideshow,
      watch: ['The version of /n, and the version in each write.'],
    }),
    createSlideshowScenario({
      id: 'no-watch',
      title: 'Without a watch',
      outcome: 'The reader gets the old /a and the new /b.',
      frames: readyZnodeUnwatchedSlideshow,
      watch: ['When does the reader check /ready?'],
    }),
    createSlideshowScenario({
      id: 'ready-deleted',
      title: '/ready is deleted while the reader reads',
      outcome: 'The event arrives before any new value. The reader starts again, and gets both new values.',
      frames: readyZnodeWatchedSlideshow,
      watch: ['When does the event arrive, and what has the reader seen before it?'],
    }),
    createSlideshowScenario({
      id: 'ready-back',
      title: '/ready comes back',
      outcome: 'The reader waits for the new /ready, and then gets both new values.',
      frames: readyZnodeRecreatedSlideshow,
      watch: ['What has Z2 applied when the reader gets the event?'],
    }),
    createSlideshowScenario({
      id: 'moved-watch',
      title: 'A watch changes servers',
      outcome:
        'The watch is lost with the connection. The client sets it again, and gets the event that it has missed.',
      frames: watchAfterReconnectSlideshow,
      watch: ['Which member knows the watch?'],
    }),
    createSlideshowScenario({
      id: 'herd',
      title: 'A lock with a herd',
      outcome: 'There are six wake-ups, and only three of them lead to the lock.',
      frames: () => lockWithHerdEffectSlideshow().frames,
      watch: ['How many clients wake up each time the lock is released?'],
    }),
    createSlideshowScenario({
      id: 'no-herd',
      title: 'A lock without the herd',
      outcome: 'There are three wake-ups, and the clients get the lock in order.',
      frames: () => lockWithoutHerdEffectSlideshow().frames,
      watch: ['Which znode does each client watch?'],
    }),
    createSlideshowScenario({
      id: 'dead-holder',
      title: 'The holder of a lock dies',
      outcome: 'Bob gets the lock, and finds the new /a beside the old /b.',
      frames: crashedLockHolderSlideshow,
      watch: ['What is deleted with Ann’s session, and what stays?'],
    }),
    createSlideshowScenario({
      id: 'test-and-set',
      title: 'Test-and-set: who takes over?',
      outcome: 'Both read that /active is absent, but only the primary can create it. The backup stops.',
      frames: testAndSetSlideshow,
      watch: ['What does the backup’s read say, and what does its write say?'],
    }),
    createSlideshowScenario({
      id: 'master',
      title: 'A master and its workers',
      outcome:
        'The task moves from the dead worker to Dan. Bob replaces the dead master, and reads who has the task.',
      frames: masterAndWorkersSlideshow,
      watch: ['Which znodes end with a session, and which stay?'],
    }),
  ],
}
