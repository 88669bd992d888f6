/** Checks the caption of each frame of the Raft and ABD slideshows against what the frame shows. */
import { expect, test } from 'vitest'
import { RAFT_CHAPTER } from '../../../../../workbench/learn/page/chapters/12-raft.ts'
import { LINEARIZABILITY_CHAPTER } from '../../../../../workbench/learn/page/chapters/14-linearizability.ts'
import type {
  SlideshowFrame,
  SlideshowLogEntry,
} from '../../../../../workbench/learn/page/slideshow/frame.ts'

const termsOf = (log: readonly SlideshowLogEntry[]) => `[${log.map(({ text }) => text || '-').join(' ')}]`

/**
 * Lists what is true in a frame:
 * - `S2 is leader in term 1`: the role and the term of S2.
 * - `S2 has log [- 1 2]`: the term of each entry. A snapshot has replaced the entries marked `-`.
 * - `S2 drops [6 7]`: the terms of the entries that S2 deletes.
 * - `S2 commit 3`, `S2 voted for S1 in term 1`: a note that is drawn beside S2.
 * - `S2 timer 3 of 12`: how much of its election timeout has passed.
 * - `n1 x = A, tag 1`: the value at an ABD replica, and the tag that orders it among the writes.
 * - `S2 to S1: yes`: the label or a field of a message from S2 to S1. `AppendEntries [5 6]` lists the terms of
 *   the entries that are sent, and `have 4` confirms the log up to index 4.
 * - `Ann put x = B waits`: a client's operation, with `waits` if it has no answer yet.
 * - `S2 has nextIndex 3 at S1`: the leader S1 will send entry 3 to S2 next.
 * - `2 messages`: the number of messages in the frame.
 */
const factsOf = ({ nodes, arrows, operations }: SlideshowFrame): readonly string[] => [
  ...nodes.flatMap(({ id, role, term, log, deletedEntries, notes, timer, values, nextIndexes = [] }) =>
    [
      `is ${role} in term ${term}`,
      `has log ${termsOf(log)}`,
      `drops ${termsOf(deletedEntries)}`,
      `timer ${timer?.elapsed} of ${timer?.timeout}`,
      ...values.map(({ value, note }) => `x = ${value}, ${note}`),
      ...nextIndexes.map(({ leader, index }) => `has nextIndex ${index} at ${leader}`),
      ...notes,
    ].map((fact) => `${id} ${fact}`),
  ),
  ...arrows.flatMap(({ from, to, label, fields, outcome }) =>
    outcome === 'lost'
      ? [`${from} to ${to}: lost`]
      : [label, ...fields].map((fact) => `${from} to ${to}: ${fact}`),
  ),
  ...operations.map(({ client, text, to }) => `${client} ${text}${to === null ? ' waits' : ''}`),
  `${arrows.length} messages`,
]

interface ExpectedFrame {
  /** Words that the caption must contain. */
  readonly captionPart: string
  /** The claims of the caption, in the form that `factsOf` returns. */
  readonly facts: readonly string[]
}

/** The first frames of the slideshows `longest` and `last-term`. */
const BEFORE_THE_VOTE: readonly ExpectedFrame[] = [
  {
    captionPart: 'Only its entry of term 5',
    facts: ['S1 is down in term 7', 'S1 has log [5 6 7]', 'S2 has log [5]', 'S3 has log [5]'],
  },
  {
    captionPart: 'so it is committed',
    facts: [
      'S2 is leader in term 8',
      'S2 has log [5 8]',
      'S3 to S2: have 2',
      'S2 commit 2',
      'S1 has log [5 6 7]',
    ],
  },
  {
    captionPart: 'lacks the committed entry',
    facts: [
      'S2 is down in term 8',
      'S1 is follower in term 7',
      'S1 has log [5 6 7]',
      'S3 has log [5 8]',
      'S3 commit 2',
    ],
  },
  {
    captionPart: 'has voted for S2 in that term',
    facts: ['S1 to S3: RequestVote, term 8', 'S3 to S1: no', 'S3 voted for S2 in term 8'],
  },
]

interface BacktrackingCase {
  /** The terms in the follower's log at the start. */
  readonly log: string
  /** The frame in which the follower refuses. xTerm, xIndex and xLen tell the leader how far to go back. */
  readonly refusal: ExpectedFrame
  /** Words of the caption that says where the leader continues. */
  readonly conclusion: string
  /** The terms of the entries that the follower drops. */
  readonly dropped: string
}

