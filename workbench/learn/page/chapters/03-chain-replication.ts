import { twoOrdersSlideshow } from '../slideshow/two-orders.ts'
import { SCENARIO_START_MS, timedGetAction, timedPutAction } from './actions.ts'
import type { Chapter } from './chapter.ts'
import { createBoardScenario } from './create-scenario.ts'
import {
  allConditionsHold,
  chainHasMembers,
  createStop,
  isLinearizable,
  operationHasState,
  replicasHaveFields,
  replicasHaveKeyVersions,
} from './stop-conditions.ts'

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
    picturedAt: 1,
    because:
      'Each copy keeps the write that arrived last, and the writes arrived in different orders. The copies stay different for ever.',
  },
  scenarios: [
    {
      kind: 'slideshow',
      id: 'every-copy',
      title: 'Clients write to every copy',
      watch: ['In which order does each copy receive the two writes?'],
      outcome: 'One copy ends with A and the other one with B.',
      frames: twoOrdersSlideshow,
      expect: 'not-linearizable',
    },
    createBoardScenario({
      id: 'chain',
      title: 'A chain of three',
      watch: [
        'Both writes go to the head, which numbers them.',
        'The entries travel down the chain. The tail answers, and its acknowledgement travels back.',
        'A version is drawn as dirty until the acknowledgement has arrived.',
      ],
      outcome: 'Both writes are answered, and both readers get the same value.',
      options: { replication: 'chain' },
      actions: [
        timedPutAction(0, 'client-1', 'x', 'A'),
        timedPutAction(0, 'client-2', 'x', 'B'),
        timedGetAction(1000, 'client-1', 'x'),
        timedGetAction(1000, 'client-2', 'x'),
      ],
      fromMs: SCENARIO_START_MS - 200,
      untilMs: SCENARIO_START_MS + 2000,
      stops: [
        createStop({
          sentence:
            'Three servers form a chain. n1 is the head, n3 is the tail, and none of them has any data yet.',
          highlights: ['n1', 'n3'],
          when: chainHasMembers('n1 n2 n3'),
          claims: [replicasHaveKeyVersions('n1 n2 n3', '')],
        }),
        createStop({
          sentence: 'Two clients write x at the same time, and both send their write to the head.',
          highlights: ['client-1', 'client-2'],
          when: operationHasState('put x=A', 'open'),
          claims: [operationHasState('put x=B', 'open')],
        }),
        createStop({
          sentence:
            'The head has numbered the writes 5 and 6, in the order of their arrival. Lower numbers were used when the clients connected.',
          highlights: ['n1', 'n1>n2'],
          when: replicasHaveFields('n1', { last: 6 }),
          claims: [replicasHaveFields('n1', { commit: 4 })],
        }),
        createStop({
          sentence:
            'Both writes have reached the tail, so every server has them. The tail has committed them, and answers the clients.',
          highlights: ['n3', 'n3>client-1', 'n3>client-2'],
          when: replicasHaveFields('n3', { commit: 6 }),
          claims: [replicasHaveFields('n1 n2 n3', { last: 6 })],
        }),
        createStop({
          sentence:
            'Both clients have their answers. An acknowledgement has also travelled back, so all servers know of the commit.',
          highlights: ['n1', 'client-1', 'client-2'],
          when: replicasHaveFields('n1 n2 n3', { commit: 6 }),
          claims: [allConditionsHold(operationHasState('put x=A', 'ok'), operationHasState('put x=B', 'ok'))],
        }),
        createStop({
          sentence:
            'Both clients have read x at the tail. Both got version 6, the write that the head numbered last.',
          highlights: ['n3', 'client-1', 'client-2'],
          when: ({ clients }) =>
            clients.every(({ operations }) => operations[1]?.answer?.includes('version 6')),
          claims: [isLinearizable],
        }),
      ],
    }),
  ],
}
