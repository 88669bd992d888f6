/**
 * Tests what a student reads in the live Raft simulation of chapter 12, and how a run is rewound. A run
 * begins with one of these setups:
 * - `FREE_PLAY`: S1 leads term 1, and all five servers have its first entry.
 * - `TWO_LEADERS`: the same with three servers. Its name comes from the challenge that starts there.
 * - `LOST_MAJORITY_ENTRY`: nobody leads, and S5 is down. The terms of the entries are 1, 2 at S1 and S2;
 *   1 at S3 and S4; and 1, 3 at S5.
 */
import { expect, test } from 'vitest'
import { formatRunRecord, parseRunRecord } from '../../../../../workbench/learn/page/board/run-record.ts'
import type { LiveRaftAction } from '../../../../../workbench/learn/page/raft-board/live-raft-cluster.ts'
import { LIVE_STEPS_MAX, LiveRaftRun } from '../../../../../workbench/learn/page/raft-board/live-raft-run.ts'
import {
  FREE_PLAY,
  FREE_PLAY_WITH_PRE_VOTES,
  type LiveRaftSetup,
  LOST_MAJORITY_ENTRY,
  TWO_LEADERS,
} from '../../../../../workbench/learn/page/raft-board/live-setups.ts'

/**
 * Performs actions such as `stop S1, advance, drop S2 S3`, and returns the sentences of their steps.
 * - `advance` delivers the messages in flight. If there are none, it skips to the next timer.
 * - `stop S1` and `start S1` crash and restart S1, and `submit S1` gives it a client's command.
 * - `time-out S1` lets the election timer of S1 run out.
 * - `cut S1 S2` cuts a link, and `drop S1 S2` drops the message that is on its way from S1 to S2.
 */
function play(run: LiveRaftRun, script: string): string[] {
  return script.split(', ').flatMap((words) => {
    const [type, server, other] = words.split(' ')
    const index = run.step.frame.arrows.findIndex(({ from, to }) => from === server && to === other)
    run.perform((type === 'drop' ? { type, index } : { type, server, other }) as LiveRaftAction)
    return run.step.sentences
  })
}

interface Defeat {
  readonly cause: string
  readonly setup: LiveRaftSetup
  readonly script: string
  /** Sentences that the run must have, in this order. */
  readonly sentences: readonly string[]
}

const DEFEATS: readonly Defeat[] = [
  {
    cause: 'a log with a lower last term',
    setup: LOST_MAJORITY_ENTRY,
    script: 'time-out S3, advance, advance',
    sentences: [
      'S1 and S2 refuse S3: their last entry has term 2, and the candidate’s has term 1.',
      'S3 loses the election of term 4, with only 2 of the 3 votes that it needs: S1 and S2 have logs that end in a higher term; S5 was down.',
    ],
  },
  {
    cause: 'a shorter log',
    setup: FREE_PLAY,
    script: 'submit S1, drop S1 S5, advance, stop S1, time-out S5, advance, advance',
    sentences: [
      'S2, S3 and S4 refuse S5: the last terms are equal, but they have 2 entries, and the candidate has only 1.',
      'S5 loses the election of term 2, with only 1 of the 3 votes that it needs: S1 was down; S2, S3 and S4 have longer logs.',
    ],
  },
  {
    cause: 'votes that are already given',
    setup: FREE_PLAY,
    script: 'stop S1, time-out S2, time-out S3, advance, advance',
    sentences: [
      'S4 and S5 refuse S3: they have already voted for S2 in term 2.',
      'S3 loses the election of term 2, with only 1 of the 3 votes that it needs: S1 was down; S2 voted for itself; S4 and S5 voted for S2.',
    ],
  },
  {
    cause: 'a split vote',
    setup: FREE_PLAY,
    script: 'stop S1, time-out S2, time-out S3, drop S2 S5, advance, advance',
    sentences: ['The vote is split between S2 and S3, and none of them wins term 2.'],
  },
  {
    cause: 'a higher term',
    setup: TWO_LEADERS,
    script: 'time-out S2, time-out S3, time-out S3, drop S2 S1, drop S3 S2, advance',
    sentences: [
      'S3 refuses S2: it is in term 3 already, and the candidate is only in term 2.',
      'S2 loses the election of term 2: a message of S3 has the higher term 3.',
    ],
  },
  {
    cause: 'a pre-vote among servers that hear their leader',
    setup: FREE_PLAY_WITH_PRE_VOTES,
    script: 'time-out S3, advance, advance',
    sentences: [
      'S1 refuses the pre-vote of S3: it still leads term 1.',
      'S3 loses the pre-vote, with only 1 of the 3 votes that it needs: S1 still leads; S2, S4 and S5 have recently heard from the leader S1.',
    ],
  },
  {
    cause: 'a voter that hears its leader again after the pre-vote',
    setup: { ...TWO_LEADERS, preVotes: true },
    script: 'cut S1 S2, advance, advance, stop S3, start S3, time-out S2, advance, advance, advance',
    sentences: [
      'S3 ignores S2: it has recently heard from the leader S1.',
      'S2 loses the election of term 2, with only 1 of the 2 votes that it needs: its link to S1 was cut; S3 has recently heard from the leader S1.',
    ],
  },
  {
    cause: 'lost messages',
    setup: FREE_PLAY,
    script: 'cut S2 S3, time-out S2, drop S2 S4, advance, drop S5 S2',
    sentences: [
      'S2 loses the election of term 2, with at most 2 of the 3 votes that it needs: its request to S4 was dropped; its link to S3 was cut; the vote of S5 was lost.',
    ],
  },
  {
    cause: 'too few servers',
    setup: FREE_PLAY,
    script: 'stop S1, stop S2, stop S3, time-out S4, advance',
    sentences: [
      'S4 loses the election of term 2, with at most 2 of the 3 votes that it needs: S1, S2 and S3 were down.',
      'With 2 of 5 servers up, nobody can get a majority.',
    ],
  },
]

