import { getAt, putAt, SCENARIO_START_MS, slowLinkAt } from './actions.ts'
import type { Chapter } from './chapter.ts'
import { boardScenario } from './scene.ts'
import {
  hasVersions,
  isInFlight,
  isLinearizable,
  linkHasFault,
  operationIs,
  operationReturned,
  operationTookMs,
  replicasMatch,
  stopWhen,
} from './stop-conditions.ts'

export const CLEAN_AND_DIRTY_CHAPTER: Chapter = {
  id: '06-clean-and-dirty',
  number: 6,
  title: 'CRAQ: clean, dirty, and the version query',
  summary:
    'Each server knows whether it may answer a read by itself. If it may not, it sends the tail one short query.',
  question: {
    text: 'In CRAQ, every server answers reads, and asks another server only if it must. A write of x has passed the middle server and is not acknowledged yet. There is no write of y. Two reads reach the middle server, one of x and one of y. Which of them causes messages between servers?',
    choices: ['only the read of x', 'only the read of y', 'both', 'neither'],
    answer: 0,
    shownBy: 'craq',
    because:
      'y is clean, so the middle server knows that no newer version is committed. x is dirty, so it has to ask the tail which version is committed.',
  },
  scenarios: [
    boardScenario({
      id: 'refused',
      title: 'Chain replication: ask the middle',
      watch: ['What does the middle server have, and what does it answer?'],
      outcome: 'The middle server has the committed value, and refuses to answer.',
      options: { replication: 'chain' },
      actions: [putAt(0, 'client-1', 'y', 'A'), getAt(1000, 'client-2', 'y', 'n2')],
      fromMs: SCENARIO_START_MS - 200,
      untilMs: SCENARIO_START_MS + 2000,
      stops: [
        stopWhen(
          'This is plain chain replication, in which only the tail answers reads. Client 1 writes y = A.',
          'client-1',
          operationIs('put y=A', 'open'),
        ),
        stopWhen(
          'The write has reached n2. It is dirty there (orange): n2 does not know whether it is committed.',
          'n2',
          hasVersions('n2', 'A dirty', 'y'),
        ),
        stopWhen(
          'The acknowledgement of the tail has reached n2. Now y is clean there (blue): n2 knows that it is committed.',
          'n2',
          hasVersions('n2', 'A clean', 'y'),
          hasVersions('n3', 'A clean', 'y'),
        ),
        stopWhen(
          'Client 2 asks n2 for y. n2 has exactly the value that the tail would return.',
          'client-2 n2',
          operationIs('get y at n2', 'open'),
          hasVersions('n1 n2 n3', 'A clean', 'y'),
        ),
        stopWhen(
          'n2 refuses, because it is not the tail. Three servers have the value, but one must answer all reads.',
          'client-2 n2',
          operationIs('get y at n2', 'failed'),
        ),
      ],
    }),
    boardScenario({
      id: 'craq',
      title: 'CRAQ: clean and dirty reads',
      watch: [
        'The dirty version of x at the middle server while the write is on its way.',
        'The version query to the tail, and its reply.',
      ],
      outcome: 'The read of y is answered at once. The read of x waits for one version query to the tail.',
      actions: [
        putAt(0, 'client-1', 'x', 'A'),
        putAt(0, 'client-2', 'y', 'A'),
        slowLinkAt(900, 'n3', 'n2', 14),
        putAt(1000, 'client-1', 'x', 'B'),
        getAt(1070, 'client-2', 'y', 'n2'),
        getAt(1140, 'client-2', 'x', 'n2'),
      ],
      untilMs: SCENARIO_START_MS + 3000,
      stops: [
        stopWhen(
          'In CRAQ, every server answers reads. x and y are A, and clean everywhere. The versions v1 and v2 count the writes of all keys.',
          'n1 n2 n3',
          hasVersions('n1 n2 n3', 'A clean'),
          hasVersions('n1 n2 n3', 'A clean', 'y'),
        ),
        stopWhen(
          'Client 1 writes x = B. Now n2 has two versions of x: the value B (v3) is dirty, and the value A is clean.',
          'n2',
          hasVersions('n2', 'B dirty, A clean'),
        ),
        stopWhen(
          'The tail has committed x = B as version 3, but its acknowledgement is slow. At n2, x is still dirty.',
          'n3 n3>n2',
          hasVersions('n3', 'B clean'),
          hasVersions('n2', 'B dirty, A clean'),
          linkHasFault('n3>n2', 'slow'),
        ),
        stopWhen(
          'Client 2 has read y at n2. Because y is clean, n2 answered at once and asked no other server.',
          'client-2 n2',
          operationReturned('get y at n2', 'A'),
          hasVersions('n2', 'B dirty, A clean'),
          operationTookMs('get y at n2', [0, 150]),
        ),
        stopWhen(
          'Client 2 reads x at n2. Because x is dirty, the read waits, and n2 asks the tail which version is committed.',
          'n2 n2>n3',
          isInFlight('n2>n3', 'version-query'),
          replicasMatch('n2', { waitingReads: 1 }),
          hasVersions('n2', 'B dirty, A clean'),
        ),
        stopWhen(
          'The tail replies only that version 3 is committed. n2 already has its value, which is B.',
          'n3 n3>n2',
          isInFlight('n3>n2', 'version-reply 3'),
          operationIs('get x at n2', 'open'),
        ),
        stopWhen(
          'n2 has answered B, the committed value. Only the read of the dirty key needed the tail.',
          'client-2 n2',
          operationReturned('get x at n2', 'B'),
          isLinearizable,
        ),
      ],
    }),
  ],
}