const logBacktrackingFrames = ({
  log,
  refusal,
  conclusion,
  dropped,
}: BacktrackingCase): readonly ExpectedFrame[] => [
  {
    captionPart: `with the log ${log}.`,
    facts: ['S1 is down in term 6', `S1 has log [${log}]`, 'S2 has log [4 6 6]'],
  },
  { captionPart: 'assumes the same log', facts: ['S2 is leader in term 7', 'S2 to S1: lost'] },
  {
    captionPart: 'term 6 at index 3',
    facts: [
      'S1 is follower in term 7',
      'S2 to S1: AppendEntries (heartbeat)',
      'S2 to S1: prevIndex: 3',
      'S2 to S1: prevTerm: 6',
    ],
  },
  { captionPart: refusal.captionPart, facts: ['S1 to S2: does not fit', ...refusal.facts] },
  {
    captionPart: conclusion,
    facts: [
      'S2 has log [4 6 6 7]',
      'S2 to S1: prevIndex: 1',
      'S2 to S1: AppendEntries [6 6 7]',
      `S1 drops [${dropped}]`,
    ],
  },
  {
    captionPart: 'The logs agree',
    facts: ['S1 to S2: have 4', 'S1 has log [4 6 6 7]', 'S2 has log [4 6 6 7]'],
  },
]

/** The first frames of the slideshows `forgotten` and `kept`. */
const BEFORE_THE_RESTART: readonly ExpectedFrame[] = [
  {
    captionPart: 'candidate in term 1',
    facts: ['S1 to S3: lost', 'S1 to S2: RequestVote, term 1', '2 messages', 'S1 is candidate in term 1'],
  },
  {
    captionPart: 'S2 votes for S1',
    facts: ['S2 voted for S1 in term 1', 'S1 voted for S1 in term 1', 'S1 is leader in term 1'],
  },
  {
    captionPart: 'S3 knows nothing',
    facts: [
      'S2 is down in term 1',
      'S1 to S2: lost',
      'S1 to S3: lost',
      'S2 has log []',
      'S3 is follower in term 0',
    ],
  },
]

/** The first frames of the slideshows `no-write-back` and `write-back`. */
const BEFORE_THE_ANSWER: readonly ExpectedFrame[] = [
  {
    captionPart: 'a number above the highest',
    facts: ['Ann to n1: put x = A', 'n2 to n1: tag 0', 'n1 x = A, tag 1'],
  },
  {
    captionPart: 'as soon as a quorum',
    facts: ['n1 to n2: store A', 'n1 to n3: store A', 'n2 to n1: stored', 'Ann put x = A'],
  },
  {
    captionPart: 'Only n1 has B',
    facts: ['n1 to n2: lost', 'n1 to n3: lost', 'n1 x = B, tag 2', 'n2 x = A, tag 1', 'n3 x = A, tag 1'],
  },
  {
    captionPart: 'here n1 and n2',
    facts: ['Ann put x = B waits', 'Bob to n1: get x', 'n1 to n2: your tag?', '2 messages'],
  },
]
const SECOND_READ: ExpectedFrame = {
  captionPart: 'n2 and n3, without n1',
  facts: ['Bob to n2: get x', 'n2 to n3: your tag?', '2 messages'],
}

const atAllThree = (...facts: readonly string[]) =>
  ['S1', 'S2', 'S3'].flatMap((id) => facts.map((fact) => `${id} ${fact}`))

