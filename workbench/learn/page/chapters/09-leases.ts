import {
  COORDINATOR_NAMES,
  SCENARIO_START_MS,
  timedGetAction,
  timedLinkCutAction,
  timedPutAction,
} from './actions.ts'
import type { Chapter } from './chapter.ts'
import { createBoardScenario } from './create-scenario.ts'
import {
  chainHasMembers,
  checkerBlamesOperations,
  isLinearizable,
  linkHasFault,
  messageIsInFlight,
  negateCondition,
  operationHasState,
  operationReturnedValue,
  replicasHaveFields,
  replicasHaveKeyVersions,
  serversHaveLease,
  stopWhen,
  violatesInvariant,
} from './stop-conditions.ts'

/** n2 is cut off from all processes except client-2. */
const story = [
  timedPutAction(0, 'client-1', 'x', 'A'),
  ...['n1', 'n3', 'client-1', ...COORDINATOR_NAMES].map((other) => timedLinkCutAction(1000, 'n2', other)),
  timedPutAction(6000, 'client-1', 'x', 'B'),
  timedGetAction(7000, 'client-2', 'x', 'n2'),
]

const CUT_OFF = stopWhen(
  'n2 is cut off from the other servers and from the coordinators. Only client 2 still reaches it.',
  'n2',
  linkHasFault('n2>n1', 'cut'),
  linkHasFault('n2>n3', 'cut'),
  linkHasFault('n2>coordinator-1', 'cut'),
  negateCondition(linkHasFault('client-2>n2', 'cut')),
)
const WRITTEN = stopWhen(
  'Client 1 has written x = B through n1 and n3. At n2, the old value A still looks clean.',
  'client-1 n2',
  operationHasState('put x=B', 'ok'),
  replicasHaveKeyVersions('n1 n3', 'B clean'),
  replicasHaveKeyVersions('n2', 'A clean'),
)

export const LEASES_CHAPTER: Chapter = {
  id: '09-leases',
  number: 9,
  title: 'The deposed replica, and leases',
  summary:
    'A server that was removed may not know it. It has to stop answering by itself, before the chain continues without it.',
  question: {
    text: 'Only client 2 can still reach n2, which has been removed from the chain and does not know it. Client 1 writes x = B, and the answer is ok. Then client 2 reads x at n2. Without leases, what does it get?',
    choices: ['B', 'A', 'a refusal, because n2 is no longer a member'],
    answer: 1,
    picturedAt: 2,
    because:
      'x = A is clean at n2, and n2 cannot know that there is a newer version. The epoch does not help, because the read needs no other server.',
  },
  scenarios: [
    createBoardScenario({
      id: 'no-lease',
      title: 'No lease',
      watch: ['The new epoch, which n2 does not know.', 'The read at n2.'],
      outcome: 'n2 answers A, although B was acknowledged before. This is not linearizable.',
      options: { mutant: 'no-lease-check' },
      actions: story,
      untilMs: SCENARIO_START_MS + 18_000,
      expect: { verdict: 'not-linearizable', violations: ['ReadUnderLease'] },
      stops: [
        stopWhen(
          'x is A everywhere. In this run, a server answers the read of a clean key without checking its lease.',
          'n1 n2 n3',
          replicasHaveKeyVersions('n1 n2 n3', 'A clean'),
        ),
        CUT_OFF,
        stopWhen(
          'The manager removes the silent n2. No message can tell n2, so it believes that it is still the middle.',
          'coordinators n2',
          chainHasMembers('n1 n3'),
          replicasHaveFields('n2', { role: 'middle', epoch: 1 }),
        ),
        WRITTEN,
        stopWhen(
          'Client 2 reads x at n2. The key is clean, so n2 answers by itself, although it is no longer a member.',
          'n2 n2>client-2',
          violatesInvariant('ReadUnderLease'),
          operationHasState('get x at n2', 'open'),
          replicasHaveKeyVersions('n2', 'A clean'),
        ),
        stopWhen(
          'Client 2 gets A, although the write of B had ended before its read began.',
          'client-1 client-2',
          operationReturnedValue('get x at n2', 'A'),
          checkerBlamesOperations('put x=B', 'get x at n2'),
        ),
      ],
    }),
    createBoardScenario({
      id: 'lease',
      title: 'With leases',
      watch: ['The bar of n2 shows its lease, which ends before the new epoch begins.'],
      outcome: 'n2 does not answer. The read ends without an answer, and no client sees A again.',
      actions: story,
      untilMs: SCENARIO_START_MS + 18_000,
      stops: [
        stopWhen(
          'The bar of a server is its lease. It may answer reads by itself only while the lease lasts.',
          'n1 n2 n3',
          serversHaveLease('n1 n2 n3'),
        ),
        CUT_OFF,
        stopWhen(
          'n2 could not renew its lease, and the lease has ended. n2 knows this from its own clock.',
          'n2',
          negateCondition(serversHaveLease('n2')),
          chainHasMembers('n1 n2 n3'),
          serversHaveLease('n1 n3'),
        ),
        stopWhen(
          'The manager removes n2 only now, after the end of the lease.',
          'coordinators n2',
          chainHasMembers('n1 n3'),
          negateCondition(serversHaveLease('n2')),
        ),
        WRITTEN,
        stopWhen(
          'Client 2 reads x at n2. Without a lease, n2 must ask the chain first. Its request, the barrier, cannot get through.',
          'n2 client-2',
          replicasHaveFields('n2', { waitingReads: 1 }),
          messageIsInFlight('n2>n1', 'barrier'),
          linkHasFault('n2>n1', 'cut'),
        ),
        stopWhen(
          'The read ends without an answer. Client 2 may try another server, and it has never seen the old value.',
          'client-2',
          operationHasState('get x at n2', 'failed'),
          isLinearizable,
        ),
      ],
    }),
  ],
}
