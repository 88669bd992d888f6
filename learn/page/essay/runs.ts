/**
 * The told runs of the essay "CRAQ in five minutes". Each begins with the value A at all three servers.
 * test/learn/page/chapters/essay.test.ts checks each sentence against the run.
 */
import type { TimedAction } from '../board/action.ts'
import type { BoardOptions } from '../board/options.ts'
import type { Stop } from '../board/stop.ts'
import type { Plot } from '../board/told-run.ts'
import { BEGIN_MS, crash, cut, get, put, slowLink } from '../chapters/actions.ts'
import {
  chainIs,
  contradict,
  has,
  hasLease,
  is,
  isDown,
  isLinearizable,
  not,
  op,
  returned,
  stop,
  travels,
} from '../chapters/facts.ts'

/** One of the things that a reader can try in a figure. */
export interface Trial extends Plot {
  /** The label of its button. */
  readonly title: string
}

export const WRITER = 'client-1'
export const READER = 'client-2'
const SERVERS = ['n1', 'n2', 'n3']

/**
 * A story begins at this time of its actions. Before it, A is written and the reader opens its connections.
 */
const STORY_MS = 500 - BEGIN_MS
const PREPARATION = [
  put(STORY_MS - 500, WRITER, 'x', 'A'),
  ...SERVERS.map((server) => get(STORY_MS - 500, READER, 'y', server)),
]
const WRITE = put(STORY_MS, WRITER, 'x', 'B')
const read = (afterMs: number, server: string) => get(STORY_MS + afterMs, READER, 'x', server)
const slow = (from: string, to: string, factor: number) => slowLink(STORY_MS - 100, from, to, factor)

function trial(
  title: string,
  story: readonly TimedAction[],
  stops: readonly Stop[],
  options: Partial<BoardOptions> = {},
): Trial {
  return {
    title,
    // The essay does not speak of disks, so the servers send no messages about them.
    options: { coordinators: 1, durability: 'memory', ...options },
    actions: [...PREPARATION, ...story],
    fromMs: BEGIN_MS + STORY_MS - 1,
    untilMs: BEGIN_MS + 20_000,
    stops,
  }
}

const begin = (say: string) => stop(say, '', has('n1 n2 n3', 'A clean'))
const WRITTEN = op('put x=B', 'ok')

export const OPENING = trial(
  'One write and one dirty read',
  [slow('n2', 'n1', 9), WRITE, read(75, 'n1')],
  [
    begin('Every server holds A.'),
    stop('The head is not sure about B, so it asks the tail.', 'n1', travels('n1>n3', 'version-query')),
    stop('The reader has B.', '', WRITTEN, returned('get x at n1', 'B')),
  ],
)

export const CHAIN = [
  trial(
    'Write B, then read',
    [WRITE, read(220, 'n3')],
    [
      begin('All three servers hold the value A.'),
      stop('The head has B, and passes it on.', 'n1', has('n1', 'B dirty, A clean'), has('n2', 'A clean')),
      stop('B has reached the tail, so every server has it. B is committed.', 'n3', has('n3', 'B clean')),
      stop('The acknowledgement has travelled back. The write is done.', WRITER, WRITTEN),
      stop('The reader asks the tail, and gets B.', READER, returned('get x at n3', 'B')),
    ],
    { replication: 'chain' },
  ),
]

const UNDER_WAY = [
  begin('A is clean everywhere. The link to the tail is slow today.'),
  stop(
    'B is dirty at the head and the middle. It has not reached the tail.',
    'n1 n2',
    has('n2', 'B dirty, A clean'),
    has('n1', 'B dirty, A clean'),
    has('n3', 'A clean'),
  ),
]

export const CLEAN_AND_DIRTY = [
  trial(
    'Read when clean',
    [read(0, 'n1')],
    [
      begin('A is clean everywhere. The reader asks the head.'),
      stop('The head answers A by itself. The tail has had no work.', READER, returned('get x at n1', 'A')),
    ],
  ),
  trial(
    'Read when dirty',
    [slow('n2', 'n3', 20), WRITE, read(70, 'n1')],
    [
      ...UNDER_WAY,
      stop(
        'The read finds a dirty value, so the head asks the tail. What will the reader get?',
        'n1',
        travels('n1>n3', 'version-query'),
      ),
      stop(
        'The reader gets A, because the tail has not committed B. The write is not done, so that is correct.',
        READER,
        returned('get x at n1', 'A'),
        has('n3', 'A clean'),
        op('put x=B', 'open'),
      ),
      stop('B has reached the tail. Its acknowledgement has made B clean everywhere.', '', WRITTEN),
    ],
  ),
]

