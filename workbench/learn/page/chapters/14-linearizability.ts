import { ruleTitle } from '../board/rules.ts'
import { writeBackSlideshow } from '../slideshow/write-back.ts'
import type { OperationTimeBar } from './bars.ts'
import type { Chapter, DraggableHistoryScenario } from './chapter.ts'
import { createSlideshowScenario } from './create-scenario.ts'

/** One operation, drawn as a bar as in MIT 6.824's lecture on linearizability. */
type Row = readonly [client: string, kind: OperationTimeBar['kind'], value: string, from: number, to: number]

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
    text: 'In both histories, the first write sets x to A, and the second one sets it to B. In history 1, two reads overlap, and return B and A. In history 2, one read returns B, and a read that begins after its end returns A. Which history is linearizable?',
    choices: ['only history 1', 'only history 2', 'both', 'neither'],
    answer: 0,
    shownBy: 'history-2',
    because:
      'Reads that overlap may have either order. In history 2, the read of B ended first, and A is not written again after that.',
  },
  scenarios: [
    history(1, 'linearizable', 'Linearizable: W(A), R(A), W(B), R(B).', [
      ['writer', 'write', 'A', 0, 6],
      ['writer', 'write', 'B', 8, 14],
      ['R1', 'read', 'B', 2, 12],
      ['R2', 'read', 'A', 4, 10],
    ]),
    history(2, 'not-linearizable', 'Not linearizable: a read returned A after another one had returned B.', [
      ['writer', 'write', 'A', 0, 6],
      ['writer', 'write', 'B', 8, 14],
      ['R1', 'read', 'B', 2, 10],
      ['R1', 'read', 'A', 12, 18],
    ]),
    history(3, 'linearizable', 'Linearizable: the two writes overlap, and B may come before A.', [
      ['W1', 'write', 'C', 0, 8],
      ['W1', 'write', 'A', 11, 19],
      ['W2', 'write', 'B', 12, 20],
      ['R1', 'read', 'B', 8.5, 14],
      ['R1', 'read', 'A', 16, 22],
    ]),
    history(4, 'not-linearizable', 'Not linearizable: two readers see the writes in opposite orders.', [
      ['W1', 'write', 'C', 0, 8],
      ['W1', 'write', 'A', 11, 19],
      ['W2', 'write', 'B', 12, 20],
      ['R1', 'read', 'B', 8.5, 14],
      ['R1', 'read', 'A', 16, 22],
      ['R2', 'read', 'A', 8.5, 14],
      ['R2', 'read', 'B', 16, 22],
    ]),
    {
      ...createSlideshowScenario({
        id: 'no-write-back',
        title: ruleTitle('no-write-back'),
        outcome: 'Not linearizable: Bob reads B, and then the older A.',
        frames: () => writeBackSlideshow({ writesBack: false }),
        watch: ['Which replicas have B when Bob first gets it?'],
      }),
      expect: 'not-linearizable',
    },
    {
      ...createSlideshowScenario({
        id: 'write-back',
        title: 'A quorum with write-back',
        outcome: 'Linearizable: the first read stores the new value at a quorum, so the second one finds it.',
        frames: () => writeBackSlideshow({ writesBack: true }),
        watch: ['What does n1 do before it answers Bob?'],
      }),
      expect: 'linearizable',
    },
  ],
}
