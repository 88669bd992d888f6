/** Checks the caption of each stop (step) of the Raft and ABD slideshows against what the cores do. */
import { expect, test } from 'vitest'
import { RAFT_CHAPTER } from '../../../../../workbench/learn/page/chapters/12-raft.ts'
import { LINEARIZABILITY_CHAPTER } from '../../../../../workbench/learn/page/chapters/14-linearizability.ts'
import type {
  SlideshowFrame,
  SlideshowLogEntry,
} from '../../../../../workbench/learn/page/slideshow/frame.ts'

const termsOf = (slots: readonly SlideshowLogEntry[]) => `[${slots.map(({ text }) => text || '-').join(' ')}]`

/**
 * Lists what is true in a picture:
 * - `S2 leader 1`: the role and the term of S2.
 * - `S2 [- 1 2]`: the term of each entry in its log. A snapshot has replaced the entries marked `-`.
 * - `S2>S1 heartbeat`: the label or a field of a message from S2 to S1.
 * - `2 messages`: the number of messages in the picture.
 */
const factsOf = ({ nodes, arrows, operations }: SlideshowFrame): readonly string[] => [
  ...nodes.flatMap(({ id, role, term, slots, dropped, notes, timer, values }) =>
    [
      `${role} ${term}`,
      termsOf(slots),
      `drops ${termsOf(dropped)}`,
      `timer ${timer?.elapsed} of ${timer?.timeout}`,
      ...values.map(({ value, note }) => `x = ${value}, ${note}`),
      ...notes,
    ].map((fact) => `${id} ${fact}`),
  ),
  ...arrows.flatMap(({ from, to, label, fields, outcome }) =>
    outcome === 'lost' ? [`${from}>${to} lost`] : [label, ...fields].map((fact) => `${from}>${to} ${fact}`),
  ),
  ...operations.map(({ client, text, to }) => `${client} ${text}${to === null ? ' waits' : ''}`),
  `${arrows.length} messages`,
]

/** A stop: some words of its sentence, and the facts that the sentence states, separated by semicolons. */
type Stop = readonly [words: string, facts: string]

const BEFORE_THE_VOTE: readonly Stop[] = [
  ['Only its entry of term 5', 'S1 down 7; S1 [5 6 7]; S2 [5]; S3 [5]'],
  ['so it is committed', 'S2 leader 8; S2 [5 8]; S3>S2 have 2; S2 commit 2; S1 [5 6 7]'],
  ['lacks the committed entry', 'S2 down 8; S1 follower 7; S1 [5 6 7]; S3 [5 8]; S3 commit 2'],
  ['has voted for S2 in that term', 'S1>S3 vote for me in 8; S3>S1 no; S3 voted for S2 in term 8'],
]

const logBacktrackingStops = (
  log: string,
  refusal: Stop,
  conclusion: string,
  dropped: string,
): readonly Stop[] => [
  [`with the log ${log}.`, `S1 down 6; S1 [${log}]; S2 [4 6 6]`],
  ['assumes the same log', 'S2 leader 7; S2>S1 lost'],
  ['term 6 at index 3', 'S1 follower 7; S2>S1 heartbeat; S2>S1 prevIndex: 3; S2>S1 prevTerm: 6'],
  [refusal[0], `S1>S2 does not fit; ${refusal[1]}`],
  [conclusion, `S2 [4 6 6 7]; S2>S1 prevIndex: 1; S2>S1 append 6 6 7; S1 drops [${dropped}]`],
  ['The logs agree', 'S1>S2 have 4; S1 [4 6 6 7]; S2 [4 6 6 7]'],
]

const BEFORE_THE_RESTART: readonly Stop[] = [
  ['candidate in term 1', 'S1>S3 lost; S1>S2 vote for me in 1; 2 messages; S1 candidate 1'],
  ['S2 votes for S1', 'S2 voted for S1 in term 1; S1 voted for S1 in term 1; S1 leader 1'],
  ['S3 knows nothing', 'S2 down 1; S1>S2 lost; S1>S3 lost; S2 []; S3 follower 0'],
]

