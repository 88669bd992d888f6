import type { TimedVisitorAction } from '../board/action.ts'
import type { Stop } from '../board/stop.ts'
import {
  COORDINATOR_NAMES,
  SCENARIO_START_MS,
  timedCrashAction,
  timedGetAction,
  timedLinkSlowdownAction,
  timedPutAction,
} from './actions.ts'
import type { BoardScenario, Chapter } from './chapter.ts'
import { createBoardScenario } from './create-scenario.ts'
import {
  chainHasMembers,
  createStop,
  isLinearizable,
  linkHasFault,
  operationHasState,
  operationLatencyInRange,
  operationReturnedValue,
  processesAreDown,
  replicasHaveFields,
  replicasHaveKeyVersions,
} from './stop-conditions.ts'

const FIRST_STOP = createStop({
  sentence: 'x is A at all three servers. Client 1 is about to write x = B.',
  highlights: ['n1', 'n2', 'n3'],
  when: replicasHaveKeyVersions('n1 n2 n3', 'A clean'),
})

const LATE_ANSWER_STOP = createStop({
  sentence: 'The shorter chain has committed the write, and client 1 has its answer.',
  highlights: ['client-1'],
  when: operationHasState('put x=B', 'ok'),
  claims: [operationLatencyInRange('put x=B', [2000, 6000])],
})

interface MemberDeath extends Pick<BoardScenario, 'id' | 'title' | 'outcome'> {
  /** The crash and the actions that surround it. */
  readonly crashActions: readonly TimedVisitorAction[]
  /** The scenario's own stops. All three scenarios share a first and a last stop, which are added. */
  readonly stops: readonly Stop[]
}

const memberDeathScenario = ({ id, title, crashActions, outcome, stops }: MemberDeath): BoardScenario =>
  createBoardScenario({
    id,
    title,
    watch: [
      'Which servers have the write when the server dies?',
      'Which servers form the chain afterwards?',
      'When is the write answered?',
    ],
    outcome,
    actions: [
      timedPutAction(0, 'client-1', 'x', 'A'),
      timedPutAction(1000, 'client-1', 'x', 'B'),
      ...crashActions,
      timedGetAction(6000, 'client-2', 'x'),
    ].toSorted((a, b) => a.atMs - b.atMs),
    untilMs: SCENARIO_START_MS + 7000,
    stops: [
      FIRST_STOP,
      ...stops,
      createStop({
        sentence:
          'Client 2 reads x and gets B. The failure has stopped the chain for a few seconds, but has cost no data.',
        highlights: ['client-2'],
        when: operationReturnedValue('get x', 'B'),
        claims: [isLinearizable],
      }),
    ],
  })

/**
 * The head n1 crashes while it is the only replica with the write. Its message to n2 could still arrive after
 * the crash, so that link is slow enough for the epoch to change first.
 */
const HEAD_CRASH = [timedLinkSlowdownAction(900, 'n1', 'n2', 500), timedCrashAction(1150, 'n1')]
/** n1 and n2 have the write when n2 crashes. */
const MIDDLE_CRASH = [timedLinkSlowdownAction(900, 'n2', 'n3', 500), timedCrashAction(1150, 'n2')]
/**
 * The tail n3 commits the write, returns it to a reader, and crashes. Its ack to n2 is on a slow link, so no
 * other server knows of the commit at the time of the crash.
 */
const TAIL_CRASH = [
  timedLinkSlowdownAction(900, 'n3', 'n2', 300),
  timedGetAction(1100, 'client-2', 'x', 'n3'),
  timedCrashAction(1250, 'n3'),
]

