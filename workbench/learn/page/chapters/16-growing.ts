import { ruleTitle } from '../board/rules.ts'
import type { StopCondition } from '../board/stop.ts'
import type { KeyView } from '../board/view.ts'
import {
  SCENARIO_START_MS,
  timedAction,
  timedGetAction,
  timedLinkSlowdownAction,
  timedPutAction,
} from './actions.ts'
import type { Chapter } from './chapter.ts'
import { createBoardScenario } from './create-scenario.ts'
import {
  allConditionsHold,
  chainHasMembers,
  checkerBlamesOperations,
  createStop,
  isLinearizable,
  linkHasFault,
  messageIsInFlight,
  operationHasState,
  operationReturnedValue,
  replicasHaveKeyVersions,
  replicasSatisfy,
  violatesInvariant,
} from './stop-conditions.ts'

const TWO_CHAINS = { servers: 4, chains: 2, replicationFactor: 2 }

/**
 * The hash slot (group of keys) that contains x moves to another chain while a client writes x=B. The old
 * chain writes a log entry that gives up the slot. The link from n3 to n4 is slow, so that entry is still
 * uncommitted at n3 when x=B arrives. The link from n3 to n1, which carries the last page of the copy, is
 * slow too. So x=B can commit before the move ends.
 */
const ACTIONS = [
  timedPutAction(0, 'client-1', 'x', 'A'),
  timedAction(1000, { type: 'move-slot', key: 'x' }),
  timedLinkSlowdownAction(1000, 'n3', 'n4', 30),
  timedPutAction(2200, 'client-1', 'x', 'B'),
  timedLinkSlowdownAction(2200, 'n3', 'n1', 35),
  timedGetAction(6000, 'client-2', 'x'),
]

const slotHasState = (names: string, wanted: KeyView['slot'] | 'owned'): StopCondition =>
  replicasSatisfy(names, ({ keys }) => keys.some(({ slot = 'owned' }) => slot === wanted))

/** Both scenarios of this chapter have these stops. */
const SHARED_STOPS = [
  createStop({
    sentence:
      'Keys are grouped into slots. The slot of x belongs to chain c1, and the operator wants to move it to chain c0.',
    highlights: ['n3', 'n4'],
    when: slotHasState('n3 n4', 'owned'),
    claims: [
      chainHasMembers('n1 n2'),
      chainHasMembers('n3 n4'),
      replicasSatisfy('n3 n4', ({ chain }) => chain === 'c1'),
      replicasHaveKeyVersions('n1 n2', ''),
    ],
  }),
  createStop({
    sentence: 'c0 copies x = A from c1, and shows the copy to no client. c1 still serves x.',
    highlights: ['n1'],
    when: slotHasState('n1', 'copy'),
    claims: [replicasHaveKeyVersions('n1', 'A dirty'), slotHasState('n3 n4', 'owned')],
  }),
  createStop({
    sentence:
      'The copy is up to date, so the manager lets n3 append an entry that gives the slot up. It travels slowly to n4.',
    highlights: ['n3'],
    when: slotHasState('n3', 'given up'),
    claims: [linkHasFault('n3>n4', 'slow')],
  }),
]

