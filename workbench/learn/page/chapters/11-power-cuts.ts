import { ruleTitle } from '../board/rules.ts'
import type { StopCondition } from '../board/stop.ts'
import {
  COORDINATOR_NAMES,
  SCENARIO_START_MS,
  timedAction,
  timedGetAction,
  timedPutAction,
  timedRestartAction,
} from './actions.ts'
import type { Chapter } from './chapter.ts'
import { createBoardScenario } from './create-scenario.ts'
import {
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
 * The disks are slow, so that the reader can see the time before a write is durable. The clients have no
 * sessions, so the log holds only the writes of the scenario, and no client repeats a write.
 * `sessionTimeoutMs` is about other sessions: those that the coordinators keep.
 */
const SLOW_DISKS = { fsyncMs: 200, sessionTimeoutMs: 2000, exactlyOnce: false }

/** The writes are over five seconds apart, so that the first is on the disks in every durability mode. */
const ACTIONS = [
  timedPutAction(0, 'client-1', 'x', 'A'),
  timedPutAction(6000, 'client-1', 'x', 'B'),
  timedAction(6150, { type: 'blackout' }),
  ...COORDINATOR_NAMES.map((coordinator) => timedRestartAction(7000, coordinator)),
  ...['n1', 'n2', 'n3'].map((server) => timedRestartAction(7000, server)),
  timedGetAction(17_000, 'client-2', 'x'),
]

const chainHasAtLeastTwoMembers: StopCondition = ({ configs }) => (configs[0]?.members.length ?? 0) >= 2

/** The write of A has seq 1, and the write of B has seq 2. */
const noServerHasSecondWrite: StopCondition = ({ servers }) =>
  servers.every(({ replicas }) => replicas.every(({ last }) => last < 2))

export const POWER_CUTS_CHAPTER: Chapter = {
  id: '11-power-cuts',
  number: 11,
  title: 'Power cuts and durability',
  summary:
    'Replication protects against machines that fail one by one. A power cut can stop all of them at once.',
  question: {
    text: 'x = A was written some time ago, and has reached a disk. A write x = B is acknowledged when it has arrived at every server, but is on no disk yet. Then all servers lose their power at once, and start again. What does a read return?',
    choices: [
      'A, the value before',
      'B, because three servers had it',
      'B, after the servers have compared their data',
    ],
    answer: 0,
    picturedAt: 1,
    because:
      'All three servers have lost their memory. Copies only help against failures that come one by one.',
  },
  scenarios: [
    createBoardScenario({
      id: 'memory',
      title: 'In memory only',
      watch: ['When does the client get its answer, and when does the power fail?'],
      outcome: 'The acknowledged write is lost. The reader gets A, which is not linearizable.',
      options: { ...SLOW_DISKS, durability: 'memory', seed: 2 },
      actions: ACTIONS,
      fromMs: SCENARIO_START_MS + 5900,
      untilMs: SCENARIO_START_MS + 20_000,
      expect: { verdict: 'not-linearizable' },
      stops: [
        createStop({
          sentence: 'x is A everywhere. In this run, a write does not wait for any disk.',
          highlights: ['n1', 'n2', 'n3'],
          when: replicasHaveKeyVersions('n1 n2 n3', 'A clean'),
        }),
        createStop({
          sentence:
            'Client 1 has written x = B, and has its answer. All three servers have the value in their memory.',
          highlights: ['client-1'],
          when: operationHasState('put x=B', 'ok'),
          claims: [replicasHaveKeyVersions('n1 n2 n3', 'B clean')],
        }),
        createStop({
          sentence: 'The power fails for all machines at once.',
          highlights: ['n1', 'n2', 'n3'],
          when: processesAreDown('n1 n2 n3'),
          claims: [processesAreDown(COORDINATOR_NAMES.join(' '))],
        }),
        createStop({
          sentence: 'The servers start again with what their disks hold. None of them has B.',
          highlights: ['n1', 'n2', 'n3'],
          when: replicasHaveFields('n1 n2 n3', { serving: false }),
          claims: [noServerHasSecondWrite],
        }),
        createStop({
          sentence:
            'The chain starts again when two servers are back, and client 2 reads A. An acknowledged write is lost.',
          highlights: ['client-1', 'client-2'],
          when: operationReturnedValue('get x', 'A'),
          claims: [checkerBlamesOperations('put x=B', 'get x'), chainHasAtLeastTwoMembers],
        }),
      ],
    }),
    createBoardScenario({
      id: 'before-disk',
      title: ruleTitle('ack-before-durable'),
      watch: [
        'Where are the marks last, durable and commit when the client gets its answer?',
        'What does the observer report, and when?',
      ],
      outcome: 'The observer reports a broken invariant, AckAfterDurable, although no server has failed.',
      options: { fsyncMs: 500, exactlyOnce: false, mutant: 'ack-before-durable' },
      actions: [timedPutAction(0, 'client-1', 'x', 'A')],
      fromMs: SCENARIO_START_MS - 100,
      untilMs: SCENARIO_START_MS + 2000,
      expect: { verdict: 'linearizable', violations: ['AckAfterDurable'] },
      stops: [
        createStop({
          sentence:
            'The disks are slow, and in this run the tail does not wait for them. Client 1 writes x = A.',
          highlights: ['client-1'],
          when: operationHasState('put x=A', 'open'),
        }),
        createStop({
          sentence:
            'Every server has the write in its memory (last 1), and none has it on its disk (durable 0).',
          highlights: ['n1', 'n2', 'n3'],
          when: replicasHaveFields('n3', { last: 1 }),
          claims: [replicasHaveFields('n1 n2 n3', { last: 1, durable: 0 })],
        }),
        createStop({
          sentence: 'The tail commits the write too early: commit is 1, while durable is still 0.',
          highlights: ['n3'],
          when: replicasHaveFields('n3', { commit: 1 }),
          claims: [replicasHaveFields('n3', { durable: 0 }), violatesInvariant('AckAfterDurable')],
        }),
        createStop({
          sentence: 'Client 1 has its answer. A power cut at this moment would lose an acknowledged write.',
          highlights: ['client-1'],
          when: operationHasState('put x=A', 'ok'),
          claims: [replicasHaveFields('n1 n2 n3', { durable: 0 })],
        }),
        createStop({
          sentence:
            'The disks have caught up. No client has noticed the mistake, but only because the power stayed on.',
          highlights: ['n1', 'n2', 'n3'],
          when: replicasHaveFields('n1 n2 n3', { durable: 1 }),
          claims: [isLinearizable],
        }),
      ],
    }),
    createBoardScenario({
      id: 'after-disk',
      title: 'Acknowledge after the disk',
      watch: ['The mark last moves first, then durable, then commit.', 'The chain starts again by itself.'],
      outcome: 'The write is not acknowledged yet when the power fails. No acknowledged write is lost.',
      options: SLOW_DISKS,
      actions: ACTIONS,
      fromMs: SCENARIO_START_MS + 5900,
      untilMs: SCENARIO_START_MS + 20_000,
      stops: [
        createStop({
          sentence:
            'x is A on every disk. In this run, the tail commits a write only when all disks have it.',
          highlights: ['n1', 'n2', 'n3'],
          when: replicasHaveKeyVersions('n1 n2 n3', 'A clean'),
          claims: [replicasHaveFields('n1 n2 n3', { durable: 1 })],
        }),
        createStop({
          sentence:
            'Client 1 writes x = B. Every server has it in its memory (last 2), but the tail waits for the disks (durable 1).',
          highlights: ['n3'],
          when: replicasHaveKeyVersions('n1 n2 n3', 'B dirty, A clean'),
          claims: [replicasHaveFields('n1 n2 n3', { last: 2, durable: 1 })],
        }),
        createStop({
          sentence:
            'The power fails for all machines. Client 1 gets no ok, so it knows that its write may be lost.',
          highlights: ['client-1'],
          when: operationHasState('put x=B', 'unknown'),
          claims: [processesAreDown('n1 n2 n3')],
        }),
        createStop({
          sentence:
            'The servers start again with what their disks hold. All have the acknowledged A, and none has B.',
          highlights: ['n1', 'n2', 'n3'],
          when: replicasHaveFields('n1 n2 n3', { serving: false }),
          claims: [replicasHaveFields('n1 n2 n3', { last: 1 })],
        }),
        createStop({
          sentence:
            'The chain starts again when two servers are back, and client 2 reads A. This is correct: B was never acknowledged.',
          highlights: ['client-2'],
          when: operationReturnedValue('get x', 'A'),
          claims: [isLinearizable, chainHasAtLeastTwoMembers],
        }),
      ],
    }),
  ],
}