const BEFORE_THE_ANSWER: readonly Stop[] = [
  ['a number above the highest', 'Ann>n1 put x = A; n2>n1 tag 0; n1 x = A, tag 1'],
  ['as soon as a quorum', 'n1>n2 store A; n1>n3 store A; n2>n1 stored; Ann put x = A'],
  ['Only n1 has', 'n1>n2 lost; n1>n3 lost; n1 x = B, tag 2; n2 x = A, tag 1; n3 x = A, tag 1'],
  ['here n1 and n2', 'Ann put x = B waits; Bob>n1 get x; n1>n2 your tag?; 2 messages'],
]
const SECOND_READ: Stop = ['n2 and n3, without n1', 'Bob>n2 get x; n2>n3 your tag?; 2 messages']

const STOPS: Readonly<Record<string, readonly Stop[]>> = {
  'first-election': [
    ['15, 12 and 18', 'S1 timer 0 of 15; S2 timer 0 of 12; S3 timer 0 of 18; S2 follower 0'],
    ['S2 runs out first', 'S1 timer 12 of 15; S2 candidate 1; S2 voted for S2 in term 1; 0 messages'],
    ['asks the others', 'S2>S1 vote for me in 1; 2 messages; S1 voted for S2 in term 1; S2 candidate 1'],
    ['S2 the leader', 'S1>S2 yes; S3>S2 yes; 2 messages; S2 leader 1; S2 [1]; S1 []'],
    ['sends this entry', 'S2>S1 append 1; 2 messages; S1 [1]; S2 commit 0'],
    ['They reply', 'S1>S2 have 1; S3>S2 have 1; 2 messages; S2 commit 1'],
    ['starts the timers again', 'S2>S1 heartbeat; S2>S3 heartbeat; S1 timer 0 of 15; S3 timer 0 of 18'],
  ],
  'leader-crash': [
    ['second entry', 'S2 leader 1; S2 [1 1]; S1 [1]; 0 messages'],
    ['sends the entry', 'S2>S1 append 1; 2 messages; S1 [1 1]; S2 commit 1'],
    ['the leader commits', 'S1>S2 have 2; 2 messages; S2 commit 2; S1 commit 1; S3 commit 1'],
    ['timers run on', 'S2 down 1; 0 messages; S1 timer 14 of 15; S3 timer 14 of 18; S1 commit 2'],
    ['asks for votes in term 2', 'S1>S3 vote for me in 2; S1>S2 lost; S1 candidate 2'],
    ['leader of term 2', 'S3>S1 yes; S1 leader 2; S1 [1 1 2]; S1 commit 2'],
  ],
  'pre-vote': [
    ['S3 is cut off', 'S1 leader 1; S3 follower 1'],
    ['a new term each time', 'S3>S1 lost; S3 candidate 3; S1 leader 1'],
    ['must step down', 'S3>S1 vote for me in 4; S1 follower 4'],
    ['stays in term 1', 'S3>S1 lost; S3 pre-candidate 1; S1 leader 1'],
    ['asks again', 'S3>S1 would you vote for me?; 2 messages'],
    ['still leads term 1', 'S1>S3 I would not; S2>S3 I would not; S1 leader 1'],
  ],
  longest: [
    ...BEFORE_THE_VOTE,
    ['S1 leads term 9', 'S3 voted for S1 in term 9; S1 leader 9; S1 [5 6 7 9]'],
    ['stops S3', 'S1>S3 prevTerm: 6; S3 [5 8]; S3 commit 2; S3 down 9; S3 stopped: LeaderCompleteness'],
  ],
  'last-term': [
    ...BEFORE_THE_VOTE,
    ['S3 refuses again', 'S1>S3 term: 9; S1>S3 lastTerm: 7; S3 [5 8]; S3>S1 no'],
    ['S3 leads term 10', 'S1 voted for S3 in term 10; S3 leader 10'],
    ['terms 6 and 7', 'S1 drops [6 7]; S1 [5 8 10]; S3 [5 8 10]'],
  ],
  'your-logs': [
    ['always from these logs', 'S1 [5 6 7]; S2 [5 8]; S3 [5 8]'],
    ['nobody else votes for it. It is not', 'S2>S1 no; S3>S1 no; S1 candidate 9'],
    ['for S1 and S3. With its own', 'S1>S2 yes; S3>S2 yes; S2 leader 9'],
    ['for S1 and S2. With its own', 'S1>S3 yes; S2>S3 yes; S3 leader 9'],
    ['S2 and S3 can be elected', 'S1 [5 6 7]; S2 [5 8]; S3 [5 8]'],
  ],
  'backup-lacks': logBacktrackingStops(
    '4 5 5',
    ['5 there (XTerm), and that this term begins at index 2', 'S1>S2 xTerm: 5; S1>S2 xIndex: 2'],
    'no entry of term 5',
    '5 5',
  ),
  'backup-has': logBacktrackingStops(
    '4 4 4',
    ['4 there (XTerm), and that this term begins at index 1', 'S1>S2 xTerm: 4; S1>S2 xIndex: 1'],
    'only up to index 1',
    '4 4',
  ),
  'backup-short': logBacktrackingStops(
    '4',
    ['length 1', 'S1>S2 xTerm: null; S1>S2 xLen: 1'],
    'after the end',
    '',
  ),
  forgotten: [
    ...BEFORE_THE_RESTART,
    ['forgotten both', 'S2 follower 0'],
    ['two leaders', 'S2 voted for S3 in term 1; S1 leader 1; S3 leader 1'],
    ['stops S1', 'S3>S1 term: 1; S1 down 1; S1 stopped: ElectionSafety'],
  ],
  kept: [
    ...BEFORE_THE_RESTART,
    ['voted for S1 in term 1', 'S2 follower 1; S2 voted for S1 in term 1'],
    ['has voted in that term', 'S3>S2 vote for me in 1; S2>S3 no; S3 candidate 1'],
    ['wins term 2', 'S3 leader 2; S1 leader 1; S1 commit 0'],
    ['becomes a follower', 'S3>S1 term: 2; S1 follower 2'],
  ],
  snapshot: [
    ['only the first entry', 'S3 down 1; S3 [1]'],
    ['commits three entries', 'S1 leader 2; S1 commit 3; S3 [1]'],
    ['by a snapshot', 'S1 [- - -]; S1 snapshot up to 3'],
    ['sends S3 the snapshot', 'S1 [- - - 2]; S1>S3 snapshot up to 3; S3 [- - -]'],
    ['gets the fourth entry', 'S3>S1 have 3; S1>S3 append 2; S3 [- - - 2]'],
    ['keeps the fourth entry', 'S1>S3 snapshot up to 3; S3 [- - - 2]; S3 commit 4'],
  ],
  'no-write-back': [
    ...BEFORE_THE_ANSWER,
    ['at once', 'n2>n1 tag 1; Bob get x → B; 2 messages; n2 x = A, tag 1; n3 x = A, tag 1'],
    SECOND_READ,
    ['stale', 'n3>n2 tag 1; n2>Bob x = A; Bob get x → A'],
    ['says: not linearizable', 'Ann put x = B waits'],
  ],
  'write-back': [
    ...BEFORE_THE_ANSWER,
    ['writes B back', 'n2>n1 tag 1; n1>n2 store B; n1>n3 store B; n2>n1 stored; Bob get x → B'],
    SECOND_READ,
    ['gets it again', 'n2 x = B, tag 2; n3 x = B, tag 2; n2>Bob x = B'],
    ['says: linearizable', 'Ann put x = B waits'],
  ],
}

const runs = [...RAFT_CHAPTER.scenarios, ...LINEARIZABILITY_CHAPTER.scenarios].flatMap((run) =>
  run.kind === 'slideshow' &&
  run.live === undefined &&
  (RAFT_CHAPTER.scenarios.includes(run) || run.id in STOPS)
    ? [run]
    : [],
)

test.each(runs)('$id has five to eight stops, and each says what the cores do', ({ id, frames }) => {
  const stops = STOPS[id] ?? []
  expect(stops.length).toBeGreaterThanOrEqual(5)
  expect(stops.length).toBeLessThanOrEqual(8)
  expect(frames()).toHaveLength(stops.length)
  for (const [i, frame] of frames().entries()) {
    const [words = '', facts = ''] = stops[i] ?? []
    expect(frame.caption).toContain(words)
    for (const fact of facts.split('; ')) expect(factsOf(frame), frame.caption).toContain(fact)
  }
})