export const GROWING_THE_CLUSTER_CHAPTER: Chapter = {
  id: '16-growing',
  number: 16,
  title: 'Growing: a slot moves',
  summary: 'The old chain must stop writing a key before the new chain takes its last copy.',
  question: {
    text: 'The key x moves to another chain, which has copied x = A. The old head appends the entry that ends the copying. Before that entry commits, it accepts x = B, and the client gets ok. What does a read return after the move?',
    choices: [
      'B, because the write was acknowledged',
      'A, and B is lost for ever',
      'A, until the new chain has caught up',
    ],
    answer: 1,
    picturedAt: 2,
    because:
      'The new chain copies the log only up to that entry. The write comes after it, and the old chain deletes its keys after the move.',
  },
  scenarios: [
    createBoardScenario({
      id: 'keeps-writing',
      title: ruleTitle('writes-after-giving-up'),
      watch: ['Which servers ever have x = B?'],
      outcome: 'The write of B is acknowledged, and a later read returns A. This is not linearizable.',
      options: { ...TWO_CHAINS, mutant: 'writes-after-giving-up' },
      actions: ACTIONS,
      untilMs: SCENARIO_START_MS + 7000,
      expect: { verdict: 'not-linearizable', violations: ['OneOwner'] },
      stops: [
        ...SHARED_STOPS,
        createStop({
          sentence: 'In this run, a rule is left out: n3 accepts x = B, although it has given the slot up.',
          highlights: ['n3', 'client-1'],
          when: replicasHaveKeyVersions('n3', 'B dirty, A clean'),
          claims: [slotHasState('n3', 'given up')],
        }),
        createStop({
          sentence:
            'The entry that gives the slot up has committed, so n3 tells c0 that the copy is complete. But B is not in it.',
          highlights: ['n3', 'n3>n1'],
          when: messageIsInFlight('n3>n1', 'last page'),
          claims: [
            replicasHaveKeyVersions('n1 n2', 'A clean'),
            replicasHaveKeyVersions('n3', 'B dirty, A clean'),
          ],
        }),
        createStop({
          sentence: 'The manager gives the slot to c0, although the two chains have different values of x.',
          highlights: ['n1', 'n4'],
          when: violatesInvariant('OneOwner'),
          claims: [replicasHaveKeyVersions('n1 n2', 'A clean'), replicasHaveKeyVersions('n4', 'B clean')],
        }),
        createStop({
          sentence: 'c1 has answered the write with ok, and has then deleted x. Now no server can return B.',
          highlights: ['client-1', 'n3', 'n4'],
          when: allConditionsHold(operationHasState('put x=B', 'ok'), replicasHaveKeyVersions('n3 n4', '')),
          claims: [replicasHaveKeyVersions('n1 n2', 'A clean')],
        }),
        createStop({
          sentence:
            'Client 2 reads x, and gets A. An acknowledged write is lost, although no server has failed.',
          highlights: ['client-1', 'client-2'],
          when: operationReturnedValue('get x', 'A'),
          claims: [checkerBlamesOperations('put x=B', 'get x')],
        }),
      ],
    }),
    createBoardScenario({
      id: 'waits',
      title: 'The write waits for the move',
      watch: ['Which chain commits x = B?'],
      outcome: 'The write waits, and then goes to the new chain. The read returns B.',
      options: TWO_CHAINS,
      actions: ACTIONS,
      untilMs: SCENARIO_START_MS + 7000,
      stops: [
        ...SHARED_STOPS,
        createStop({
          sentence:
            'This time, n3 lets the write of B wait. So it is right when it tells c0 that the copy is complete.',
          highlights: ['client-1', 'n3', 'n3>n1'],
          when: messageIsInFlight('n3>n1', 'last page'),
          claims: [operationHasState('put x=B', 'open'), replicasHaveKeyVersions('n1 n2 n3 n4', 'A clean')],
        }),
        createStop({
          sentence: 'The manager has given the slot to c0. Client 1 is still waiting.',
          highlights: ['n1'],
          when: slotHasState('n1', 'owned'),
          claims: [operationHasState('put x=B', 'open')],
        }),
        createStop({
          sentence: 'n3 has refused the write, and client 1 has sent it to the new owner.',
          highlights: ['client-1', 'n1'],
          when: replicasHaveKeyVersions('n1', 'B dirty, A clean'),
        }),
        createStop({
          sentence:
            'Client 2 reads B from c0, and c1 has deleted x. The move has delayed one write, and has lost nothing.',
          highlights: ['client-2'],
          when: operationReturnedValue('get x', 'B'),
          claims: [replicasHaveKeyVersions('n3 n4', ''), operationHasState('put x=B', 'ok'), isLinearizable],
        }),
      ],
    }),
  ],
}
