/**
 * The scenarios of the essay "CRAQ in five minutes". Each begins with the value A at all three servers.
 * test/workbench/learn/page/chapters/essay.full.test.ts checks each sentence against the run.
 * A sentence that ends with a question mark makes playback wait, and the next stop has the answer.
 */
import type { TimedVisitorAction } from '../board/action.ts'
import type { GuidedRunScript } from '../board/guided-run.ts'
import type { BoardOptions } from '../board/options.ts'
import { ruleTitle } from '../board/rules.ts'
import type { Stop, StopCondition } from '../board/stop.ts'
import {
  SCENARIO_START_MS,
  timedCrashAction,
  timedGetAction,
  timedLinkCutAction,
  timedLinkSlowdownAction,
  timedPutAction,
} from '../chapters/actions.ts'
import {
  allConditionsHold,
  chainHasMembers,
  checkerBlamesOperations,
  createStop,
  isLinearizable,
  messageIsInFlight,
  negateCondition,
  operationHasState,
  operationLatencyInRange,
  operationReturnedValue,
  processesAreDown,
  replicasHaveFields,
  replicasHaveKeyVersions,
  serversHaveLease,
} from '../chapters/stop-conditions.ts'

/** One of the scenarios that a figure offers. */
export interface EssayScenario extends GuidedRunScript {
  /** The label of its button. */
  readonly title: string
}

export const WRITING_CLIENT_NAME = 'client-1'
export const READING_CLIENT_NAME = 'client-2'
export const CLIENT_TITLES = { [WRITING_CLIENT_NAME]: 'writer', [READING_CLIENT_NAME]: 'reader' }
const SERVERS = ['n1', 'n2', 'n3']

/** A run begins with this time for its preparation, in which A is written and the reading client connects. */
const PREPARATION_MS = 500
/** The end of the preparation, relative to `SCENARIO_START_MS`. The figure shows the story that follows. */
const STORY_START_MS = PREPARATION_MS - SCENARIO_START_MS
const PREPARATION = [
  timedPutAction(STORY_START_MS - PREPARATION_MS, WRITING_CLIENT_NAME, 'x', 'A'),
  ...SERVERS.map((server) =>
    timedGetAction(STORY_START_MS - PREPARATION_MS, READING_CLIENT_NAME, 'y', server),
  ),
]
const WRITE = timedPutAction(STORY_START_MS, WRITING_CLIENT_NAME, 'x', 'B')
/** Reads x at a server, `afterMs` after the story's start. */
const read = (afterMs: number, server: string) =>
  timedGetAction(STORY_START_MS + afterMs, READING_CLIENT_NAME, 'x', server)
/** Slows one direction of a link shortly before the story starts. */
const slowLink = (from: string, to: string, factor: number) =>
  timedLinkSlowdownAction(STORY_START_MS - 100, from, to, factor)

/** @param story - the actions that follow the preparation. */
function essayScenario(
  title: string,
  story: readonly TimedVisitorAction[],
  stops: readonly Stop[],
  options: Partial<BoardOptions> = {},
): EssayScenario {
  return {
    title,
    // The essay does not speak of disks, so the servers send no messages about them.
    options: { coordinators: 1, durability: 'memory', exactlyOnce: true, ...options },
    actions: [...PREPARATION, ...story],
    fromMs: SCENARIO_START_MS + STORY_START_MS - 1,
    untilMs: SCENARIO_START_MS + 20_000,
    stops,
  }
}

const firstStop = (sentence: string) =>
  createStop({
    sentence,
    when: replicasHaveKeyVersions('n1 n2 n3', 'A clean'),
  })
const isWriteDone = operationHasState('put x=B', 'ok')

export const OPENING_FIGURE_SCENARIO = essayScenario(
  'One write and one dirty read',
  [slowLink('n2', 'n1', 9), WRITE, read(75, 'n1')],
  [
    firstStop('Every server holds A.'),
    createStop({
      sentence: 'The head is not sure about B, so it asks the tail.',
      highlights: ['n1'],
      when: messageIsInFlight('n1>n3', 'version-query'),
    }),
    createStop({
      sentence: 'The reader has B.',
      when: allConditionsHold(isWriteDone, operationReturnedValue('get x at n1', 'B')),
    }),
  ],
)