const SLOW_ACK = [slow('n2', 'n1', 40), WRITE, read(110, 'n3'), read(190, 'n1')]
const SEEN_AT_TAIL = [
  begin('A is clean everywhere. The link back to the head is slow today.'),
  stop(
    'The tail has committed B, and the reader has seen it there. The head does not know yet.',
    `n3 ${READER}`,
    returned('get x at n3', 'B'),
    has('n1', 'B dirty, A clean'),
  ),
]

export const WRONG_ANSWER = [
  trial(
    'The dirty value',
    [slow('n2', 'n3', 40), WRITE, read(70, 'n1'), read(150, 'n3')],
    [
      ...UNDER_WAY,
      stop('The head answers with its dirty value, B.', `n1 ${READER}`, returned('get x at n1', 'B')),
      stop(
        'Wrong: the next read, at the tail, gets A. The reader has gone back in time.',
        READER,
        returned('get x at n3', 'A'),
        contradict('get x at n1', 'get x at n3'),
      ),
    ],
    { mutant: 'dirty-reads' },
  ),
  trial(
    'The clean value',
    SLOW_ACK,
    [
      ...SEEN_AT_TAIL,
      stop(
        'Wrong: the head answers with its clean value, A. The reader has gone back in time.',
        READER,
        returned('get x at n1', 'A'),
        contradict('get x at n3', 'get x at n1'),
      ),
    ],
    { mutant: 'old-clean-value' },
  ),
  trial('Ask the tail', SLOW_ACK, [
    ...SEEN_AT_TAIL,
    stop('The next read goes to the head, which asks the tail.', 'n1', travels('n1>n3', 'version-query')),
    stop('Right: the reader gets B again.', READER, returned('get x at n1', 'B'), isLinearizable),
  ]),
]

function death(role: string, server: string, repair: string): Trial {
  const others = SERVERS.filter((other) => other !== server).join(' ')
  return trial(
    `Kill the ${role}`,
    [crash(STORY_MS, server), put(STORY_MS + 150, WRITER, 'x', 'B')],
    [
      begin('The chain is whole.'),
      stop(
        `The ${role} is dead, so the write of B has to wait.`,
        server,
        op('put x=B', 'open'),
        isDown(server),
      ),
      stop(`The coordinator removes it. ${repair}`, 'coordinator-1', chainIs(others), op('put x=B', 'open')),
      stop('The write is done, and both servers have B.', WRITER, WRITTEN, has(others, 'B clean')),
    ],
    { exactlyOnce: true }, // lets the writer repeat a write that it has sent to a dead head
  )
}

export const DEAD_MEMBER = [
  death('head', 'n1', 'The middle becomes the head.'),
  death('middle', 'n2', 'The head now sends to the tail.'),
  death('tail', 'n3', 'The middle becomes the tail.'),
]

const CUT_OFF = [
  ...['n1', 'n3', WRITER, 'coordinator-1'].map((other) => cut(STORY_MS, 'n2', other)),
  put(STORY_MS + 5000, WRITER, 'x', 'B'),
  read(6000, 'n2'),
]
const LEFT_BEHIND = stop(
  'B is written without the middle. There, the old value A still looks clean.',
  'n2',
  WRITTEN,
  has('n2', 'A clean'),
)

export const REMOVED_MEMBER = [
  trial(
    'Without a lease',
    CUT_OFF,
    [
      begin('The middle is about to lose all its links, except the one to the reader.'),
      stop(
        'The coordinator removes the silent middle. No message can tell it so.',
        'n2 coordinator-1',
        chainIs('n1 n3'),
        is('n2', { role: 'middle' }),
      ),
      LEFT_BEHIND,
      stop(
        'Wrong: the removed server answers A, although the write of B was done.',
        READER,
        returned('get x at n2', 'A'),
        contradict('put x=B', 'get x at n2'),
      ),
    ],
    { mutant: 'no-lease-check' },
  ),
  trial('With a lease', CUT_OFF, [
    begin('The bar of each server is its lease. The middle is about to lose its links.'),
    stop(
      'The middle could not renew its lease, and it has ended.',
      'n2',
      not(hasLease('n2')),
      chainIs('n1 n2 n3'),
    ),
    stop('Only now does the coordinator remove the middle.', 'n2 coordinator-1', chainIs('n1 n3')),
    LEFT_BEHIND,
    stop(
      'Right: without its lease, the removed server gives no answer. The reader can ask another one.',
      READER,
      op('get x at n2', 'failed'),
      isLinearizable,
    ),
  ]),
]
