import { ruleTitle } from '../board/rules.ts'
import {
  COORDINATOR_NAMES,
  SCENARIO_START_MS,
  timedCrashAction,
  timedGetAction,
  timedLinkSlowdownAction,
  timedPutAction,
  timedRestartAction,
} from './actions.ts'
import type { Chapter } from './chapter.ts'
import { createBoardScenario } from './create-scenario.ts'
import {
  chainHasMembers,
  checkerBlamesOperations,
  createStop,
  isLinearizable,
  operationHasState,
  operationReturnedValue,
  processesAreDown,
  replicasHaveFields,
  replicasHaveKeyVersions,
  violatesInvariant,
} from './stop-conditions.ts'

/**
 * n3 rejoins the chain. n3 receives the new configuration immediately, but n1 and n2 receive it a second
 * later. The links between n2 and n3 are slow too.
 */
const ACTIONS = [
  timedPutAction(0, 'client-1', 'x', 'A'),
  timedCrashAction(1000, 'n3'),
  timedPutAction(8000, 'client-1', 'x', 'B'),
  timedRestartAction(10_000, 'n3'),
  timedLinkSlowdownAction(10_000, 'n2', 'n3', 20),
  ...COORDINATOR_NAMES.flatMap((coordinator) => [
    timedLinkSlowdownAction(11_320, coordinator, 'n1', 75),
    timedLinkSlowdownAction(11_320, coordinator, 'n2', 75),
  ]),
  timedLinkSlowdownAction(11_720, 'n3', 'n2', 75),
  timedPutAction(12_370, 'client-1', 'x', 'C'),
  timedGetAction(12_620, 'client-2', 'x', 'n3'),
  timedGetAction(18_000, 'client-2', 'x', 'n3'),
]

/** This seed lets the manager make n3 a member just after the links of n1 and n2 have become slow. */
const SEED = 3

/** Both scenarios of this chapter have these stops. */
const SHARED_STOPS = [
  createStop({
    sentence: 'n3 has died and was removed. Since then, n1 and n2 have committed x = B without it.',
    highlights: ['n3'],
    when: operationHasState('put x=B', 'ok'),
    claims: [processesAreDown('n3'), chainHasMembers('n1 n2'), replicasHaveKeyVersions('n1 n2', 'B clean')],
  }),
  createStop({
    sentence: 'n3 is back, with the old value A. The manager lets it join behind the tail.',
    highlights: ['coordinators', 'n3'],
    when: replicasHaveFields('n3', { role: 'joining' }),
    claims: [replicasHaveKeyVersions('n3', 'A clean')],
  }),
  createStop({
    sentence: 'n3 has copied from n2 what it had missed.',
    highlights: ['n2', 'n3'],
    when: replicasHaveKeyVersions('n3', 'B clean'),
    claims: [replicasHaveFields('n3', { role: 'joining' })],
  }),
]

