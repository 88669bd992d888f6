/**
 * The told runs of the essay "CRAQ in five minutes". Each begins with the value A at all three servers.
 * test/learn/page/chapters/essay.test.ts checks each sentence against the run.
 */
import type { TimedAction } from '../board/action.ts'
import type { GuidedRunScript } from '../board/guided-run.ts'
import type { BoardOptions } from '../board/options.ts'
import type { TutorialStop } from '../board/stop.ts'
import { crashAt, cutLinkAt, getAt, putAt, SCENARIO_START_MS, slowLinkAt } from '../chapters/actions.ts'
import {
  chainIs,
  hasLease,
  hasVersions,
  isDown,
  isInFlight,
  isLinearizable,
  not,
  operationIs,
  operationReturned,
  operationsContradict,
  replicasMatch,
  stopWhen,
} from '../chapters/stop-conditions.ts'

/** One of the things that a reader can try in a figure. */
export interface EssayScenario extends GuidedRunScript {
  /** The label of its button. */
  readonly title: string
}

export const WRITING_CLIENT = 'client-1'
export const READING_CLIENT = 'client-2'
const SERVERS = ['n1', 'n2', 'n3']

/**
 * A story begins at this time of its actions. Before it, A is written and the reader opens its connections.
 */
const STORY_MS = 500 - SCENARIO_START_MS
const PREPARATION = [
  putAt(STORY_MS - 500, WRITING_CLIENT, 'x', 'A'),
  ...SERVERS.map((server) => getAt(STORY_MS - 500, READING_CLIENT, 'y', server)),
]
const WRITE = putAt(STORY_MS, WRITING_CLIENT, 'x', 'B')
const read = (afterMs: number, server: string) => getAt(STORY_MS + afterMs, READING_CLIENT, 'x', server)
const slow = (from: string, to: string, factor: number) => slowLinkAt(STORY_MS - 100, from, to, factor)

function trial(
  title: string,
  story: readonly TimedAction[],
  stops: readonly TutorialStop[],
  options: Partial<BoardOptions> = {},
): EssayScenario {
  return {
    title,
    // The essay does not speak of disks, so the servers send no messages about them.
    options: { coordinators: 1, durability: 'memory', ...options },
    actions: [...PREPARATION, ...story],
    fromMs: SCENARIO_START_MS + STORY_MS - 1,
    untilMs: SCENARIO_START_MS + 20_000,
    stops,
  }
}

const begin = (say: string) => stopWhen(say, '', hasVersions('n1 n2 n3', 'A clean'))
const WRITTEN = operationIs('put x=B', 'ok')

export const OPENING_SCENARIO = trial(
  'One write and one dirty read',
  [slow('n2', 'n1', 9), WRITE, read(75, 'n1')],
  [
    begin('Every server holds A.'),
    stopWhen(
      'The head is not sure about B, so it asks the tail.',
      'n1',
      isInFlight('n1>n3', 'version-query'),
    ),
    stopWhen('The reader has B.', '', WRITTEN, operationReturned('get x at n1', 'B')),
  ],
)

export const CHAIN_SCENARIOS = [
  trial(
    'Write B, then read',
    [WRITE, read(220, 'n3')],
    [
      begin('All three servers hold the value A.'),
      stopWhen(
        'The head has B, and passes it on.',
        'n1',
        hasVersions('n1', 'B dirty, A clean'),
        hasVersions('n2', 'A clean'),
      ),
      stopWhen(
        'B has reached the tail, so every server has it. B is committed.',
        'n3',
        hasVersions('n3', 'B clean'),
      ),
      stopWhen('The acknowledgement has travelled back. The write is done.', WRITING_CLIENT, WRITTEN),
      stopWhen(
        'The reader asks the tail, and gets B.',
        READING_CLIENT,
        operationReturned('get x at n3', 'B'),
      ),
    ],
    { replication: 'chain' },
  ),
]

const UNDER_WAY = [
  begin('A is clean everywhere. The link to the tail is slow today.'),
  stopWhen(
    'B is dirty at the head and the middle. It has not reached the tail.',
    'n1 n2',
    hasVersions('n2', 'B dirty, A clean'),
    hasVersions('n1', 'B dirty, A clean'),
    hasVersions('n3', 'A clean'),
  ),
]

export const CLEAN_AND_DIRTY_SCENARIOS = [
  trial(
    'Read when clean',
    [read(0, 'n1')],
    [
      begin('A is clean everywhere. The reader asks the head.'),
      stopWhen(
        'The head answers A by itself. The tail has had no work.',
        READING_CLIENT,
        operationReturned('get x at n1', 'A'),
      ),
    ],
  ),
  trial(
    'Read when dirty',
    [slow('n2', 'n3', 20), WRITE, read(70, 'n1')],
    [
      ...UNDER_WAY,
      stopWhen(
        'The read finds a dirty value, so the head asks the tail. What will the reader get?',
        'n1',
        isInFlight('n1>n3', 'version-query'),
      ),
      stopWhen(
        'The reader gets A, because the tail has not committed B. The write is not done, so that is correct.',
        READING_CLIENT,
        operationReturned('get x at n1', 'A'),
        hasVersions('n3', 'A clean'),
        operationIs('put x=B', 'open'),
      ),
      stopWhen('B has reached the tail. Its acknowledgement has made B clean everywhere.', '', WRITTEN),
    ],
  ),
]

