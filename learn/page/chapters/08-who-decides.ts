import type { Fact } from '../board/stop.ts'
import { BEGIN_MS, COORDINATORS, cut, put, slowLink } from './actions.ts'
import type { Chapter } from './chapter.ts'
import {
  all,
  chainIs,
  has,
  hasLease,
  is,
  isDown,
  isLinearizable,
  linkIs,
  not,
  op,
  stop,
  took,
  travels,
} from './facts.ts'
import { board } from './scene.ts'

/**
 * n1 is cut off from the coordinators, loses its session, and is removed from the chain. n1 and client-2
 * still believe that n1 is the head. The replies from n2, which would tell n1 otherwise, are slow.
 */
const oldHead = [
  put(0, 'client-2', 'x', 'A'),
  slowLink(800, 'n2', 'n1', 300),
  ...COORDINATORS.flatMap((each) => [cut(900, 'n1', each), cut(900, 'client-2', each)]),
  put(6000, 'client-2', 'x', 'B'),
]

/** Both links of n2 become slow in both directions. No message is lost. */
const slowMember = [
  put(0, 'client-1', 'x', 'A'),
  ...['n1', 'n3'].flatMap((other) => [slowLink(900, other, 'n2', 10), slowLink(900, 'n2', other, 10)]),
  put(1500, 'client-1', 'x', 'B'),
  put(8000, 'client-1', 'x', 'C'),
]

/** True if the coordinators store a matching text at this path below `/catenary`. */
const stored =
  (wanted: string, pattern: RegExp): Fact =>
  ({ znodes }) =>
    znodes.some(({ path, data }) => path === `/catenary/${wanted}` && pattern.test(data))

/** Matches a health report in which a round trip to n2 takes 200 to 999 ms. */
const SLOW_TO_N2 = /"n2":\{[^}]*"roundTripMs":[2-9]\d\d,/

