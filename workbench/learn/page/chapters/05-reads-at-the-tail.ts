import { ruleTitle } from '../board/rules.ts'
import { SCENARIO_START_MS, timedGetAction, timedLinkSlowdownAction, timedPutAction } from './actions.ts'
import type { Chapter } from './chapter.ts'
import { createBoardScenario } from './create-scenario.ts'
import {
  checkerBlamesOperations,
  createStop,
  isLinearizable,
  linkHasFault,
  operationHasState,
  operationReturnedValue,
  replicasHaveKeyVersions,
} from './stop-conditions.ts'

const ACTIONS = [
  timedPutAction(0, 'client-1', 'x', 'A'),
  timedLinkSlowdownAction(900, 'n1', 'n2', 50),
  timedPutAction(1000, 'client-1', 'x', 'B'),
  timedGetAction(1200, 'client-2', 'x', 'n1'),
  timedGetAction(1400, 'client-2', 'x', 'n3'),
]

const SLOW_WRITE_STOP = createStop({
  sentence:
    'Client 1 writes x = B. The head has it, but the link to n2 is slow, so the write is not committed.',
  highlights: ['n1', 'n1>n2'],
  when: replicasHaveKeyVersions('n1', 'B dirty, A clean'),
  claims: [replicasHaveKeyVersions('n2 n3', 'A clean'), linkHasFault('n1>n2', 'slow')],
})

export const READS_AT_THE_TAIL_CHAPTER: Chapter = {
  id: '05-reads-at-the-tail',
  number: 5,
  title: 'Why reads only at the tail',
  summary: 'The other servers have values that may disappear again.',
  question: {
    text: 'x is A. A write x = B has reached the head, and takes long to reach the other servers. Every server answers with the newest value that it has. A client reads x at the head, and after that at the tail. What does it get?',
    choices: ['B, and then B', 'A, and then A', 'B, and then A'],
    answer: 2,
    picturedAt: 1,
    because:
      'The head has B, and the tail does not have it yet. The later read returns the older value. A single server could never give these answers.',
  },
  scenarios: [
    createBoardScenario({
      id: 'newest',
      title: ruleTitle('dirty-reads'),
      watch: ['The dirty version at the head.', 'The two reads, and the verdict of the checker.'],
      outcome: 'The first read returns B, and the later one returns A. This is not linearizable.',
      options: { mutant: 'dirty-reads' },
      actions: ACTIONS,
      untilMs: SCENARIO_START_MS + 4000,
      expect: { verdict: 'not-linearizable' },
      stops: [
        createStop({
          sentence:
            'x is A everywhere. In this run, every server answers a read with the newest value that it has.',
          highlights: ['n1', 'n2', 'n3'],
          when: replicasHaveKeyVersions('n1 n2 n3', 'A clean'),
        }),
        SLOW_WRITE_STOP,
        createStop({
          sentence: 'Client 2 has read x at the head, and got the uncommitted B.',
          highlights: ['client-2', 'n1'],
          when: operationReturnedValue('get x at n1', 'B'),
          claims: [replicasHaveKeyVersions('n3', 'A clean')],
        }),
        createStop({
          sentence: 'Now client 2 asks the tail, which has not received the write yet.',
          highlights: ['client-2', 'n3'],
          when: operationHasState('get x at n3', 'open'),
          claims: [replicasHaveKeyVersions('n3', 'A clean')],
        }),
        createStop({
          sentence:
            'The tail answers A. Client 2 has read B and then A, which a single server would never allow.',
          highlights: ['client-2'],
          when: operationReturnedValue('get x at n3', 'A'),
          claims: [checkerBlamesOperations('get x at n1', 'get x at n3')],
        }),
      ],
    }),
    createBoardScenario({
      id: 'tail',
      title: 'Read at the tail',
      watch: ['The head refuses the read.', 'The tail answers A while the write is on its way.'],
      outcome: 'The head refuses. The tail answers A, which is correct as long as the write is open.',
      options: { replication: 'chain' },
      actions: ACTIONS,
      untilMs: SCENARIO_START_MS + 4000,
      stops: [
        createStop({
          sentence: 'x is A everywhere. In this run, only the tail answers reads.',
          highlights: ['n3'],
          when: replicasHaveKeyVersions('n1 n2 n3', 'A clean'),
        }),
        SLOW_WRITE_STOP,
        createStop({
          sentence:
            'Client 2 has asked the head, and the head has refused. No client has seen the uncommitted B.',
          highlights: ['client-2', 'n1'],
          when: operationHasState('get x at n1', 'failed'),
        }),
        createStop({
          sentence: 'The tail answers A. This is correct, because the write is still open.',
          highlights: ['client-2', 'n3'],
          when: operationReturnedValue('get x at n3', 'A'),
          claims: [operationHasState('put x=B', 'open'), isLinearizable],
        }),
        createStop({
          sentence: 'The tail commits B. At this one moment, x changes for all readers.',
          highlights: ['n3'],
          when: replicasHaveKeyVersions('n3', 'B clean'),
          claims: [operationHasState('put x=B', 'open')],
        }),
        createStop({
          sentence: 'Client 1 has its answer. No reader saw B too early, and none will see A again.',
          highlights: ['client-1'],
          when: operationHasState('put x=B', 'ok'),
          claims: [replicasHaveKeyVersions('n3', 'B clean'), isLinearizable],
        }),
      ],
    }),
  ],
}
