import type { StopCondition } from '../board/stop.ts'
import {
  COORDINATOR_NAMES,
  SCENARIO_START_MS,
  timedLinkCutAction,
  timedLinkSlowdownAction,
  timedPutAction,
} from './actions.ts'
import type { Chapter } from './chapter.ts'
import { createBoardScenario } from './create-scenario.ts'
import {
  allConditionsHold,
  chainHasMembers,
  isLinearizable,
  linkHasFault,
  messageIsInFlight,
  negateCondition,
  operationHasState,
  operationLatencyInRange,
  processesAreDown,
  replicasHaveFields,
  replicasHaveKeyVersions,
  serversHaveLease,
  stopWhen,
} from './stop-conditions.ts'

/**
 * n1 is cut off from the coordinators, loses its session, and is removed from the chain. n1 and client-2
 * still believe that n1 is the head. The replies from n2, which would tell n1 otherwise, are slow.
 */
const oldHead = [
  timedPutAction(0, 'client-2', 'x', 'A'),
  timedLinkSlowdownAction(800, 'n2', 'n1', 300),
  ...COORDINATOR_NAMES.flatMap((each) => [
    timedLinkCutAction(900, 'n1', each),
    timedLinkCutAction(900, 'client-2', each),
  ]),
  timedPutAction(6000, 'client-2', 'x', 'B'),
]

/** Both links of n2 become slow in both directions. No message is lost. */
const slowMember = [
  timedPutAction(0, 'client-1', 'x', 'A'),
  ...['n1', 'n3'].flatMap((other) => [
    timedLinkSlowdownAction(900, other, 'n2', 10),
    timedLinkSlowdownAction(900, 'n2', other, 10),
  ]),
  timedPutAction(1500, 'client-1', 'x', 'B'),
  timedPutAction(8000, 'client-1', 'x', 'C'),
]

/** True if the coordinators store a matching text at this path below `/catenary`. */
const stored =
  (wanted: string, pattern: RegExp): StopCondition =>
  ({ znodes }) =>
    znodes.some(({ path, data }) => path === `/catenary/${wanted}` && pattern.test(data))

/** Matches a health report in which a round trip to n2 takes 200 to 999 ms. */
const SLOW_TO_N2 = /"n2":\{[^}]*"roundTripMs":[2-9]\d\d,/

