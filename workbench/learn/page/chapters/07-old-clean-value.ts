import { ruleTitle } from '../board/rules.ts'
import { SCENARIO_START_MS, timedGetAction, timedLinkSlowdownAction, timedPutAction } from './actions.ts'
import type { Chapter } from './chapter.ts'
import { createBoardScenario } from './create-scenario.ts'
import {
  checkerBlamesOperations,
  createStop,
  isLinearizable,
  linkHasFault,
  messageIsInFlight,
  operationHasState,
  operationReturnedValue,
  replicasHaveFields,
  replicasHaveKeyVersions,
} from './stop-conditions.ts'

const ACTIONS = [
  timedPutAction(0, 'client-1', 'x', 'A'),
  timedLinkSlowdownAction(900, 'n2', 'n1', 50),
  timedPutAction(1000, 'client-1', 'x', 'B'),
  timedGetAction(1300, 'client-2', 'x', 'n3'),
  timedGetAction(1500, 'client-2', 'x', 'n1'),
]

/** Both scenarios of this chapter have these stops. */
const SHARED_STOPS = [
  createStop({
    sentence: 'Client 1 writes x = B. The head now has two versions: B is dirty, and A is clean.',
    highlights: ['n1'],
    when: replicasHaveKeyVersions('n1', 'B dirty, A clean'),
    claims: [operationHasState('put x=B', 'open')],
  }),
  createStop({
    sentence:
      'n3 has committed B. The head does not know it yet, because the acknowledgement is on a link that is 50 times slower.',
    highlights: ['n3', 'n2>n1'],
    when: messageIsInFlight('n2>n1', 'ack 6'),
    claims: [
      replicasHaveKeyVersions('n3', 'B clean'),
      replicasHaveKeyVersions('n1', 'B dirty, A clean'),
      linkHasFault('n2>n1', 'slow'),
    ],
  }),
  createStop({
    sentence: 'The tail has answered the write. Client 2 has read x there, and got B.',
    highlights: ['client-2', 'n3'],
    when: operationReturnedValue('get x at n3', 'B'),
    claims: [operationHasState('put x=B', 'ok'), isLinearizable],
  }),
]

export const OLD_CLEAN_VALUE_CHAPTER: Chapter = {
  id: '07-old-clean-value',
  number: 7,
  title: 'Why not the old clean value?',
  summary:
    'The clean version of a dirty key may be out of date, because the tail may have committed a newer one.',
  question: {
    text: 'The tail has committed x = B, and its acknowledgement takes long to reach the head. Suppose that servers answer with the newest value that they know to be committed, without any version query to the tail. A client reads x at the tail, and after that at the head, where A is clean and B is dirty. What does it get?',
    choices: ['A, and then A', 'A, and then B', 'B, and then B', 'B, and then A'],
    answer: 3,
    picturedAt: 2,
    because:
      'The head does not know that B is committed. The value A is committed, too, but it is old, and a client has already seen the newer one.',
  },
  scenarios: [
    createBoardScenario({
      id: 'old-clean',
      title: ruleTitle('old-clean-value'),
      watch: ['At the head, A is clean and B is dirty.', 'The order of the two reads.'],
      outcome: 'The first read returns B, and the later one returns A. This is not linearizable.',
      options: { mutant: 'old-clean-value' },
      actions: ACTIONS,
      untilMs: SCENARIO_START_MS + 4000,
      expect: { verdict: 'not-linearizable' },
      stops: [
        createStop({
          sentence:
            'x is A everywhere. In this run, a server never asks the tail: it answers with its newest clean value.',
          highlights: ['n1', 'n2', 'n3'],
          when: replicasHaveKeyVersions('n1 n2 n3', 'A clean'),
        }),
        ...SHARED_STOPS,
        createStop({
          sentence: 'Now client 2 asks the head, where the newest clean value is still A.',
          highlights: ['client-2', 'n1'],
          when: operationHasState('get x at n1', 'open'),
          claims: [replicasHaveKeyVersions('n1', 'B dirty, A clean')],
        }),
        createStop({
          sentence:
            'The head answers A. That value was once committed, but the write of B is done, and client 2 has even seen B.',
          highlights: ['client-2', 'n1'],
          when: operationReturnedValue('get x at n1', 'A'),
          claims: [
            checkerBlamesOperations('put x=B', 'get x at n1'),
            replicasHaveKeyVersions('n1', 'B dirty, A clean'),
          ],
        }),
      ],
    }),
    createBoardScenario({
      id: 'ask',
      title: 'Ask the tail',
      watch: ['The version query from the head, and its reply.'],
      outcome: 'Both reads return B.',
      actions: ACTIONS,
      untilMs: SCENARIO_START_MS + 4000,
      stops: [
        createStop({
          sentence:
            'The same story begins again. This time, a server with a dirty version asks the tail before it answers.',
          highlights: ['n1', 'n2', 'n3'],
          when: replicasHaveKeyVersions('n1 n2 n3', 'A clean'),
        }),
        ...SHARED_STOPS,
        createStop({
          sentence:
            'Now client 2 asks the head. x is dirty there, so the read waits, and the head sends the tail a version query.',
          highlights: ['n1', 'n1>n3'],
          when: messageIsInFlight('n1>n3', 'version-query'),
          claims: [
            replicasHaveFields('n1', { waitingReads: 1 }),
            replicasHaveKeyVersions('n1', 'B dirty, A clean'),
          ],
        }),
        createStop({
          sentence: 'The tail replies that version 6, which has the value B, is committed.',
          highlights: ['n3', 'n3>n1'],
          when: messageIsInFlight('n3>n1', 'version-reply 6'),
        }),
        createStop({
          sentence: 'The head answers B. The two reads agree, at the price of one version query to the tail.',
          highlights: ['client-2', 'n1'],
          when: operationReturnedValue('get x at n1', 'B'),
          claims: [isLinearizable],
        }),
      ],
    }),
  ],
}