export const MEMBERS_DIE_CHAPTER: Chapter = {
  id: '04-members-die',
  number: 4,
  title: 'Head, middle or tail dies',
  summary:
    'In each of three cases, the remaining servers form a shorter chain that has every acknowledged write.',
  question: {
    text: 'The middle server of a chain of three dies while a write is on its way. The manager of chapter 2 is dead as well. What happens to the write?',
    choices: [
      'the head answers it, because it has the write itself',
      'the head connects to the tail, and the write completes',
      'it waits, and neither the head nor the tail ever answers it',
    ],
    answer: 2,
    picturedAt: 1,
    because:
      'A write needs every member, and nobody is left who could remove the middle server from the chain. No answer is wrong, but no write is answered.',
  },
  scenarios: [
    createBoardScenario({
      id: 'nobody-decides',
      title: 'Nobody decides',
      watch: ['n2 stays a member.', 'The write gets no answer.'],
      outcome: 'The write is never answered, and n2 stays a member.',
      actions: [
        timedPutAction(0, 'client-1', 'x', 'A'),
        ...COORDINATOR_NAMES.map((coordinator) => timedCrashAction(900, coordinator)),
        timedCrashAction(950, 'n2'),
        timedPutAction(1000, 'client-1', 'x', 'B'),
      ],
      untilMs: SCENARIO_START_MS + 9000,
      stops: [
        FIRST_STOP,
        createStop({
          sentence: 'The middle server dies. The manager, which would remove it from the chain, is dead too.',
          highlights: ['n2'],
          when: processesAreDown('n2'),
          claims: [processesAreDown(COORDINATOR_NAMES.join(' '))],
        }),
        createStop({
          sentence: 'Client 1 sends its write to the head.',
          highlights: ['client-1', 'client-1>n1'],
          when: operationHasState('put x=B', 'open'),
          claims: [replicasHaveKeyVersions('n1', 'A clean')],
        }),
        createStop({
          sentence: 'The head has the write, but cannot pass it on. It may not skip n2 by its own decision.',
          highlights: ['n1'],
          when: replicasHaveKeyVersions('n1', 'B dirty, A clean'),
          claims: [replicasHaveKeyVersions('n3', 'A clean')],
        }),
        createStop({
          sentence:
            'Seven seconds later, n2 is still a member, and the write still waits. No answer was wrong, but the chain is stuck.',
          highlights: ['client-1', 'n2'],
          when: ({ atMs }) => atMs >= SCENARIO_START_MS + 8000,
          claims: [
            replicasHaveFields('n1 n3', { epoch: 1 }),
            operationHasState('put x=B', 'open'),
            isLinearizable,
          ],
        }),
      ],
    }),
    memberDeathScenario({
      id: 'head',
      title: 'The head dies',
      crashActions: HEAD_CRASH,
      outcome: 'n2 becomes the head. The client tries again, the write happens once, and the reader gets B.',
      stops: [
        createStop({
          sentence: 'The write has reached the head, and no other server has it yet.',
          highlights: ['n1', 'n1>n2'],
          when: replicasHaveKeyVersions('n1', 'B dirty, A clean'),
          claims: [replicasHaveKeyVersions('n2 n3', 'A clean')],
        }),
        createStop({
          sentence:
            'The head dies, and the write is lost with it. Client 1 has no answer, so no promise is broken.',
          highlights: ['n1', 'client-1'],
          when: processesAreDown('n1'),
          claims: [replicasHaveKeyVersions('n2 n3', 'A clean'), operationHasState('put x=B', 'open')],
        }),
        createStop({
          sentence:
            'After a wait that chapter 9 explains, n1 is removed from the chain, and n2 becomes the head.',
          highlights: ['n2'],
          when: replicasHaveFields('n2', { role: 'head' }),
          claims: [chainHasMembers('n2 n3')],
        }),
        createStop({
          sentence: 'Client 1 has sent its write again, this time to the new head.',
          highlights: ['client-1', 'n2'],
          when: replicasHaveKeyVersions('n2', 'B dirty, A clean'),
          claims: [operationHasState('put x=B', 'open')],
        }),
        LATE_ANSWER_STOP,
      ],
    }),
    memberDeathScenario({
      id: 'middle',
      title: 'The middle dies',
      crashActions: MIDDLE_CRASH,
      outcome: 'n1 sends n3 what it lacks, the write is answered, and the reader gets B.',
      stops: [
        createStop({
          sentence: 'The write has reached n1 and n2, but not the tail.',
          highlights: ['n2', 'n2>n3'],
          when: replicasHaveKeyVersions('n1 n2', 'B dirty, A clean'),
          claims: [replicasHaveKeyVersions('n3', 'A clean')],
        }),
        createStop({
          sentence:
            'The middle server dies. The head still keeps the write, because it has no acknowledgement for it.',
          highlights: ['n1', 'n2'],
          when: processesAreDown('n2'),
          claims: [
            replicasHaveKeyVersions('n1', 'B dirty, A clean'),
            replicasHaveKeyVersions('n3', 'A clean'),
          ],
        }),
        createStop({
          sentence:
            'After a wait that chapter 9 explains, n2 is removed from the chain. n1 and n3 are neighbours now.',
          highlights: ['n1', 'n3'],
          when: replicasHaveFields('n1 n3', { epoch: 3 }),
          claims: [chainHasMembers('n1 n3')],
        }),
        createStop({
          sentence: 'n1 has sent n3 the write that it lacked.',
          highlights: ['n3'],
          when: replicasHaveKeyVersions('n3', 'B dirty, A clean'),
          claims: [operationHasState('put x=B', 'open')],
        }),
        LATE_ANSWER_STOP,
      ],
    }),
    memberDeathScenario({
      id: 'tail',
      title: 'The tail dies',
      crashActions: TAIL_CRASH,
      outcome:
        'n3 had committed the write, answered it and shown it to a reader, and no other server knew this. n2 becomes the tail and commits the write before it answers anything. The reader gets B again.',
      stops: [
        createStop({
          sentence:
            'The tail has committed B, and answers client 1. Its acknowledgement is slow, so the other servers do not know this.',
          highlights: ['n3', 'n3>n2'],
          when: replicasHaveKeyVersions('n3', 'B clean'),
          claims: [replicasHaveKeyVersions('n1 n2', 'B dirty, A clean'), linkHasFault('n3>n2', 'slow')],
        }),
        createStop({
          sentence:
            'Client 1 has its answer, and client 2 has read B at the tail. So this value must not be lost.',
          highlights: ['client-1', 'client-2', 'n3'],
          when: operationReturnedValue('get x at n3', 'B'),
          claims: [operationHasState('put x=B', 'ok')],
        }),
        createStop({
          sentence: 'The tail dies. n1 and n2 have the write, but neither knows that it was committed.',
          highlights: ['n1', 'n2'],
          when: processesAreDown('n3'),
          claims: [replicasHaveKeyVersions('n1 n2', 'B dirty, A clean')],
        }),
        createStop({
          sentence:
            'n3 is removed, and n2 becomes the tail. It commits every write that it has, so B is safe.',
          highlights: ['n2'],
          when: replicasHaveFields('n2', { role: 'tail' }),
          claims: [replicasHaveKeyVersions('n2', 'B clean'), chainHasMembers('n1 n2')],
        }),
      ],
    }),
  ],
}