export const JOINING_A_CHAIN_CHAPTER: Chapter = {
  id: '10-joining',
  number: 10,
  title: 'Joining, the handoff, and the flag serving',
  summary: 'A new server must have all data before it may answer.',
  question: {
    text: 'n3 has copied everything, and a new configuration makes it a member. n3 knows this at once, but n1 and n2 do not know it yet. A client writes x = C through n1 and n2, and the answer is ok. Then a client reads x at n3, which answers reads as soon as it is a member. What does it get?',
    choices: ['C, because n3 has copied everything', 'a refusal', 'B, the value before'],
    answer: 2,
    picturedAt: 3,
    because:
      'n1 and n2 obey the configuration that they know, so they correctly commit without n3. But n3 believes that it is the tail, and that no write can commit without it.',
  },
  scenarios: [
    createBoardScenario({
      id: 'no-handoff',
      title: ruleTitle('no-handoff'),
      watch: [
        'Which epochs do n1, n2 and n3 know when the write is acknowledged?',
        'What does n3 have when it answers?',
      ],
      outcome: 'n3 answers B, although C was acknowledged before. This is not linearizable.',
      options: { seed: SEED, mutant: 'no-handoff' },
      actions: ACTIONS,
      fromMs: SCENARIO_START_MS + 9500,
      untilMs: SCENARIO_START_MS + 20_000,
      expect: { verdict: 'not-linearizable', violations: ['UpdatePropagation'] },
      stops: [
        ...SHARED_STOPS,
        createStop({
          sentence:
            'Epoch 5 makes n3 the tail, and in this run it serves at once. n2 is still in epoch 4, in which n2 is the tail.',
          highlights: ['n2', 'n3'],
          when: replicasHaveFields('n3', { role: 'tail', epoch: 5, serving: true }),
          claims: [replicasHaveFields('n2', { role: 'tail', epoch: 4 })],
        }),
        createStop({
          sentence: 'Client 1 writes x = C, and n2 commits it without n3.',
          highlights: ['n2', 'n3'],
          when: replicasHaveKeyVersions('n2', 'C clean'),
          claims: [replicasHaveKeyVersions('n3', 'B clean'), violatesInvariant('UpdatePropagation')],
        }),
        createStop({
          sentence: 'Client 1 has its answer. Now client 2 reads x at n3, where B is clean.',
          highlights: ['client-2', 'n3'],
          when: operationHasState('get x at n3', 'open'),
          claims: [operationHasState('put x=C', 'ok'), replicasHaveKeyVersions('n3', 'B clean')],
        }),
        createStop({
          sentence: 'n3 answers B, although the write of C had ended before the read began.',
          highlights: ['client-1', 'client-2'],
          when: operationReturnedValue('get x at n3', 'B'),
          claims: [checkerBlamesOperations('put x=C', 'get x at n3')],
        }),
      ],
    }),
    createBoardScenario({
      id: 'handoff',
      title: 'With the handoff',
      watch: [
        'n3 is joining at first, then a member that does not serve, then a member that serves.',
        'The epoch changes with each step.',
      ],
      outcome: 'n3 refuses reads until it has everything. Then it answers C.',
      options: { seed: SEED },
      actions: ACTIONS,
      fromMs: SCENARIO_START_MS + 9500,
      untilMs: SCENARIO_START_MS + 20_000,
      stops: [
        ...SHARED_STOPS,
        createStop({
          sentence:
            'Epoch 5 makes n3 the tail, but it does not serve yet. It waits for n2, which is still in epoch 4.',
          highlights: ['n2', 'n3'],
          when: replicasHaveFields('n3', { role: 'tail', epoch: 5, serving: false }),
          claims: [replicasHaveFields('n2', { epoch: 4 })],
        }),
        createStop({
          sentence: 'Client 1 has written x = C, and n2 has committed it without n3.',
          highlights: ['client-1', 'n2'],
          when: operationHasState('put x=C', 'ok'),
          claims: [replicasHaveKeyVersions('n2', 'C clean'), replicasHaveKeyVersions('n3', 'B clean')],
        }),
        createStop({
          sentence: 'Client 2 has asked n3 for x. n3 has refused, so its old value does no harm.',
          highlights: ['client-2', 'n3'],
          when: operationHasState('get x at n3', 'failed'),
          claims: [replicasHaveKeyVersions('n3', 'B clean')],
        }),
        createStop({
          sentence:
            'n2 has learnt of epoch 5, and has sent n3 all that it committed. Only now does n3 serve.',
          highlights: ['n2', 'n3'],
          when: replicasHaveFields('n3', { serving: true }),
          claims: [
            replicasHaveKeyVersions('n3', 'C clean'),
            replicasHaveFields('n2', { role: 'middle', epoch: 5 }),
          ],
        }),
        createStop({
          sentence: 'Client 2 asks n3 again, and gets C.',
          highlights: ['client-2', 'n3'],
          when: operationReturnedValue('get x at n3', 'C'),
          claims: [isLinearizable],
        }),
      ],
    }),
  ],
}