export const PLAIN_CHAIN_REPLICATION_SCENARIOS = [
  essayScenario(
    'Write B, then read',
    [WRITE, read(220, 'n3')],
    [
      firstStop('All three servers hold the value A.'),
      createStop({
        sentence: 'The head has B, and passes it on.',
        highlights: ['n1'],
        when: replicasHaveKeyVersions('n1', 'B dirty, A clean'),
        claims: [replicasHaveKeyVersions('n2', 'A clean')],
      }),
      createStop({
        sentence: 'B has reached the tail, so every server has it. B is committed.',
        highlights: ['n3'],
        when: replicasHaveKeyVersions('n3', 'B clean'),
      }),
      createStop({
        sentence: 'The tail has answered the writer. The write is done.',
        highlights: [WRITING_CLIENT_NAME],
        when: isWriteDone,
      }),
      createStop({
        sentence: 'The reader asks the tail, and gets B.',
        highlights: [READING_CLIENT_NAME],
        when: operationReturnedValue('get x at n3', 'B'),
      }),
    ],
    { replication: 'chain' },
  ),
]

const STOPS_UNTIL_B_IS_DIRTY = [
  firstStop('A is clean everywhere. The link to the tail is slow today.'),
  createStop({
    sentence: 'B is dirty at the head and the middle. It has not reached the tail.',
    highlights: ['n1', 'n2'],
    when: replicasHaveKeyVersions('n2', 'B dirty, A clean'),
    claims: [replicasHaveKeyVersions('n1', 'B dirty, A clean'), replicasHaveKeyVersions('n3', 'A clean')],
  }),
]

export const CLEAN_AND_DIRTY_SCENARIOS = [
  essayScenario(
    'Read when clean',
    [read(0, 'n1')],
    [
      firstStop('A is clean everywhere. The reader asks the head.'),
      createStop({
        sentence: 'The head answers A by itself. The tail has had no work.',
        highlights: [READING_CLIENT_NAME],
        when: operationReturnedValue('get x at n1', 'A'),
      }),
    ],
  ),
  essayScenario(
    'Read when dirty',
    [slowLink('n2', 'n3', 20), WRITE, read(70, 'n1')],
    [
      ...STOPS_UNTIL_B_IS_DIRTY,
      createStop({
        sentence: 'The read finds a dirty value, so the head asks the tail. What will the reader get?',
        highlights: ['n1'],
        when: messageIsInFlight('n1>n3', 'version-query'),
      }),
      createStop({
        sentence:
          'The reader gets A, because the tail has not committed B. The write is not done, so that is correct.',
        highlights: [READING_CLIENT_NAME],
        when: operationReturnedValue('get x at n1', 'A'),
        claims: [replicasHaveKeyVersions('n3', 'A clean'), operationHasState('put x=B', 'open')],
      }),
      createStop({
        sentence: 'B has reached the tail. Its acknowledgement has made B clean everywhere.',
        when: replicasHaveKeyVersions('n1 n2 n3', 'B clean'),
        claims: [isWriteDone],
      }),
    ],
  ),
]

const SLOW_ACK_ACTIONS = [slowLink('n2', 'n1', 40), WRITE, read(110, 'n3'), read(190, 'n1')]
const STOPS_UNTIL_READ_AT_TAIL = [
  firstStop('A is clean everywhere. The link back to the head is slow today.'),
  createStop({
    sentence: 'The write of B is done, and the reader has seen B at the tail. The head does not know yet.',
    highlights: ['n3', READING_CLIENT_NAME],
    when: operationReturnedValue('get x at n3', 'B'),
    claims: [isWriteDone, replicasHaveKeyVersions('n1', 'B dirty, A clean')],
  }),
]

