import { znodeCounterScene } from '../znode-slideshow/counter.ts'
import {
  crashedLockHolderScene,
  lockWithHerdEffectScene,
  lockWithoutHerdEffectScene,
} from '../znode-slideshow/locks.ts'
import {
  readyZnodeRecreatedScene,
  readyZnodeUnwatchedScene,
  readyZnodeWatchedScene,
} from '../znode-slideshow/ready-znode.ts'
import { staleReadsScene } from '../znode-slideshow/stale-reads.ts'
import { watchAfterReconnectScene } from '../znode-slideshow/watch-after-reconnect.ts'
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
    createSlideshowScenario(
      'stale',
      'A stale read, and sync',
      'Bob reads A. Ann moves to his member, and has to wait until it has her changes. After a sync, Bob reads B.',
      staleReadsScene,
      ['The zxid of each member.'],
    ),
    createSlideshowScenario(
      'counter',
      'Two clients add 1',
      'One write is refused and repeated, and both additions count.',
      znodeCounterScene,
      ['The version of /n, and the version in each write.'],
    ),
    createSlideshowScenario(
      'no-watch',
      'Without a watch',
      'The reader gets the old /a and the new /b.',
      readyZnodeUnwatchedScene,
      ['When does the reader check /ready?'],
    ),
    createSlideshowScenario(
      'ready-deleted',
      '/ready is deleted while the reader reads',
      'The event arrives before any new value. The reader starts again, and gets both new values.',
      readyZnodeWatchedScene,
      ['When does the event arrive, and what has the reader seen before it?'],
    ),
    createSlideshowScenario(
      'ready-back',
      '/ready comes back',
      'The reader waits for the new /ready, and then gets both new values.',
      readyZnodeRecreatedScene,
      ['What has Z2 applied when the reader gets the event?'],
    ),
    createSlideshowScenario(
      'moved-watch',
      'A watch changes servers',
      'The watch is lost with the connection. The client sets it again, and gets the event that it has missed.',
      watchAfterReconnectScene,
      ['Which member knows the watch?'],
    ),
    createSlideshowScenario(
      'herd',
      'A lock with a herd',
      'There are six wake-ups, and only three of them lead to the lock.',
      () => lockWithHerdEffectScene().frames,
      ['How many clients wake up each time the lock is released?'],
    ),
    createSlideshowScenario(
      'no-herd',
      'A lock without the herd',
      'There are three wake-ups, and the clients get the lock in order.',
      () => lockWithoutHerdEffectScene().frames,
      ['Which znode does each client watch?'],
    ),
    createSlideshowScenario(
      'dead-holder',
      'The holder of a lock dies',
      'Bob gets the lock, and finds the new /a beside the old /b.',
      crashedLockHolderScene,
      ['What is deleted with Ann’s session, and what stays?'],
    ),
  ],
}
