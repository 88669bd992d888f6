import { SCENARIO_START_MS, timedGetAction, timedLinkSlowdownAction, timedPutAction } from './actions.ts'
import type { Chapter } from './chapter.ts'
import { createBoardScenario } from './create-scenario.ts'
import {
  createStop,
  isLinearizable,
  linkHasFault,
  messageIsInFlight,
  operationHasState,
  operationLatencyInRange,
  operationReturnedValue,
  replicasHaveFields,
  replicasHaveKeyVersions,
} from './stop-conditions.ts'

export const CLEAN_AND_DIRTY_CHAPTER: Chapter = {
  id: '06-clean-and-dirty',
  number: 6,
  title: 'CRAQ: clean, dirty, and the version query',
  summary:
    'Each server knows whether it may answer a read by itself. If it may not, it sends the tail one short query.',
  question: {
    text: 'In CRAQ, every server answers reads, and asks another server only if it must. A write of x has passed the middle server, which has no acknowledgement of it yet. There is no write of y. Two reads reach the middle server, one of x and one of y. Which of them causes messages between servers?',
    choices: ['only the read of x', 'only the read of y', 'both', 'neither'],
    answer: 0,
    picturedAt: 1,
    shownBy: 'craq',
    because:
      'y is clean, so the middle server knows that no newer version is committed. x is dirty, so it has to ask the tail which version is committed.',
  },
  scenarios: [
    createBoardScenario({
      id: 'refused',
      title: 'Chain replication: ask the middle',
      watch: ['What does the middle server have, and what does it answer?'],
      outcome: 'The middle server has the committed value, and refuses to answer.',
      options: { replication: 'chain' },
      actions: [timedPutAction(0, 'client-1', 'y', 'A'), timedGetAction(1000, 'client-2', 'y', 'n2')],
      fromMs: SCENARIO_START_MS - 200,
      untilMs: SCENARIO_START_MS + 2000,
      stops: [
        createStop({
          sentence:
            'This is plain chain replication, in which only the tail answers reads. Client 1 writes y = A.',
          highlights: ['client-1'],
          when: operationHasState('put y=A', 'open'),
        }),
        createStop({
          sentence:
            'The write has reached n2. It is dirty there (orange): n2 does not know whether it is committed.',
          highlights: ['n2'],
          when: replicasHaveKeyVersions('n2', 'A dirty', 'y'),
        }),
        createStop({
          sentence:
            'The acknowledgement of the tail has reached n2. Now y is clean there (blue): n2 knows that it is committed.',
          highlights: ['n2'],
          when: replicasHaveKeyVersions('n2', 'A clean', 'y'),
          claims: [replicasHaveKeyVersions('n3', 'A clean', 'y')],
        }),
        createStop({
          sentence: 'Client 2 asks n2 for y. n2 has exactly the value that the tail would return.',
          highlights: ['client-2', 'n2'],
          when: operationHasState('get y at n2', 'open'),
          claims: [replicasHaveKeyVersions('n1 n2 n3', 'A clean', 'y')],
        }),
        createStop({
          sentence:
            'n2 refuses, because it is not the tail. Three servers have the value, but one must answer all reads.',
          highlights: ['client-2', 'n2'],
          when: operationHasState('get y at n2', 'failed'),
        }),
      ],
    }),
    createBoardScenario({
      id: 'craq',
      title: 'CRAQ: clean and dirty reads',
      watch: [
        'The dirty version of x at the middle server while the write is on its way.',
        'The version query to the tail, and its reply.',
      ],
      outcome: 'The read of y is answered at once. The read of x waits for one version query to the tail.',
      options: { seed: 2 },
      actions: [
        timedPutAction(0, 'client-1', 'x', 'A'),
        timedPutAction(0, 'client-2', 'y', 'A'),
        timedLinkSlowdownAction(900, 'n3', 'n2', 14),
        timedPutAction(1000, 'client-1', 'x', 'B'),
        timedGetAction(1070, 'client-2', 'y', 'n2'),
        timedGetAction(1180, 'client-2', 'x', 'n2'),
      ],
      untilMs: SCENARIO_START_MS + 3000,
      stops: [
        createStop({
          sentence:
            'In CRAQ, every server answers reads. x and y are A, and clean everywhere. One counter gives the versions of all keys.',
          highlights: ['n1', 'n2', 'n3'],
          when: replicasHaveKeyVersions('n1 n2 n3', 'A clean'),
          claims: [replicasHaveKeyVersions('n1 n2 n3', 'A clean', 'y')],
        }),
        createStop({
          sentence:
            'Client 1 writes x = B. Now n2 has two versions of x: the value B (v7) is dirty, and the value A is clean.',
          highlights: ['n2'],
          when: replicasHaveKeyVersions('n2', 'B dirty, A clean'),
        }),
        createStop({
          sentence:
            'The tail has committed x = B as version 7, and answers client 1. Its acknowledgement is slow, so x is still dirty at n2.',
          highlights: ['n3', 'n3>n2'],
          when: replicasHaveKeyVersions('n3', 'B clean'),
          claims: [replicasHaveKeyVersions('n2', 'B dirty, A clean'), linkHasFault('n3>n2', 'slow')],
        }),
        createStop({
          sentence:
            'Client 2 has read y at n2. Because y is clean, n2 answered at once and asked no other server.',
          highlights: ['client-2', 'n2'],
          when: operationReturnedValue('get y at n2', 'A'),
          claims: [
            replicasHaveKeyVersions('n2', 'B dirty, A clean'),
            operationLatencyInRange('get y at n2', [0, 150]),
          ],
        }),
        createStop({
          sentence:
            'Client 2 reads x at n2. Because x is dirty, the read waits, and n2 asks the tail which version is committed.',
          highlights: ['n2', 'n2>n3'],
          when: messageIsInFlight('n2>n3', 'version-query'),
          claims: [
            replicasHaveFields('n2', { waitingReads: 1 }),
            replicasHaveKeyVersions('n2', 'B dirty, A clean'),
          ],
        }),
        createStop({
          sentence:
            'The tail replies only that version 7 is committed. n2 already has its value, which is B.',
          highlights: ['n3', 'n3>n2'],
          when: messageIsInFlight('n3>n2', 'version-reply 7'),
          claims: [operationHasState('get x at n2', 'open')],
        }),
        createStop({
          sentence: 'n2 has answered B, the committed value. Only the read of the dirty key needed the tail.',
          highlights: ['client-2', 'n2'],
          when: operationReturnedValue('get x at n2', 'B'),
          claims: [isLinearizable],
        }),
      ],
    }),
  ],
}
