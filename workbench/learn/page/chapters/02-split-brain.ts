import { managerPicksPrimarySlideshow, splitBrainSlideshow } from '../slideshow/split-brain.ts'
import type { Chapter } from './chapter.ts'

export const SPLIT_BRAIN_CHAPTER: Chapter = {
  id: '02-split-brain',
  number: 2,
  title: 'Primary and backup, and the split brain',
  summary:
    'Two copies are easy to keep while both servers live. The difficulty is to agree on which server has failed.',
  question: {
    text: 'The link between primary n1 and backup n2 breaks. Each of them decides that the other one is dead, and continues alone. Ann writes x = B at n1, which answers ok. After that, Bob reads x at n2. What does he get?',
    choices: ['A', 'B', 'no answer: n2 knows that it may be wrong'],
    answer: 0,
    picturedAt: 4,
    because:
      'n2 made itself primary and never received B. A server cannot tell a dead server from an unreachable one.',
  },
  scenarios: [
    {
      kind: 'slideshow',
      id: 'each-decides',
      title: 'Each decides alone',
      watch: ['How many primaries are there after the link has broken?'],
      outcome: 'Bob gets A, after Ann was told that B is written.',
      frames: splitBrainSlideshow,
      expect: 'not-linearizable',
    },
    {
      kind: 'slideshow',
      id: 'third-party',
      title: 'A third party decides',
      watch: ['Which client waits, and for what?', 'The number of the configuration.'],
      outcome: 'Ann waits until n2 has been removed. Bob is sent to n1, and gets B.',
      frames: managerPicksPrimarySlideshow,
      expect: 'linearizable',
    },
  ],
}