const EXPECTED_FRAMES_BY_SLIDESHOW: Readonly<Record<string, readonly ExpectedFrame[]>> = {
  'first-election': [
    {
      captionPart: '15, 12 and 18',
      facts: ['S1 timer 0 of 15', 'S2 timer 0 of 12', 'S3 timer 0 of 18', 'S2 is follower in term 0'],
    },
    {
      captionPart: 'S2 runs out first',
      facts: ['S1 timer 12 of 15', 'S2 is candidate in term 1', 'S2 voted for S2 in term 1', '0 messages'],
    },
    {
      captionPart: 'sends RequestVote',
      facts: [
        'S2 to S1: RequestVote, term 1',
        '2 messages',
        'S1 voted for S2 in term 1',
        'S2 is candidate in term 1',
      ],
    },
    {
      captionPart: 'S2 the leader',
      facts: [
        'S1 to S2: yes',
        'S3 to S2: yes',
        '2 messages',
        'S2 is leader in term 1',
        'S2 has log [1]',
        'S1 has log []',
      ],
    },
    {
      captionPart: 'sends this entry',
      facts: ['S2 to S1: AppendEntries [1]', '2 messages', 'S1 has log [1]', 'S2 commit 0'],
    },
    {
      captionPart: 'They reply',
      facts: ['S1 to S2: have 1', 'S3 to S2: have 1', '2 messages', 'S2 commit 1'],
    },
    {
      captionPart: 'starts the timers again',
      facts: [
        'S2 to S1: AppendEntries (heartbeat)',
        'S2 to S3: AppendEntries (heartbeat)',
        'S1 timer 0 of 15',
        'S3 timer 0 of 18',
      ],
    },
  ],
  'leader-crash': [
    {
      captionPart: 'second entry',
      facts: ['S2 is leader in term 1', 'S2 has log [1 1]', 'S1 has log [1]', '0 messages'],
    },
    {
      captionPart: 'sends the entry',
      facts: ['S2 to S1: AppendEntries [1]', '2 messages', 'S1 has log [1 1]', 'S2 commit 1'],
    },
    {
      captionPart: 'the leader commits',
      facts: ['S1 to S2: have 2', '2 messages', 'S2 commit 2', 'S1 commit 1', 'S3 commit 1'],
    },
    {
      captionPart: 'timers run on',
      facts: ['S2 is down in term 1', '0 messages', 'S1 timer 14 of 15', 'S3 timer 14 of 18', 'S1 commit 2'],
    },
    {
      captionPart: 'asks for votes in term 2',
      facts: ['S1 to S3: RequestVote, term 2', 'S1 to S2: lost', 'S1 is candidate in term 2'],
    },
    {
      captionPart: 'leader of term 2',
      facts: ['S3 to S1: yes', 'S1 is leader in term 2', 'S1 has log [1 1 2]', 'S1 commit 2'],
    },
  ],
  'pre-vote': [
    { captionPart: 'S3 is cut off', facts: ['S1 is leader in term 1', 'S3 is follower in term 1'] },
    {
      captionPart: 'a new term each time',
      facts: ['S3 to S1: lost', 'S3 is candidate in term 3', 'S1 is leader in term 1'],
    },
    { captionPart: 'must step down', facts: ['S3 to S1: RequestVote, term 4', 'S1 is follower in term 4'] },
    {
      captionPart: 'stays in term 1',
      facts: ['S3 to S1: lost', 'S3 is pre-candidate in term 1', 'S1 is leader in term 1'],
    },
    { captionPart: 'asks again', facts: ['S3 to S1: would you vote for me?', '2 messages'] },
    {
      captionPart: 'still leads term 1',
      facts: ['S1 to S3: I would not', 'S2 to S3: I would not', 'S1 is leader in term 1'],
    },
  ],
  longest: [
    ...BEFORE_THE_VOTE,
    {
      captionPart: 'S1 leads term 9',
      facts: ['S3 voted for S1 in term 9', 'S1 is leader in term 9', 'S1 has log [5 6 7 9]'],
    },
    {
      captionPart: 'stops S3',
      facts: [
        'S1 to S3: prevTerm: 6',
        'S3 has log [5 8]',
        'S3 commit 2',
        'S3 is down in term 9',
        'S3 stopped: LeaderCompleteness',
      ],
    },
  ],
  'last-term': [
    ...BEFORE_THE_VOTE,
    {
      captionPart: 'S3 refuses again',
      facts: ['S1 to S3: term: 9', 'S1 to S3: lastTerm: 7', 'S3 has log [5 8]', 'S3 to S1: no'],
    },
    { captionPart: 'S3 leads term 10', facts: ['S1 voted for S3 in term 10', 'S3 is leader in term 10'] },
    { captionPart: 'terms 6 and 7', facts: ['S1 drops [6 7]', 'S1 has log [5 8 10]', 'S3 has log [5 8 10]'] },
  ],
  'your-logs': [
    {
      captionPart: 'always from these logs',
      facts: ['S1 has log [5 6 7]', 'S2 has log [5 8]', 'S3 has log [5 8]'],
    },
    {
      captionPart: 'nobody else votes for it. It is not elected',
      facts: ['S2 to S1: no', 'S3 to S1: no', 'S1 is candidate in term 9'],
    },
    {
      captionPart: 'up to date enough for S1 and S3. With its own vote, it has a majority',
      facts: ['S1 to S2: yes', 'S3 to S2: yes', 'S2 is leader in term 9'],
    },
    {
      captionPart: 'up to date enough for S1 and S2. With its own vote, it has a majority',
      facts: ['S1 to S3: yes', 'S2 to S3: yes', 'S3 is leader in term 9'],
    },
    {
      captionPart: 'S2 and S3 can be elected',
      facts: ['S1 has log [5 6 7]', 'S2 has log [5 8]', 'S3 has log [5 8]'],
    },
  ],
  'consistency-check': [
    {
      captionPart: 'both lack only entry 4',
      facts: [
        'S3 is leader in term 6',
        'S3 has log [3 3 5 6]',
        'S1 has nextIndex 4 at S3',
        'S2 has nextIndex 4 at S3',
      ],
    },
    {
      captionPart: 'term 5 at index 3',
      facts: [
        'S3 to S1: AppendEntries [6]',
        'S3 to S1: prevIndex: 3',
        'S3 to S2: prevTerm: 5',
        'S1 has log [3]',
        'S2 has log [3 3 4]',
      ],
    },
    {
      captionPart: 'back by one, to 3',
      facts: [
        'S1 to S3: does not fit',
        'S2 to S3: does not fit',
        'S1 has nextIndex 3 at S3',
        'S2 has nextIndex 3 at S3',
      ],
    },
    {
      captionPart: 'term 3 at index 2',
      facts: [
        'S3 to S2: AppendEntries [5 6]',
        'S3 to S2: prevIndex: 2',
        'S3 to S2: prevTerm: 3',
        'S2 drops [4]',
        'S2 has log [3 3 5 6]',
      ],
    },
    {
      captionPart: 'goes back to 2',
      facts: [
        'S2 to S3: have 4',
        'S2 has nextIndex 5 at S3',
        'S1 to S3: does not fit',
        'S1 has nextIndex 2 at S3',
      ],
    },
    {
      captionPart: 'term 3 at index 1',
      facts: [
        'S3 to S1: prevIndex: 1',
        'S3 to S1: prevTerm: 3',
        'S3 to S1: AppendEntries [3 5 6]',
        'S1 has log [3 3 5 6]',
      ],
    },
    { captionPart: 'All logs agree', facts: ['S1 to S3: have 4', 'S1 has nextIndex 5 at S3'] },
  ],
  'backup-lacks': logBacktrackingFrames({
    log: '4 5 5',
    refusal: {
      captionPart: 'it has term 5 there (XTerm), and that this term begins at index 2',
      facts: ['S1 to S2: xTerm: 5', 'S1 to S2: xIndex: 2'],
    },
    conclusion: 'no entry of term 5',
    dropped: '5 5',
  }),
  'backup-has': logBacktrackingFrames({
    log: '4 4 4',
    refusal: {
      captionPart: 'it has term 4 there (XTerm), and that this term begins at index 1',
      facts: ['S1 to S2: xTerm: 4', 'S1 to S2: xIndex: 1'],
    },
    conclusion: 'only up to index 1',
    dropped: '4 4',
  }),
  'backup-short': logBacktrackingFrames({
    log: '4',
    refusal: { captionPart: 'length 1', facts: ['S1 to S2: xTerm: null', 'S1 to S2: xLen: 1'] },
    conclusion: 'after the end',
    dropped: '',
  }),
  forgotten: [
    ...BEFORE_THE_RESTART,
    { captionPart: 'forgotten both', facts: ['S2 is follower in term 0'] },
    {
      captionPart: 'two leaders',
      facts: ['S2 voted for S3 in term 1', 'S1 is leader in term 1', 'S3 is leader in term 1'],
    },
    {
      captionPart: 'stops S1',
      facts: ['S3 to S1: term: 1', 'S1 is down in term 1', 'S1 stopped: ElectionSafety'],
    },
  ],
  kept: [
    ...BEFORE_THE_RESTART,
    {
      captionPart: 'voted for S1 in term 1',
      facts: ['S2 is follower in term 1', 'S2 voted for S1 in term 1'],
    },
    {
      captionPart: 'has voted in that term',
      facts: ['S3 to S2: RequestVote, term 1', 'S2 to S3: no', 'S3 is candidate in term 1'],
    },
    {
      captionPart: 'wins term 2',
      facts: ['S3 is leader in term 2', 'S1 is leader in term 1', 'S1 commit 0'],
    },
    { captionPart: 'becomes a follower', facts: ['S3 to S1: term: 2', 'S1 is follower in term 2'] },
  ],
  'no-disk': [
    {
      captionPart: 'three entries are committed',
      facts: atAllThree('has log [1 1 1]', 'commit 3', 'lastApplied 3', 'x = 2'),
    },
    {
      captionPart: 'are 0 again',
      facts: atAllThree('has log [1 1 1]', 'voted for S1 in term 1', 'commit 0', 'lastApplied 0', 'x = 0'),
    },
    {
      captionPart: 'Nobody knows what is committed',
      facts: ['S2 is leader in term 2', 'S2 has log [1 1 1 2]', ...atAllThree('commit 0')],
    },
    {
      captionPart: 'found commitIndex again',
      facts: ['S1 to S2: have 4', 'S2 commit 4', 'S2 lastApplied 4', 'S2 x = 2', 'S1 x = 0'],
    },
    {
      captionPart: 'to the followers',
      facts: ['S2 to S1: commit: 4', ...atAllThree('lastApplied 4', 'x = 2')],
    },
    { captionPart: 'lost together with x', facts: ['0 messages'] },
  ],
  snapshot: [
    { captionPart: 'only the first entry', facts: ['S3 is down in term 1', 'S3 has log [1]'] },
    {
      captionPart: 'commits three entries',
      facts: ['S1 is leader in term 2', 'S1 commit 3', 'S3 has log [1]'],
    },
    { captionPart: 'by a snapshot', facts: ['S1 has log [- - -]', 'S1 snapshot up to 3'] },
    {
      captionPart: 'sends S3 the snapshot',
      facts: ['S1 has log [- - - 2]', 'S1 to S3: snapshot up to 3', 'S3 has log [- - -]'],
    },
    {
      captionPart: 'gets the fourth entry',
      facts: ['S3 to S1: have 3', 'S1 to S3: AppendEntries [2]', 'S3 has log [- - - 2]'],
    },
    {
      captionPart: 'keeps the fourth entry',
      facts: ['S1 to S3: snapshot up to 3', 'S3 has log [- - - 2]', 'S3 commit 4'],
    },
  ],
  'no-write-back': [
    ...BEFORE_THE_ANSWER,
    {
      captionPart: 'gives Bob B at once',
      facts: ['n2 to n1: tag 1', 'Bob get x → B', '2 messages', 'n2 x = A, tag 1', 'n3 x = A, tag 1'],
    },
    SECOND_READ,
    { captionPart: 'This read is stale', facts: ['n3 to n2: tag 1', 'n2 to Bob: x = A', 'Bob get x → A'] },
    { captionPart: 'says: not linearizable', facts: ['Ann put x = B waits'] },
  ],
  'write-back': [
    ...BEFORE_THE_ANSWER,
    {
      captionPart: 'writes B back',
      facts: [
        'n2 to n1: tag 1',
        'n1 to n2: store B',
        'n1 to n3: store B',
        'n2 to n1: stored',
        'Bob get x → B',
      ],
    },
    SECOND_READ,
    { captionPart: 'gets it again', facts: ['n2 x = B, tag 2', 'n3 x = B, tag 2', 'n2 to Bob: x = B'] },
    { captionPart: 'says: linearizable', facts: ['Ann put x = B waits'] },
  ],
}

// The reader controls a live slideshow, so it has no fixed frames to check.
const slideshows = [...RAFT_CHAPTER.scenarios, ...LINEARIZABILITY_CHAPTER.scenarios].flatMap((scenario) =>
  scenario.kind === 'slideshow' && scenario.live === undefined ? [scenario] : [],
)

test.each(slideshows)('$id has five to eight frames, and each caption is true', ({ id, frames }) => {
  const expectedFrames = EXPECTED_FRAMES_BY_SLIDESHOW[id] ?? []
  expect(expectedFrames.length).toBeGreaterThanOrEqual(5)
  expect(expectedFrames.length).toBeLessThanOrEqual(8)
  expect(frames()).toHaveLength(expectedFrames.length)

  for (const [i, frame] of frames().entries()) {
    const { captionPart, facts } = expectedFrames[i] ?? expect.fail(`frame ${i} is not expected`)
    expect(frame.caption).toContain(captionPart)
    for (const fact of facts) expect(factsOf(frame), frame.caption).toContain(fact)
  }
})
