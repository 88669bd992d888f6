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
  createStop,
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
} from './stop-conditions.ts'

/**
 * n1 is cut off from the coordinators, loses its session, and is removed from the chain. n1 and client-2
 * still believe that n1 is the head. The replies from n2, which would tell n1 otherwise, are slow.
 */
const OLD_HEAD_ACTIONS = [
  timedPutAction(0, 'client-2', 'x', 'A'),
  timedLinkSlowdownAction(800, 'n2', 'n1', 300),
  ...COORDINATOR_NAMES.flatMap((coordinator) => [
    timedLinkCutAction(900, 'n1', coordinator),
    timedLinkCutAction(900, 'client-2', coordinator),
  ]),
  timedPutAction(6000, 'client-2', 'x', 'B'),
]

/** Both links of n2 become slow in both directions. No message is lost. */
const SLOW_MEMBER_ACTIONS = [
  timedPutAction(0, 'client-1', 'x', 'A'),
  ...['n1', 'n3'].flatMap((other) => [
    timedLinkSlowdownAction(900, other, 'n2', 10),
    timedLinkSlowdownAction(900, 'n2', other, 10),
  ]),
  timedPutAction(1500, 'client-1', 'x', 'B'),
  timedPutAction(8000, 'client-1', 'x', 'C'),
]