export const INCORRECT_READ_SCENARIOS = [
  essayScenario(
    ruleTitle('dirty-reads'),
    [slowLink('n2', 'n3', 40), WRITE, read(70, 'n1'), read(150, 'n3')],
    [
      ...STOPS_UNTIL_B_IS_DIRTY,
      createStop({
        sentence: 'The head answers with its dirty value, B.',
        highlights: ['n1', READING_CLIENT_NAME],
        when: operationReturnedValue('get x at n1', 'B'),
      }),
      createStop({
        sentence: 'Wrong: the next read, at the tail, gets A. The reader has gone back in time.',
        tone: 'bad',
        highlights: [READING_CLIENT_NAME],
        when: operationReturnedValue('get x at n3', 'A'),
        claims: [checkerBlamesOperations('get x at n1', 'get x at n3')],
      }),
    ],
    { mutant: 'dirty-reads' },
  ),
  essayScenario(
    ruleTitle('old-clean-value'),
    SLOW_ACK_ACTIONS,
    [
      ...STOPS_UNTIL_READ_AT_TAIL,
      createStop({
        sentence: 'Wrong: the head answers with its clean value, A. The reader has gone back in time.',
        tone: 'bad',
        highlights: [READING_CLIENT_NAME],
        when: operationReturnedValue('get x at n1', 'A'),
        claims: [checkerBlamesOperations('put x=B', 'get x at n1')],
      }),
    ],
    { mutant: 'old-clean-value' },
  ),
  essayScenario('Ask the tail', SLOW_ACK_ACTIONS, [
    ...STOPS_UNTIL_READ_AT_TAIL,
    createStop({
      sentence: 'The next read goes to the head, which asks the tail.',
      highlights: ['n1'],
      when: messageIsInFlight('n1>n3', 'version-query'),
    }),
    createStop({
      sentence: 'Right: the reader gets B again.',
      tone: 'good',
      highlights: [READING_CLIENT_NAME],
      when: operationReturnedValue('get x at n1', 'B'),
      claims: [isLinearizable],
    }),
  ]),
]

function memberDeathScenario(role: string, server: string, repairSentence: string): EssayScenario {
  const [head = '', tail = ''] = SERVERS.filter((other) => other !== server)
  const others = `${head} ${tail}`
  return essayScenario(
    `Kill the ${role}`,
    [
      timedCrashAction(STORY_START_MS, server),
      timedPutAction(STORY_START_MS + 150, WRITING_CLIENT_NAME, 'x', 'B'),
    ],
    [
      firstStop('The chain is whole.'),
      createStop({
        sentence: `The ${role} is dead, so the write of B has to wait.`,
        highlights: [server],
        when: operationHasState('put x=B', 'open'),
        claims: [processesAreDown(server)],
      }),
      createStop({
        sentence: `The coordinator removes it. ${repairSentence}`,
        highlights: ['coordinator-1'],
        // A box shows the role that its server knows, so the stop waits until both have heard of theirs.
        when: allConditionsHold(
          chainHasMembers(others),
          replicasHaveFields(head, { role: 'head' }),
          replicasHaveFields(tail, { role: 'tail' }),
        ),
        claims: [operationHasState('put x=B', 'open')],
      }),
      createStop({
        sentence: 'The write is done, and both servers have B.',
        highlights: [WRITING_CLIENT_NAME],
        when: allConditionsHold(isWriteDone, replicasHaveKeyVersions(others, 'B clean')),
      }),
    ],
  )
}

export const DEAD_MEMBER_SCENARIOS = [
  memberDeathScenario('head', 'n1', 'The middle becomes the head.'),
  memberDeathScenario('middle', 'n2', 'The head now sends to the tail.'),
  memberDeathScenario('tail', 'n3', 'The middle becomes the tail.'),
]

const CUT_OFF_ACTIONS = [
  ...['n1', 'n3', WRITING_CLIENT_NAME, 'coordinator-1'].map((other) =>
    timedLinkCutAction(STORY_START_MS, 'n2', other),
  ),
  timedPutAction(STORY_START_MS + 5000, WRITING_CLIENT_NAME, 'x', 'B'),
  read(6000, 'n2'),
]
const STALE_MIDDLE_STOP = createStop({
  sentence: 'B is written without the middle. There, the old value A still looks clean.',
  highlights: ['n2'],
  when: isWriteDone,
  claims: [replicasHaveKeyVersions('n2', 'A clean')],
})