export const WHO_DECIDES: Chapter = {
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
    because:
      'The neighbours report that their link does not work, and the manager removes one of them. It does not matter which one was at fault.',
  },
  scenarios: [
    board({
      id: 'broken-link',
      title: 'A broken link inside the chain',
      watch: ['All servers are alive.', 'Which server is missing in the new epoch?'],
      outcome: 'The new epoch has one member less, and the write is answered.',
      options: { exactlyOnce: true },
      actions: [put(0, 'client-1', 'x', 'A'), cut(900, 'n1', 'n2'), put(4000, 'client-1', 'x', 'B')],
      untilMs: BEGIN_MS + 12_000,
      stops: [
        stop(
          'Three coordinators stand above the chain. One of them is the manager, which decides who is a member.',
          'coordinators',
          ({ coordinators }) => coordinators.filter(({ manages }) => manages).length === 1,
          chainIs('n1 n2 n3'),
        ),
        stop(
          'The link between n1 and n2 breaks. Both servers are alive, and both still reach the coordinators.',
          'n1 n2',
          linkIs('n1>n2', 'cut'),
          linkIs('n2>n1', 'cut'),
          hasLease('n1 n2 n3'),
        ),
        stop(
          'Client 1 writes x = B. The write reaches the head, and cannot go further.',
          'n1 client-1',
          has('n1', 'B dirty, A clean'),
          has('n2 n3', 'A clean'),
        ),
        stop(
          'The broken link was reported to the manager. It removes n2, although n2 is healthy.',
          'coordinators n2',
          chainIs('n1 n3'),
          hasLease('n2'),
        ),
        stop(
          'Each decision has a number, its epoch. n1 and n3 have learnt of epoch 3 (e3), in which they are neighbours.',
          'n1 n3',
          is('n1 n3', { epoch: 3 }),
          chainIs('n1 n3'),
        ),
        stop(
          'The write has passed through the shorter chain, and client 1 has its answer.',
          'client-1',
          op('put x=B', 'ok'),
          has('n1 n3', 'B clean'),
          isLinearizable,
        ),
      ],
    }),
    board({
      id: 'old-head',
      title: 'The message of an old head',
      watch: [
        'There are two heads: compare the epochs of n1 and n2 before the write arrives.',
        'What does n2 answer to the message of epoch 1?',
      ],
      outcome:
        'For a while there are two heads, with different epochs. n2 refuses what n1 sends, the client tries n2, and n1 learns that it is no longer a member.',
      options: { exactlyOnce: true },
      actions: oldHead,
      untilMs: BEGIN_MS + 16_000,
      stops: [
        stop(
          'n1 is the head in epoch 1 (e1). Now n1 and client 2 lose their links to the coordinators.',
          'n1 client-2',
          linkIs('n1>coordinator-1', 'cut'),
          linkIs('client-2>coordinator-1', 'cut'),
          is('n1', { role: 'head', epoch: 1 }),
        ),
        stop(
          'The coordinators have heard nothing from n1 for some seconds, so the manager removes it.',
          'coordinators n1',
          chainIs('n2 n3'),
          not(isDown('n1')),
        ),
        stop(
          'Now two servers believe that they are the head: n1 in epoch 1, and n2 in epoch 3.',
          'n1 n2',
          is('n2', { role: 'head', epoch: 3 }),
          is('n1', { role: 'head', epoch: 1 }),
        ),
        stop(
          'Client 2 writes x = B at the old head, which passes the write on with epoch 1.',
          'n1 n1>n2',
          has('n1', 'B dirty, A clean'),
          travels('n1>n2', 'append'),
          is('n1', { epoch: 1 }),
        ),
        stop(
          'n2 has refused the message, because its epoch is old. So the old head cannot commit anything.',
          'n2',
          not(travels('n1>n2', 'append')),
          has('n2 n3', 'A clean'),
          op('put x=B', 'open'),
        ),
        stop(
          'Client 2 got no answer from n1, and has tried n2. The real chain has committed the write.',
          'client-2 n2',
          op('put x=B', 'ok'),
          has('n2 n3', 'B clean'),
        ),
        stop(
          'At last the news of epoch 3 reaches n1, and n1 knows that it was removed.',
          'n1',
          is('n1', { role: 'removed', epoch: 3 }),
          isLinearizable,
        ),
      ],
    }),
    board({
      id: 'slow-member',
      title: 'A slow member, and what the manager does about it',
      watch: ['How long does a write take with n2, and how long without it?'],
      outcome: 'The manager removes n2 after a few seconds, and writes are fast again.',
      actions: slowMember,
      untilMs: BEGIN_MS + 9000,
      stops: [
        stop(
          'The links between n2 and its neighbours become ten times slower. No server is dead, and no message is lost.',
          'n2',
          linkIs('n1>n2', 'slow'),
          linkIs('n2>n3', 'slow'),
          took('put x=A', [0, 200]),
        ),
        stop(
          'Writing A took less than 0.2 seconds. Writing B took more than 0.5 seconds, because no write can skip n2.',
          'client-1 n2',
          op('put x=B', 'ok'),
          took('put x=A', [0, 200]),
          took('put x=B', [500, 1500]),
        ),
        stop(
          'The servers measure their links with small test messages. n1 and n3 have reported that n2 answers slowly.',
          'n1 n3',
          all(stored('health/n1', SLOW_TO_N2), stored('health/n3', SLOW_TO_N2)),
          is('n1 n2 n3', { epoch: 1 }),
        ),
        stop(
          'The delay has lasted for seconds, and the chain would be much faster without n2. So the manager marks n2 as leaving.',
          'n2',
          is('n2', { leaving: true }),
          ({ atMs }) => atMs >= BEGIN_MS + 2900,
          chainIs('n1 n2 n3'),
        ),
        stop(
          'The manager has removed n2. It may join again after ten seconds at the earliest, if its links are fast by then.',
          'n1 n3',
          is('n1 n3', { epoch: 3 }),
          chainIs('n1 n3'),
          stored('probations', /"server":"n2","cause":"slow".*"lengthMs":10000/),
        ),
        stop(
          'Writing C took less than 0.2 seconds. The price is that only two servers have this value.',
          'client-1',
          op('put x=C', 'ok'),
          took('put x=C', [0, 200]),
          has('n1 n3', 'C clean'),
          not(has('n2', 'C clean')),
          isLinearizable,
        ),
      ],
    }),
  ],
}
