import { managerDecides, splitBrain } from '../stage/split-brain.ts'
import type { Chapter } from './chapter.ts'

export const SPLIT_BRAIN: Chapter = {
  id: '02-split-brain',
  number: 2,
  title: 'Primary and backup, and the split brain',
  summary:
    'Two copies are easy to keep while both servers live. The difficulty is to agree on which server has failed.',
  question: {
    text: 'The link between primary A and backup B breaks. Each of them decides that the other one is dead, and continues alone. Ann writes x = 2 at A, which answers ok. After that, Bob reads x at B. What does he get?',
    choices: ['1', '2', 'no answer: B knows that it may be wrong'],
    answer: 0,
    because:
      'B made itself primary and never received 2. A server cannot tell a dead server from an unreachable one.',
  },
  scenarios: [
    {
      kind: 'stage',
      id: 'each-decides',
      title: 'Each decides alone',
      watch: ['How many primaries are there after the link has broken?'],
      outcome: 'Bob gets 1, after Ann was told that 2 is written.',
      frames: splitBrain,
      expect: 'not-linearizable',
    },
    {
      kind: 'stage',
      id: 'third-party',
      title: 'A third party decides',
      watch: ['Which client waits, and for what?', 'The number of the configuration.'],
      outcome: 'Ann waits until B has been removed. Bob is sent to A, and gets 2.',
      frames: managerDecides,
      expect: 'linearizable',
    },
  ],
}
