import { at, BEGIN_MS, COORDINATORS, get, put, restart } from './actions.ts'
import type { Chapter } from './chapter.ts'
import { breaks, contradict, has, is, isDown, isLinearizable, op, returned, stop } from './facts.ts'
import { board } from './scene.ts'

/** Slow disks, so that the reader can see the time before a write is durable. */
const SLOW_DISKS = { fsyncMs: 200, sessionTimeoutMs: 2000 }

/**
 * The second write comes more than five seconds after the first, which a store has then written to its disk.
 */
const story = [
  put(0, 'client-1', 'x', 'A'),
  put(6000, 'client-1', 'x', 'B'),
  at(6150, { type: 'blackout' }),
  ...COORDINATORS.map((coordinator) => restart(7000, coordinator)),
  ...['n1', 'n2', 'n3'].map((server) => restart(7000, server)),
  get(13_000, 'client-2', 'x'),
]

export const POWER_CUTS: Chapter = {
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
    because:
      'All three servers have lost their memory. Copies only help against failures that come one by one.',
  },
  scenarios: [
    board({
      id: 'memory',
      title: 'In memory only',
      watch: ['When does the client get its answer, and when does the power fail?'],
      outcome: 'The acknowledged write is lost. The reader gets A, which is not linearizable.',
      options: { ...SLOW_DISKS, durability: 'memory' },
      actions: story,
      fromMs: BEGIN_MS + 5900,
      untilMs: BEGIN_MS + 16_000,
      expect: { verdict: 'not-linearizable' },
      stops: [
        stop(
          'x is A everywhere. In this run, a write does not wait for any disk.',
          'n1 n2 n3',
          has('n1 n2 n3', 'A clean'),
        ),
        stop(
          'Client 1 has written x = B, and has its answer. All three servers have the value in their memory.',
          'client-1',
          op('put x=B', 'ok'),
          has('n1 n2 n3', 'B clean'),
        ),
        stop(
          'The power fails for all machines at once.',
          'n1 n2 n3',
          isDown('n1 n2 n3'),
          isDown(COORDINATORS.join(' ')),
        ),
        stop(
          'The servers start again with what their disks hold. None of them has B.',
          'n1 n2 n3',
          is('n1 n2 n3', { serving: false }),
          ({ servers }) => servers.every(({ replicas }) => replicas.every(({ last }) => last < 2)),
        ),
        stop(
          'The chain starts again with one server, and client 2 reads A. An acknowledged write is lost.',
          'client-1 client-2',
          returned('get x', 'A'),
          contradict('put x=B', 'get x'),
          ({ configs }) => configs[0]?.members.length === 1,
        ),
      ],
    }),
    board({
      id: 'before-disk',
      title: 'Acknowledge before the disk',
      watch: [
        'Where are the marks last, durable and commit when the client gets its answer?',
        'What does the observer report, and when?',
      ],
      outcome: 'The observer reports a broken rule, AckAfterDurable, although no server has failed.',
      options: { fsyncMs: 400, mutant: 'ack-before-durable' },
      actions: [put(0, 'client-1', 'x', 'A')],
      fromMs: BEGIN_MS - 100,
      untilMs: BEGIN_MS + 2000,
      expect: { verdict: 'linearizable', violations: ['AckAfterDurable'] },
      stops: [
        stop(
          'The disks are slow, and in this run the tail does not wait for them. Client 1 writes x = A.',
          'client-1',
          op('put x=A', 'open'),
        ),
        stop(
          'Every server has the write in its memory (last 1), and none has it on its disk (durable 0).',
          'n1 n2 n3',
          is('n3', { last: 1 }),
          is('n1 n2 n3', { last: 1, durable: 0 }),
        ),
        stop(
          'The tail commits the write too early: commit is 1, while durable is still 0.',
          'n3',
          is('n3', { commit: 1 }),
          is('n3', { durable: 0 }),
          breaks('AckAfterDurable'),
        ),
        stop(
          'Client 1 has its answer. A power cut at this moment would lose an acknowledged write.',
          'client-1',
          op('put x=A', 'ok'),
          is('n1 n2 n3', { durable: 0 }),
        ),
        stop(
          'The disks have caught up. No client has noticed the mistake, but only because the power stayed on.',
          'n1 n2 n3',
          is('n1 n2 n3', { durable: 1 }),
          isLinearizable,
        ),
      ],
    }),
    board({
      id: 'after-disk',
      title: 'Acknowledge after the disk',
      watch: ['The mark last moves first, then durable, then commit.', 'The chain starts again by itself.'],
      outcome: 'The write is not acknowledged yet when the power fails. No acknowledged write is lost.',
      options: SLOW_DISKS,
      actions: story,
      fromMs: BEGIN_MS + 5900,
      untilMs: BEGIN_MS + 16_000,
      stops: [
        stop(
          'x is A on every disk. In this run, the tail commits a write only when all disks have it.',
          'n1 n2 n3',
          has('n1 n2 n3', 'A clean'),
          is('n1 n2 n3', { durable: 1 }),
        ),
        stop(
          'Client 1 writes x = B. Every server has it in its memory (last 2), but the tail waits for the disks (durable 1).',
          'n3',
          has('n1 n2 n3', 'B dirty, A clean'),
          is('n1 n2 n3', { last: 2, durable: 1 }),
        ),
        stop(
          'The power fails for all machines. Client 1 gets no ok, so it knows that its write may be lost.',
          'client-1',
          op('put x=B', 'unknown'),
          isDown('n1 n2 n3'),
        ),
        stop(
          'The servers start again with what their disks hold. All have the acknowledged A, and none has B.',
          'n1 n2 n3',
          is('n1 n2 n3', { serving: false }),
          is('n1 n2 n3', { last: 1 }),
        ),
        stop(
          'The chain starts again with one server, and client 2 reads A. This is correct: B was never acknowledged.',
          'client-2',
          returned('get x', 'A'),
          isLinearizable,
          ({ configs }) => configs[0]?.members.length === 1,
        ),
      ],
    }),
  ],
}
