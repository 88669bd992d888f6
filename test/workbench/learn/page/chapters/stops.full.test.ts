/**
 * Checks the guided run of each board in the guide. A guided run is a simulation that pauses at stops. Each
 * stop has a sentence, a condition `when` that triggers it, and further `claims` that the sentence makes.
 */
import { expect, test } from 'vitest'
import { recordGuidedRun } from '../../../../../workbench/learn/page/board/guided-run.ts'
import { CHAPTERS } from '../../../../../workbench/learn/page/chapters/chapters.ts'
import {
  createStop,
  replicasHaveKeyVersions,
} from '../../../../../workbench/learn/page/chapters/stop-conditions.ts'
import { lateSentences } from './late-sentences.ts'

/** The maximum length of a sentence. A longer one would need a third line on a lecture hall's screen. */
const CHARACTERS_MAX = 130

const boards = CHAPTERS.flatMap(({ number, scenarios }) =>
  scenarios.flatMap((scenario) =>
    scenario.kind === 'board' ? [{ name: `${number}/${scenario.id}`, scenario }] : [],
  ),
)

test.each(boards)('$name: five to eight stops, each with a sentence that is true', async ({ scenario }) => {
  const { board, stops } = await recordGuidedRun(scenario)
  expect(stops.length).toBeGreaterThanOrEqual(5)
  expect(stops.length).toBeLessThanOrEqual(8)
  // A sentence is late if its condition already held at the stop before.
  expect(lateSentences(stops)).toEqual([])
  expect(board.verdict.conclusion).toBe(scenario.expect.verdict)
  // Visit the stops of the guided run from last to first. This checks that going back in time also
  // removes a verdict that belongs to a later stop.
  for (const { sentence, highlights, when, claims, atMs } of stops.toReversed()) {
    board.seek(atMs)
    const { view, verdict } = board
    for (const [i, condition] of [when, ...claims].entries())
      expect.soft(condition(view, verdict), `condition ${i + 1} of: ${sentence}`).toBe(true)
    // Everything that the stop highlights must be in the picture. `n1>n2` names a message.
    const drawn = [
      'coordinators',
      ...[...view.servers, ...view.clients].map(({ name }) => name),
      ...view.messages.filter(({ routine }) => !routine).map(({ from, to }) => `${from}>${to}`),
    ]
    for (const name of highlights) expect.soft(drawn, sentence).toContain(name)
    expect(sentence.length, sentence).toBeLessThanOrEqual(CHARACTERS_MAX)
  }
  // The guided run must stop at every violation.
  for (const { kind, text, atMs } of board.timeline.marks)
    if (kind === 'violation' || kind === 'not-linearizable')
      expect(
        stops.map((each) => each.atMs),
        text,
      ).toContain(atMs)
})

test('recording fails if the condition of a stop never becomes true', async () => {
  // Nobody writes x in this run.
  const stops = [
    createStop({
      sentence: 'x is 5.',
      highlights: ['n1'],
      when: replicasHaveKeyVersions('n1', '5 clean'),
    }),
  ]
  await expect(recordGuidedRun({ options: {}, actions: [], fromMs: 0, untilMs: 300, stops })).rejects.toThrow(
    'x is 5.',
  )
})