const SLOW_ACK = [slow('n2', 'n1', 40), WRITE, read(110, 'n3'), read(190, 'n1')]
const SEEN_AT_TAIL = [
  begin('A is clean everywhere. The link back to the head is slow today.'),
  stopWhen(
    'The tail has committed B, and the reader has seen it there. The head does not know yet.',
    `n3 ${READING_CLIENT}`,
    operationReturned('get x at n3', 'B'),
    hasVersions('n1', 'B dirty, A clean'),
  ),
]

export const WRONG_ANSWER_SCENARIOS = [
  trial(
    'The dirty value',
    [slow('n2', 'n3', 40), WRITE, read(70, 'n1'), read(150, 'n3')],
    [
      ...UNDER_WAY,
      stopWhen(
        'The head answers with its dirty value, B.',
        `n1 ${READING_CLIENT}`,
        operationReturned('get x at n1', 'B'),
      ),
      stopWhen(
        'Wrong: the next read, at the tail, gets A. The reader has gone back in time.',
        READING_CLIENT,
        operationReturned('get x at n3', 'A'),
        operationsContradict('get x at n1', 'get x at n3'),
      ),
    ],
    { mutant: 'dirty-reads' },
  ),
  trial(
    'The clean value',
    SLOW_ACK,
    [
      ...SEEN_AT_TAIL,
      stopWhen(
        'Wrong: the head answers with its clean value, A. The reader has gone back in time.',
        READING_CLIENT,
        operationReturned('get x at n1', 'A'),
        operationsContradict('get x at n3', 'get x at n1'),
      ),
    ],
    { mutant: 'old-clean-value' },
  ),
  trial('Ask the tail', SLOW_ACK, [
    ...SEEN_AT_TAIL,
    stopWhen(
      'The next read goes to the head, which asks the tail.',
      'n1',
      isInFlight('n1>n3', 'version-query'),
    ),
    stopWhen(
      'Right: the reader gets B again.',
      READING_CLIENT,
      operationReturned('get x at n1', 'B'),
      isLinearizable,
    ),
  ]),
]

function death(role: string, server: string, repair: string): EssayScenario {
  const others = SERVERS.filter((other) => other !== server).join(' ')
  return trial(
    `Kill the ${role}`,
    [crashAt(STORY_MS, server), putAt(STORY_MS + 150, WRITING_CLIENT, 'x', 'B')],
    [
      begin('The chain is whole.'),
      stopWhen(
        `The ${role} is dead, so the write of B has to wait.`,
        server,
        operationIs('put x=B', 'open'),
        isDown(server),
      ),
      stopWhen(
        `The coordinator removes it. ${repair}`,
        'coordinator-1',
        chainIs(others),
        operationIs('put x=B', 'open'),
      ),
      stopWhen(
        'The write is done, and both servers have B.',
        WRITING_CLIENT,
        WRITTEN,
        hasVersions(others, 'B clean'),
      ),
    ],
    { exactlyOnce: true }, // lets the writer repeat a write that it has sent to a dead head
  )
}

export const DEAD_MEMBER_SCENARIOS = [
  death('head', 'n1', 'The middle becomes the head.'),
  death('middle', 'n2', 'The head now sends to the tail.'),
  death('tail', 'n3', 'The middle becomes the tail.'),
]

const CUT_OFF = [
  ...['n1', 'n3', WRITING_CLIENT, 'coordinator-1'].map((other) => cutLinkAt(STORY_MS, 'n2', other)),
  putAt(STORY_MS + 5000, WRITING_CLIENT, 'x', 'B'),
  read(6000, 'n2'),
]
const LEFT_BEHIND = stopWhen(
  'B is written without the middle. There, the old value A still looks clean.',
  'n2',
  WRITTEN,
  hasVersions('n2', 'A clean'),
)

export const REMOVED_MEMBER_SCENARIOS = [
  trial(
    'Without a lease',
    CUT_OFF,
    [
      begin('The middle is about to lose all its links, except the one to the reader.'),
      stopWhen(
        'The coordinator removes the silent middle. No message can tell it so.',
        'n2 coordinator-1',
        chainIs('n1 n3'),
        replicasMatch('n2', { role: 'middle' }),
      ),
      LEFT_BEHIND,
      stopWhen(
        'Wrong: the removed server answers A, although the write of B was done.',
        READING_CLIENT,
        operationReturned('get x at n2', 'A'),
        operationsContradict('put x=B', 'get x at n2'),
      ),
    ],
    { mutant: 'no-lease-check' },
  ),
  trial('With a lease', CUT_OFF, [
    begin('The bar of each server is its lease. The middle is about to lose its links.'),
    stopWhen(
      'The middle could not renew its lease, and it has ended.',
      'n2',
      not(hasLease('n2')),
      chainIs('n1 n2 n3'),
    ),
    stopWhen('Only now does the coordinator remove the middle.', 'n2 coordinator-1', chainIs('n1 n3')),
    LEFT_BEHIND,
    stopWhen(
      'Right: without its lease, the removed server gives no answer. The reader can ask another one.',
      READING_CLIENT,
      operationIs('get x at n2', 'failed'),
      isLinearizable,
    ),
  ]),
]
