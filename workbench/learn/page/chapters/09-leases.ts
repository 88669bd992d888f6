import { ruleTitle } from '../board/rules.ts'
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
  createStop,
  isLinearizable,
  linkHasFault,
  messageIsInFlight,
  negateCondition,
  operationHasState,
  operationReturnedValue,
  replicasHaveFields,
  replicasHaveKeyVersions,
  serversHaveLease,
  violatesInvariant,
} from './stop-conditions.ts'

/** n2 is cut off from all processes except client-2. */
const ACTIONS = [
  timedPutAction(0, 'client-1', 'x', 'A'),
  ...['n1', 'n3', 'client-1', ...COORDINATOR_NAMES].map((other) => timedLinkCutAction(1000, 'n2', other)),
  timedPutAction(6000, 'client-1', 'x', 'B'),
  timedGetAction(7000, 'client-2', 'x', 'n2'),
]

const CUT_OFF_STOP = createStop({
  sentence: 'n2 is cut off from the other servers and from the coordinators. Only client 2 still reaches it.',
  highlights: ['n2'],
  when: linkHasFault('n2>n1', 'cut'),
  claims: [
    linkHasFault('n2>n3', 'cut'),
    linkHasFault('n2>coordinator-1', 'cut'),
    negateCondition(linkHasFault('client-2>n2', 'cut')),
  ],
})
const WRITE_DONE_STOP = createStop({
  sentence: 'Client 1 has written x = B through n1 and n3. At n2, the old value A still looks clean.',
  highlights: ['client-1', 'n2'],
  when: operationHasState('put x=B', 'ok'),
  claims: [replicasHaveKeyVersions('n1 n3', 'B clean'), replicasHaveKeyVersions('n2', 'A clean')],
})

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
      title: ruleTitle('no-lease-check'),
      watch: ['The new epoch, which n2 does not know.', 'The read at n2.'],
      outcome: 'n2 answers A, although B was acknowledged before. This is not linearizable.',
      options: { mutant: 'no-lease-check' },
      actions: ACTIONS,
      untilMs: SCENARIO_START_MS + 18_000,
      expect: { verdict: 'not-linearizable', violations: ['ReadUnderLease'] },
      stops: [
        createStop({
          sentence:
            'x is A everywhere. In this run, a server answers the read of a clean key without checking its lease.',
          highlights: ['n1', 'n2', 'n3'],
          when: replicasHaveKeyVersions('n1 n2 n3', 'A clean'),
        }),
        CUT_OFF_STOP,
        createStop({
          sentence:
            'The manager removes the silent n2. No message can tell n2, so it believes that it is still the middle.',
          highlights: ['coordinators', 'n2'],
          when: chainHasMembers('n1 n3'),
          claims: [replicasHaveFields('n2', { role: 'middle', epoch: 1 })],
        }),
        WRITE_DONE_STOP,
        createStop({
          sentence:
            'Client 2 reads x at n2. The key is clean, so n2 answers by itself, although it is no longer a member.',
          highlights: ['n2', 'n2>client-2'],
          when: violatesInvariant('ReadUnderLease'),
          claims: [operationHasState('get x at n2', 'open'), replicasHaveKeyVersions('n2', 'A clean')],
        }),
        createStop({
          sentence: 'Client 2 gets A, although the write of B had ended before its read began.',
          highlights: ['client-1', 'client-2'],
          when: operationReturnedValue('get x at n2', 'A'),
          claims: [checkerBlamesOperations('put x=B', 'get x at n2')],
        }),
      ],
    }),
    createBoardScenario({
      id: 'lease',
      title: 'With leases',
      watch: ['The bar of n2 shows its lease, which ends before the new epoch begins.'],
      outcome: 'n2 does not answer. The read ends without an answer, and no client sees A again.',
      actions: ACTIONS,
      untilMs: SCENARIO_START_MS + 18_000,
      stops: [
        createStop({
          sentence:
            'The bar of a server is its lease. It may answer reads by itself only while the lease lasts.',
          highlights: ['n1', 'n2', 'n3'],
          when: serversHaveLease('n1 n2 n3'),
        }),
        CUT_OFF_STOP,
        createStop({
          sentence:
            'n2 could not renew its lease, and the lease has ended. n2 knows this from its own clock.',
          highlights: ['n2'],
          when: negateCondition(serversHaveLease('n2')),
          claims: [chainHasMembers('n1 n2 n3'), serversHaveLease('n1 n3')],
        }),
        createStop({
          sentence: 'The manager removes n2 only now, after the end of the lease.',
          highlights: ['coordinators', 'n2'],
          when: chainHasMembers('n1 n3'),
          claims: [negateCondition(serversHaveLease('n2'))],
        }),
        WRITE_DONE_STOP,
        createStop({
          sentence:
            'Client 2 reads x at n2. Without a lease, n2 must ask the chain first. Its request, the barrier, cannot get through.',
          highlights: ['n2', 'client-2'],
          when: replicasHaveFields('n2', { waitingReads: 1 }),
          claims: [messageIsInFlight('n2>n1', 'barrier'), linkHasFault('n2>n1', 'cut')],
        }),
        createStop({
          sentence:
            'The read ends without an answer. Client 2 may try another server, and it has never seen the old value.',
          highlights: ['client-2'],
          when: operationHasState('get x at n2', 'failed'),
          claims: [isLinearizable],
        }),
      ],
    }),
  ],
}