/** True if the coordinators store a matching text at this path below `/catenary`. */
const znodeMatches =
  (relativePath: string, pattern: RegExp): StopCondition =>
  ({ znodes }) =>
    znodes.some(({ path, data }) => path === `/catenary/${relativePath}` && pattern.test(data))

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
        createStop({
          sentence:
            'Three coordinators stand above the chain. One of them is the manager, which decides who is a member.',
          highlights: ['coordinators'],
          when: ({ coordinators }) => coordinators.filter(({ manages }) => manages).length === 1,
          claims: [chainHasMembers('n1 n2 n3')],
        }),
        createStop({
          sentence:
            'The link between n1 and n2 breaks. Both servers are alive, and both still reach the coordinators.',
          highlights: ['n1', 'n2'],
          when: linkHasFault('n1>n2', 'cut'),
          claims: [linkHasFault('n2>n1', 'cut'), serversHaveLease('n1 n2 n3')],
        }),
        createStop({
          sentence: 'Client 1 writes x = B. The write reaches the head, and cannot go further.',
          highlights: ['n1', 'client-1'],
          when: replicasHaveKeyVersions('n1', 'B dirty, A clean'),
          claims: [replicasHaveKeyVersions('n2 n3', 'A clean'), replicasHaveFields('n1 n2 n3', { epoch: 1 })],
        }),
        createStop({
          sentence: 'The broken link was reported to the manager. It removes n2, although n2 is healthy.',
          highlights: ['coordinators', 'n2'],
          when: chainHasMembers('n1 n3'),
          claims: [negateCondition(processesAreDown('n2'))],
        }),
        createStop({
          sentence:
            'Each decision has a number, its epoch. n1 and n3 have learnt of epoch 3, in which they are neighbours.',
          highlights: ['n1', 'n3'],
          when: replicasHaveFields('n1 n3', { epoch: 3 }),
          claims: [chainHasMembers('n1 n3')],
        }),
        createStop({
          sentence: 'The write has passed through the shorter chain, and client 1 has its answer.',
          highlights: ['client-1'],
          when: operationHasState('put x=B', 'ok'),
          claims: [replicasHaveKeyVersions('n3', 'B clean'), isLinearizable],
        }),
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
      actions: OLD_HEAD_ACTIONS,
      untilMs: SCENARIO_START_MS + 16_000,
      stops: [
        createStop({
          sentence: 'n1 is the head in epoch 1. Now n1 and client 2 lose their links to the coordinators.',
          highlights: ['n1', 'client-2'],
          when: linkHasFault('n1>coordinator-1', 'cut'),
          claims: [
            linkHasFault('client-2>coordinator-1', 'cut'),
            replicasHaveFields('n1', { role: 'head', epoch: 1 }),
          ],
        }),
        createStop({
          sentence:
            'The coordinators have heard nothing from n1 for some seconds, so the manager removes it.',
          highlights: ['coordinators', 'n1'],
          when: chainHasMembers('n2 n3'),
          claims: [negateCondition(processesAreDown('n1'))],
        }),
        createStop({
          sentence: 'Now two servers believe that they are the head: n1 in epoch 1, and n2 in epoch 3.',
          highlights: ['n1', 'n2'],
          when: replicasHaveFields('n2', { role: 'head', epoch: 3 }),
          claims: [replicasHaveFields('n1', { role: 'head', epoch: 1 })],
        }),
        createStop({
          sentence: 'Client 2 writes x = B at the old head, which passes the write on with epoch 1.',
          highlights: ['n1', 'n1>n2'],
          when: replicasHaveKeyVersions('n1', 'B dirty, A clean'),
          claims: [messageIsInFlight('n1>n2', 'append'), replicasHaveFields('n1', { epoch: 1 })],
        }),
        createStop({
          sentence:
            'n2 has refused the message, because its epoch is old. So the old head cannot commit anything.',
          highlights: ['n2'],
          when: negateCondition(messageIsInFlight('n1>n2', 'append')),
          claims: [replicasHaveKeyVersions('n2 n3', 'A clean'), operationHasState('put x=B', 'open')],
        }),
        createStop({
          sentence:
            'Client 2 got no answer from n1, and has tried n2. The real chain has committed the write.',
          highlights: ['client-2', 'n2'],
          when: operationHasState('put x=B', 'ok'),
          claims: [replicasHaveKeyVersions('n2 n3', 'B clean')],
        }),
        createStop({
          sentence: 'At last the news of epoch 3 reaches n1, and n1 knows that it was removed.',
          highlights: ['n1'],
          when: replicasHaveFields('n1', { role: 'removed', epoch: 3 }),
          claims: [isLinearizable],
        }),
      ],
    }),
    createBoardScenario({
      id: 'slow-member',
      title: 'A slow member, and what the manager does about it',
      watch: ['How long does a write take with n2, and how long without it?'],
      outcome: 'The manager removes n2 after a few seconds, and writes are fast again.',
      actions: SLOW_MEMBER_ACTIONS,
      untilMs: SCENARIO_START_MS + 9000,
      stops: [
        createStop({
          sentence:
            'The links between n2 and its neighbours become ten times slower. No server is dead, and no message is lost.',
          highlights: ['n2'],
          when: linkHasFault('n1>n2', 'slow'),
          claims: [linkHasFault('n2>n3', 'slow'), operationLatencyInRange('put x=A', [0, 200])],
        }),
        createStop({
          sentence:
            'Writing A took less than 0.2 seconds. Writing B took more than 0.3 seconds, because no write can skip n2.',
          highlights: ['client-1', 'n2'],
          when: operationHasState('put x=B', 'ok'),
          claims: [
            operationLatencyInRange('put x=A', [0, 200]),
            operationLatencyInRange('put x=B', [300, 1500]),
          ],
        }),
        createStop({
          sentence:
            'The servers measure their links with small test messages. n1 and n3 have reported that n2 answers slowly.',
          highlights: ['n1', 'n3'],
          when: allConditionsHold(
            znodeMatches('health/n1', SLOW_TO_N2),
            znodeMatches('health/n3', SLOW_TO_N2),
          ),
          claims: [replicasHaveFields('n1 n2 n3', { epoch: 1 })],
        }),
        createStop({
          sentence:
            'The delay has lasted for seconds, and the chain would be much faster without n2. So the manager marks n2 as leaving.',
          highlights: ['n2'],
          when: replicasHaveFields('n2', { leaving: true }),
          // The links became slow at 900 ms, so this is at least two seconds later.
          claims: [({ atMs }) => atMs >= SCENARIO_START_MS + 2900, chainHasMembers('n1 n2 n3')],
        }),
        createStop({
          sentence:
            'The manager has removed n2. It may join again after ten seconds at the earliest, if its links are fast by then.',
          highlights: ['n1', 'n3'],
          when: replicasHaveFields('n1 n3', { epoch: 3 }),
          claims: [
            chainHasMembers('n1 n3'),
            znodeMatches('probations', /"server":"n2","cause":"slow".*"lengthMs":10000/),
          ],
        }),
        createStop({
          sentence:
            'Writing C took less than 0.2 seconds. The price is that only two servers have this value.',
          highlights: ['client-1'],
          when: operationHasState('put x=C', 'ok'),
          claims: [
            operationLatencyInRange('put x=C', [0, 200]),
            replicasHaveKeyVersions('n3', 'C clean'),
            negateCondition(replicasHaveKeyVersions('n2', 'C clean')),
            isLinearizable,
          ],
        }),
      ],
    }),
  ],
}