export const REMOVED_MEMBER_LEASE_SCENARIOS = [
  essayScenario(
    ruleTitle('no-lease-check'),
    CUT_OFF_ACTIONS,
    [
      firstStop('The middle is about to lose all its links, except the one to the reader.'),
      createStop({
        sentence: 'The coordinator removes the silent middle. No message can tell it so.',
        highlights: ['n2', 'coordinator-1'],
        when: chainHasMembers('n1 n3'),
        claims: [replicasHaveFields('n2', { role: 'middle' })],
      }),
      STALE_MIDDLE_STOP,
      createStop({
        sentence: 'Wrong: the removed server answers A, although the write of B was done.',
        tone: 'bad',
        highlights: [READING_CLIENT_NAME],
        when: operationReturnedValue('get x at n2', 'A'),
        claims: [checkerBlamesOperations('put x=B', 'get x at n2')],
      }),
    ],
    { mutant: 'no-lease-check' },
  ),
  essayScenario('With a lease', CUT_OFF_ACTIONS, [
    firstStop('The bar of each server is its lease. The middle is about to lose its links.'),
    createStop({
      sentence: 'The middle could not renew its lease, and it has ended.',
      highlights: ['n2'],
      when: negateCondition(serversHaveLease('n2')),
      claims: [chainHasMembers('n1 n2 n3')],
    }),
    createStop({
      sentence: 'Only now does the coordinator remove the middle.',
      highlights: ['n2', 'coordinator-1'],
      when: chainHasMembers('n1 n3'),
    }),
    STALE_MIDDLE_STOP,
    createStop({
      sentence:
        'Right: without its lease, the removed server gives no answer. The reader can ask another one.',
      tone: 'good',
      highlights: [READING_CLIENT_NAME],
      when: operationHasState('get x at n2', 'failed'),
      claims: [isLinearizable],
    }),
  ]),
]

const mirrorHas =
  (wanted: string): StopCondition =>
  ({ clients }) =>
    clients.some(({ mirror }) => `${mirror?.value} ${mirror?.state}` === wanted)

const readThroughMirror = (afterMs: number) =>
  timedGetAction(STORY_START_MS + afterMs, READING_CLIENT_NAME, 'x')
const CLEAN_MIRROR_STOP = createStop({
  sentence: 'The reader has a mirror, in which A is clean.',
  highlights: [READING_CLIENT_NAME],
  when: mirrorHas('A clean'),
})

export const MIRROR_SCENARIOS = [
  essayScenario(
    'Read when clean',
    [readThroughMirror(0)],
    [
      CLEAN_MIRROR_STOP,
      createStop({
        sentence: 'The reader has A at once. It has sent no message.',
        highlights: [READING_CLIENT_NAME],
        when: operationReturnedValue('get x', 'A'),
        claims: [operationLatencyInRange('get x', [0, 1])],
      }),
    ],
    { mirror: true },
  ),
  essayScenario(
    'Write B, and read meanwhile',
    [slowLink('n2', 'n3', 15), WRITE, readThroughMirror(130)],
    [
      CLEAN_MIRROR_STOP,
      createStop({
        sentence: 'The head holds the write back, and first warns the mirror.',
        highlights: ['n1'],
        when: messageIsInFlight(`n1>${READING_CLIENT_NAME}`, 'notice'),
        claims: [replicasHaveKeyVersions('n1', 'A clean')],
      }),
      createStop({
        sentence: 'The mirror has marked its value as dirty, and confirms that. Then the write may begin.',
        highlights: [READING_CLIENT_NAME],
        when: mirrorHas('A dirty'),
        claims: [
          messageIsInFlight(`${READING_CLIENT_NAME}>n1`, 'confirms'),
          replicasHaveKeyVersions('n1', 'A clean'),
        ],
      }),
      createStop({
        sentence:
          'A read finds the dirty value, so it has asked the chain. B is not committed yet, and it gets A.',
        highlights: [READING_CLIENT_NAME],
        when: operationReturnedValue('get x', 'A'),
        claims: [operationLatencyInRange('get x', [10, 500]), replicasHaveKeyVersions('n3', 'A clean')],
      }),
      createStop({
        sentence: 'The write is done, and the head has sent B to the mirror, where it is clean.',
        highlights: [READING_CLIENT_NAME],
        when: mirrorHas('B clean'),
        claims: [isWriteDone],
      }),
    ],
    { mirror: true },
  ),
]
