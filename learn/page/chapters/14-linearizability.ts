import { quorumReadWriteBackScene } from '../stage/write-back.ts'
import type { OperationTimeBar } from './bars.ts'
import type { Chapter, DraggableHistoryScenario } from './chapter.ts'
import { createSlideshowScenario } from './scene.ts'

/** One operation, drawn as a bar as in MIT 6.824's lecture on linearizability. */
type Row = readonly [client: string, kind: OperationTimeBar['kind'], value: number, from: number, to: number]

const history = (
  number: number,
  expect: DraggableHistoryScenario['expect'],
  outcome: string,
  rows: readonly Row[],
): DraggableHistoryScenario => ({
  kind: 'history',
  id: `history-${number}`,
  title: `History ${number}`,
  watch: ['Decide for yourself before you ask the checker.'],
  outcome,
  bars: rows.map(([client, kind, value, from, to]) => ({ client, kind, value, from, to })),
  expect,
})

export const LINEARIZABILITY_CHAPTER: Chapter = {
  id: '14-linearizability',
  number: 14,
  title: 'Linearizability: what "right" means',
  summary:
    'A history is correct if a single copy, which does one operation at a time, could have given the same answers.',
  question: {
    text: 'In both histories, the first write sets x to 1 and the second one sets it to 2. In history 1, two reads overlap, and return 2 and 1. In history 2, one read returns 2, and a read that begins after its end returns 1. Which history is linearizable?',
    choices: ['only history 1', 'only history 2', 'both', 'none'],
    answer: 0,
    shownBy: 'history-2',
    because:
      'Reads that overlap may have either order. In history 2, the read of 2 ended first, and 1 is not written again after that.',
  },
  scenarios: [
    history(1, 'linearizable', 'Linearizable: Wx1, Rx1, Wx2, Rx2.', [
      ['writer', 'write', 1, 0, 6],
      ['writer', 'write', 2, 8, 14],
      ['R1', 'read', 2, 2, 12],
      ['R2', 'read', 1, 4, 10],
    ]),
    history(2, 'not-linearizable', 'Not linearizable: a read returned 1 after another one had returned 2.', [
      ['writer', 'write', 1, 0, 6],
      ['writer', 'write', 2, 8, 14],
      ['R1', 'read', 2, 2, 10],
      ['R1', 'read', 1, 12, 18],
    ]),
    history(3, 'linearizable', 'Linearizable: the two writes overlap, and 2 may come before 1.', [
      ['W1', 'write', 0, 0, 8],
      ['W1', 'write', 1, 11, 19],
      ['W2', 'write', 2, 12, 20],
      ['R1', 'read', 2, 8.5, 14],
      ['R1', 'read', 1, 16, 22],
    ]),
    history(4, 'not-linearizable', 'Not linearizable: two readers see the writes in opposite orders.', [
      ['W1', 'write', 0, 0, 8],
      ['W1', 'write', 1, 11, 19],
      ['W2', 'write', 2, 12, 20],
      ['R1', 'read', 2, 8.5, 14],
      ['R1', 'read', 1, 16, 22],
      ['R2', 'read', 1, 8.5, 14],
      ['R2', 'read', 2, 16, 22],
    ]),
    {
      ...createSlideshowScenario(
        'no-write-back',
        'A quorum without write-back, and its stale read',
        'Not linearizable: Bob reads the new value, and then the old one.',
        () => quorumReadWriteBackScene({ writesBack: false }),
        ['Which replicas have the new value when Bob first gets it?'],
      ),
      expect: 'not-linearizable',
    },
    {
      ...createSlideshowScenario(
        'write-back',
        'A quorum with write-back',
        'Linearizable: the first read stores the new value at a quorum, so the second one finds it.',
        () => quorumReadWriteBackScene({ writesBack: true }),
        ['What does A do before it answers Bob?'],
      ),
      expect: 'linearizable',
    },
  ],
}
