import { twoWriteOrdersScene } from '../stage/two-orders.ts'
import { getAt, putAt, SCENARIO_START_MS } from './actions.ts'
import type { Chapter } from './chapter.ts'
import { boardScenario } from './scene.ts'
import { allHold, chainIs, isLinearizable, operationIs, replicasMatch, stopWhen } from './stop-conditions.ts'

export const CHAIN_REPLICATION_CHAPTER: Chapter = {
  id: '03-chain-replication',
  number: 3,
  title: 'Chain replication',
  summary:
    'The servers stand in a line. A write enters at one end, and is safe when it has reached the other end.',
  question: {
    text: 'Two clients write x = A and x = B to both copies at the same time. After both got the answer ok, Ann reads x at n1 and then at n2. Bob reads x at n2 and then at n1. What can they see?',
    choices: [
      'both always see the same value, because both writes have reached both copies',
      'Ann sees B and then A, Bob sees A and then B',
      'different values, but only for a moment',
    ],
    answer: 1,
    because:
      'Each copy keeps the write that arrived last, and the writes arrived in different orders. The copies stay different for ever.',
  },
  scenarios: [
    {
      kind: 'stage',
      id: 'every-copy',
      title: 'Clients write to every copy',
      watch: ['In which order does each copy receive the two writes?'],
      outcome: 'One copy ends with A and the other one with B.',
      frames: twoWriteOrdersScene,
      expect: 'not-linearizable',
    },
    boardScenario({
      id: 'chain',
      title: 'A chain of three',
      watch: [
        'Both writes go to the head, which numbers them.',
        'The entries travel down the chain, and the acknowledgements travel back.',
        'A version is drawn as dirty until the acknowledgement has arrived.',
      ],
      outcome: 'Both writes are answered, and both readers get the same value.',
      options: { replication: 'chain' },
      actions: [
        putAt(0, 'client-1', 'x', 'A'),
        putAt(0, 'client-2', 'x', 'B'),
        getAt(1000, 'client-1', 'x'),
        getAt(1000, 'client-2', 'x'),
      ],
      fromMs: SCENARIO_START_MS - 200,
      untilMs: SCENARIO_START_MS + 2000,
      stops: [
        stopWhen(
          'Three servers form a chain. n1 is the head, n3 is the tail, and none of them has any data yet.',
          'n1 n3',
          chainIs('n1 n2 n3'),
          replicasMatch('n1 n2 n3', { last: 0 }),
        ),
        stopWhen(
          'Two clients write x at the same time, and both send their write to the head.',
          'client-1 client-2',
          operationIs('put x=A', 'open'),
          operationIs('put x=B', 'open'),
        ),
        stopWhen(
          'The head has numbered the two writes in the order of their arrival. Every server will use this order.',
          'n1 n1>n2',
          replicasMatch('n1', { last: 2 }),
          replicasMatch('n1', { commit: 0 }),
        ),
        stopWhen(
          'Both writes have reached the tail, so every server has them. The tail has committed them.',
          'n3 n3>n2',
          replicasMatch('n3', { commit: 2 }),
          replicasMatch('n1 n2 n3', { last: 2 }),
        ),
        stopWhen(
          'The acknowledgements have travelled back, and the head has answered both clients.',
          'n1 client-1 client-2',
          allHold(operationIs('put x=A', 'ok'), operationIs('put x=B', 'ok')),
          replicasMatch('n1 n2 n3', { commit: 2 }),
        ),
        stopWhen(
          'Both clients have read x at the tail. Both got version 2, the write that the head numbered last.',
          'n3 client-1 client-2',
          ({ clients }) => clients.every(({ operations }) => operations[1]?.answer?.includes('version 2')),
          isLinearizable,
        ),
      ],
    }),
  ],
}
