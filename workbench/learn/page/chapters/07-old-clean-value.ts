import { SCENARIO_START_MS, timedGetAction, timedLinkSlowdownAction, timedPutAction } from './actions.ts'
import type { Chapter } from './chapter.ts'
import { createBoardScenario } from './create-scenario.ts'
import {
  checkerBlamesOperations,
  isLinearizable,
  linkHasFault,
  messageIsInFlight,
  operationHasState,
  operationReturnedValue,
  replicasHaveFields,
  replicasHaveKeyVersions,
  stopWhen,
} from './stop-conditions.ts'

const story = [
  timedPutAction(0, 'client-1', 'x', 'A'),
  timedLinkSlowdownAction(900, 'n2', 'n1', 50),
  timedPutAction(1000, 'client-1', 'x', 'B'),
  timedGetAction(1300, 'client-2', 'x', 'n3'),
  timedGetAction(1500, 'client-2', 'x', 'n1'),
]

/** The first stops and their sentences, which two scenarios of this chapter share. */
const BEGINNING = [
  stopWhen(
    'Client 1 writes x = B. The head now has two versions: B is dirty, and A is clean.',
    'n1',
    replicasHaveKeyVersions('n1', 'B dirty, A clean'),
    operationHasState('put x=B', 'open'),
  ),
  stopWhen(
    'n3 has committed B. The head does not know it yet, because the acknowledgement is on a link that is 50 times slower.',
    'n3 n2>n1',
    messageIsInFlight('n2>n1', 'ack 6'),
    replicasHaveKeyVersions('n3', 'B clean'),
    replicasHaveKeyVersions('n1', 'B dirty, A clean'),
    linkHasFault('n2>n1', 'slow'),
  ),
  stopWhen(
    'The tail has answered the write. Client 2 has read x there, and got B.',
    'client-2 n3',
    operationReturnedValue('get x at n3', 'B'),
    operationHasState('put x=B', 'ok'),
    isLinearizable,
  ),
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
      title: 'Answer the old clean value',
      watch: ['At the head, A is clean and B is dirty.', 'The order of the two reads.'],
      outcome: 'The first read returns B, and the later one returns A. This is not linearizable.',
      options: { mutant: 'old-clean-value' },
      actions: story,
      untilMs: SCENARIO_START_MS + 4000,
      expect: { verdict: 'not-linearizable' },
      stops: [
        stopWhen(
          'x is A everywhere. In this run, a server never asks the tail: it answers with its newest clean value.',
          'n1 n2 n3',
          replicasHaveKeyVersions('n1 n2 n3', 'A clean'),
        ),
        ...BEGINNING,
        stopWhen(
          'Now client 2 asks the head, where the newest clean value is still A.',
          'client-2 n1',
          operationHasState('get x at n1', 'open'),
          replicasHaveKeyVersions('n1', 'B dirty, A clean'),
        ),
        stopWhen(
          'The head answers A. That value was once committed, but the write of B is done, and client 2 has even seen B.',
          'client-2 n1',
          operationReturnedValue('get x at n1', 'A'),
          checkerBlamesOperations('put x=B', 'get x at n1'),
          replicasHaveKeyVersions('n1', 'B dirty, A clean'),
        ),
      ],
    }),
    createBoardScenario({
      id: 'ask',
      title: 'Ask the tail',
      watch: ['The version query from the head, and its reply.'],
      outcome: 'Both reads return B.',
      actions: story,
      untilMs: SCENARIO_START_MS + 4000,
      stops: [
        stopWhen(
          'The same story begins again. This time, a server with a dirty version asks the tail before it answers.',
          'n1 n2 n3',
          replicasHaveKeyVersions('n1 n2 n3', 'A clean'),
        ),
        ...BEGINNING,
        stopWhen(
          'Now client 2 asks the head. x is dirty there, so the read waits, and the head sends the tail a version query.',
          'n1 n1>n3',
          messageIsInFlight('n1>n3', 'version-query'),
          replicasHaveFields('n1', { waitingReads: 1 }),
          replicasHaveKeyVersions('n1', 'B dirty, A clean'),
        ),
        stopWhen(
          'The tail replies that version 6, which has the value B, is committed.',
          'n3 n3>n1',
          messageIsInFlight('n3>n1', 'version-reply 6'),
        ),
        stopWhen(
          'The head answers B. The two reads agree, at the price of one version query to the tail.',
          'client-2 n1',
          operationReturnedValue('get x at n1', 'B'),
          isLinearizable,
        ),
      ],
    }),
  ],
}