export const WHO_DECIDES_MEMBERSHIP_CHAPTER: Chapter = {
  id: '08-who-decides',
  number: 8,
  title: 'Who decides? The manager, and epochs',
  summary:
    'A separate manager decides which servers belong to the chain, and every message says to which decision it belongs.',
  question: {
    text: 'The link between the head and the middle server breaks in both directions. All servers still reach the coordinators. A client writes. What happens?',
    choices: [
      'a healthy server is removed, and the write completes',
      'the write waits for ever, because no server is dead',
      'the head continues alone, and answers the write by itself',
    ],
    answer: 0,
    picturedAt: 1,
    because:
      'The neighbours report that their link does not work, and the manager removes one of them. It does not matter which one was at fault.',
  },
  scenarios: [
    createBoardScenario({
      id: 'broken-link',
      title: 'A broken link inside the chain',
      watch: ['All servers are alive.', 'Which server is missing in the new epoch?'],
      outcome: 'The new epoch has one member less, and the write is answered.',
      actions: [
        timedPutAction(0, 'client-1', 'x', 'A'),
        timedLinkCutAction(900, 'n1', 'n2'),
        // The write follows the cut at once, so it meets the broken link however quick the manager is.
        timedPutAction(901, 'client-1', 'x', 'B'),
      ],
      untilMs: SCENARIO_START_MS + 12_000,
      stops: [
        stopWhen(
          'Three coordinators stand above the chain. One of them is the manager, which decides who is a member.',
          'coordinators',
          ({ coordinators }) => coordinators.filter(({ manages }) => manages).length === 1,
          chainHasMembers('n1 n2 n3'),
        ),
        stopWhen(
          'The link between n1 and n2 breaks. Both servers are alive, and both still reach the coordinators.',
          'n1 n2',
          linkHasFault('n1>n2', 'cut'),
          linkHasFault('n2>n1', 'cut'),
          serversHaveLease('n1 n2 n3'),
        ),
        stopWhen(
          'Client 1 writes x = B. The write reaches the head, and cannot go further.',
          'n1 client-1',
          replicasHaveKeyVersions('n1', 'B dirty, A clean'),
          replicasHaveKeyVersions('n2 n3', 'A clean'),
          replicasHaveFields('n1 n2 n3', { epoch: 1 }),
        ),
        stopWhen(
          'The broken link was reported to the manager. It removes n2, although n2 is healthy.',
          'coordinators n2',
          chainHasMembers('n1 n3'),
          negateCondition(processesAreDown('n2')),
        ),
        stopWhen(
          'Each decision has a number, its epoch. n1 and n3 have learnt of epoch 3, in which they are neighbours.',
          'n1 n3',
          replicasHaveFields('n1 n3', { epoch: 3 }),
          chainHasMembers('n1 n3'),
        ),
        stopWhen(
          'The write has passed through the shorter chain, and client 1 has its answer.',
          'client-1',
          operationHasState('put x=B', 'ok'),
          replicasHaveKeyVersions('n3', 'B clean'),
          isLinearizable,
        ),
      ],
    }),
    createBoardScenario({
      id: 'old-head',
      title: 'The message of an old head',
      watch: [
        'There are two heads: compare the epochs of n1 and n2 before the write arrives.',
        'What does n2 answer to the message of epoch 1?',
      ],
      outcome:
        'For a while there are two heads, with different epochs. n2 refuses what n1 sends, the client tries n2, and n1 learns that it is no longer a member.',
      actions: oldHead,
      untilMs: SCENARIO_START_MS + 16_000,
      stops: [
        stopWhen(
          'n1 is the head in epoch 1. Now n1 and client 2 lose their links to the coordinators.',
          'n1 client-2',
          linkHasFault('n1>coordinator-1', 'cut'),
          linkHasFault('client-2>coordinator-1', 'cut'),
          replicasHaveFields('n1', { role: 'head', epoch: 1 }),
        ),
        stopWhen(
          'The coordinators have heard nothing from n1 for some seconds, so the manager removes it.',
          'coordinators n1',
          chainHasMembers('n2 n3'),
          negateCondition(processesAreDown('n1')),
        ),
        stopWhen(
          'Now two servers believe that they are the head: n1 in epoch 1, and n2 in epoch 3.',
          'n1 n2',
          replicasHaveFields('n2', { role: 'head', epoch: 3 }),
          replicasHaveFields('n1', { role: 'head', epoch: 1 }),
        ),
        stopWhen(
          'Client 2 writes x = B at the old head, which passes the write on with epoch 1.',
          'n1 n1>n2',
          replicasHaveKeyVersions('n1', 'B dirty, A clean'),
          messageIsInFlight('n1>n2', 'append'),
          replicasHaveFields('n1', { epoch: 1 }),
        ),
        stopWhen(
          'n2 has refused the message, because its epoch is old. So the old head cannot commit anything.',
          'n2',
          negateCondition(messageIsInFlight('n1>n2', 'append')),
          replicasHaveKeyVersions('n2 n3', 'A clean'),
          operationHasState('put x=B', 'open'),
        ),
        stopWhen(
          'Client 2 got no answer from n1, and has tried n2. The real chain has committed the write.',
          'client-2 n2',
          operationHasState('put x=B', 'ok'),
          replicasHaveKeyVersions('n2 n3', 'B clean'),
        ),
        stopWhen(
          'At last the news of epoch 3 reaches n1, and n1 knows that it was removed.',
          'n1',
          replicasHaveFields('n1', { role: 'removed', epoch: 3 }),
          isLinearizable,
        ),
      ],
    }),
    createBoardScenario({
      id: 'slow-member',
      title: 'A slow member, and what the manager does about it',
      watch: ['How long does a write take with n2, and how long without it?'],
      outcome: 'The manager removes n2 after a few seconds, and writes are fast again.',
      actions: slowMember,
      untilMs: SCENARIO_START_MS + 9000,
      stops: [
        stopWhen(
          'The links between n2 and its neighbours become ten times slower. No server is dead, and no message is lost.',
          'n2',
          linkHasFault('n1>n2', 'slow'),
          linkHasFault('n2>n3', 'slow'),
          operationLatencyInRange('put x=A', [0, 200]),
        ),
        stopWhen(
          'Writing A took less than 0.2 seconds. Writing B took more than 0.3 seconds, because no write can skip n2.',
          'client-1 n2',
          operationHasState('put x=B', 'ok'),
          operationLatencyInRange('put x=A', [0, 200]),
          operationLatencyInRange('put x=B', [300, 1500]),
        ),
        stopWhen(
          'The servers measure their links with small test messages. n1 and n3 have reported that n2 answers slowly.',
          'n1 n3',
          allConditionsHold(stored('health/n1', SLOW_TO_N2), stored('health/n3', SLOW_TO_N2)),
          replicasHaveFields('n1 n2 n3', { epoch: 1 }),
        ),
        stopWhen(
          'The delay has lasted for seconds, and the chain would be much faster without n2. So the manager marks n2 as leaving.',
          'n2',
          replicasHaveFields('n2', { leaving: true }),
          ({ atMs }) => atMs >= SCENARIO_START_MS + 2900,
          chainHasMembers('n1 n2 n3'),
        ),
        stopWhen(
          'The manager has removed n2. It may join again after ten seconds at the earliest, if its links are fast by then.',
          'n1 n3',
          replicasHaveFields('n1 n3', { epoch: 3 }),
          chainHasMembers('n1 n3'),
          stored('probations', /"server":"n2","cause":"slow".*"lengthMs":10000/),
        ),
        stopWhen(
          'Writing C took less than 0.2 seconds. The price is that only two servers have this value.',
          'client-1',
          operationHasState('put x=C', 'ok'),
          operationLatencyInRange('put x=C', [0, 200]),
          replicasHaveKeyVersions('n3', 'C clean'),
          negateCondition(replicasHaveKeyVersions('n2', 'C clean')),
          isLinearizable,
        ),
      ],
    }),
  ],
}