test.each(DEFEATS)('the sentences explain a defeat by $cause', ({ setup, script, sentences }) => {
  const shownSentences = play(new LiveRaftRun(setup), script)
  expect(
    shownSentences.filter((sentence) => sentences.includes(sentence)),
    shownSentences.join('\n'),
  ).toEqual(sentences)
})

test('two servers that win their pre-votes with the same voters share a sentence in the plural', () => {
  const run = new LiveRaftRun({ logs: { S1: [], S2: [] }, preVotes: true, opening: 'Nobody leads.' })
  expect(play(run, 'time-out S1, time-out S2, advance, advance')).toContain(
    'S1 and S2 have the pre-votes of S1 and S2, which are 2 of 2, so they ask for real votes in term 1.',
  )
})

test('a pre-vote that reaches its candidate is not called a vote', () => {
  const run = new LiveRaftRun({ ...LOST_MAJORITY_ENTRY, preVotes: true })
  play(run, 'time-out S1, drop S1 S3, drop S1 S4, advance')
  expect(play(run, 'advance')).toEqual(['The pre-vote of S2 reaches S1, which stays a pre-candidate.'])
})

test('a leader says why it does not commit an older entry that a majority has (Raft §5.4.2)', () => {
  const shownSentences = play(new LiveRaftRun(LOST_MAJORITY_ENTRY), `time-out S1${', advance'.repeat(8)}`)
  expect(shownSentences.filter((sentence) => sentence.includes('commit'))).toEqual([
    'A majority has entry 2, but S1 does not commit it: it is from term 2, and S1 leads term 4.',
    'S1 commits entries 1 to 3: S1, S2 and S3 have entry 3, and are a majority.',
  ])
})

test('no sentence is in two consecutive steps, from the leader’s crash until long after the election', () => {
  const run = new LiveRaftRun(FREE_PLAY)
  play(run, 'stop S1')
  for (let i = 0; i < 30; i++) {
    const previous = run.step.sentences
    run.goForward()
    expect(run.step.sentences.filter((sentence) => previous.includes(sentence))).toEqual([])
  }
  expect(run.step.leader).not.toBeNull()
})

test('an action at an earlier step replaces the later ones, as if they had never happened', () => {
  const direct = new LiveRaftRun(FREE_PLAY)
  play(direct, 'stop S1, advance, start S1, advance')

  const run = new LiveRaftRun(FREE_PLAY)
  play(run, 'stop S1, advance, advance, stop S3, advance')
  // Go back to the state after `stop S1, advance`. At the last step, going forward is an `advance`.
  for (let i = 0; i < 3; i++) run.goBack()
  play(run, 'start S1')
  run.goForward()
  expect(run.stepIndex, 'the four actions of the direct run').toBe(4)
  expect(run.step).toEqual(direct.step)
})

test('a run does not go on without servers, or beyond its limit', () => {
  const run = new LiveRaftRun(TWO_LEADERS)
  expect(play(run, 'stop S1, stop S2, stop S3').at(-1)).toContain('No server is up')
  expect(run.canGoForward).toBe(false)

  play(run, 'start S1')
  for (let i = 0; i < LIVE_STEPS_MAX; i++) run.goForward()
  expect(run.stepIndex).toBe(LIVE_STEPS_MAX)
  expect(() => play(run, 'start S2')).toThrow('at most')
})

test('an address gives the same step, and the same steps after it', () => {
  const run = new LiveRaftRun(FREE_PLAY)
  play(run, 'stop S1, time-out S2, drop S2 S3, advance, cut S2 S4, advance, advance')
  run.goBack()
  const linked = LiveRaftRun.fromRecord(FREE_PLAY, parseRunRecord(formatRunRecord(run.toRecord())))
  expect(linked.toRecord()).toMatchObject({ moment: 6, end: 7 })
  expect(linked.step).toEqual(run.step)
  for (const each of [run, linked]) each.goForward()
  expect(linked.step).toEqual(run.step)
})

test('an address with an impossible action, or too many steps, is refused', () => {
  const open = (query: string) => () => LiveRaftRun.fromRecord(TWO_LEADERS, parseRunRecord(query))
  for (const action of [{ type: 'start', server: 'S1' }, { type: 'stop', server: 'S9' }, 7])
    expect(open(formatRunRecord({ actions: [[0, action]] }))).toThrow('action 1 is not possible at step 0')
  expect(open('at=99999999')).toThrow('at most')
})

test.each([
  { script: 'advance', why: null },
  { script: 'cut S1 S2', why: /^Only S1 leads/ },
  { script: 'stop S1', why: /^S1 was stopped.* Nobody leads now/ },
  { script: 'time-out S2, advance, advance', why: /^S1 heard of a higher term.* Only S2 leads/ },
  { script: 'cut S1 S2, cut S1 S3, time-out S2, advance, advance', why: null },
])('"Two leaders" says whether and why "$script" has failed', ({ script, why }) => {
  const run = new LiveRaftRun(TWO_LEADERS)
  play(run, script)
  expect(run.step.whyUnsolved).toEqual(why && expect.stringMatching(why))
})
