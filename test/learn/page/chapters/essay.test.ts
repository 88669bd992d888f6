/** Holds the sentences of the essay "CRAQ in five minutes" to the runs of the real code. */
import { expect, test } from 'vitest'
import { recordRun } from '../../../../learn/page/board/told-run.ts'
import { AGAINST_A_QUORUM, BOTTLENECK, type Load, SHOWN_MS } from '../../../../learn/page/essay/races.ts'
import * as runs from '../../../../learn/page/essay/runs.ts'
import { Lane } from '../../../../learn/page/race/lane.ts'
import { busyAt, figuresAt } from '../../../../learn/page/race/record.ts'

const { OPENING, CHAIN, CLEAN_AND_DIRTY, WRONG_ANSWER, DEAD_MEMBER, REMOVED_MEMBER } = runs
const TRIALS = [OPENING, CHAIN, CLEAN_AND_DIRTY, WRONG_ANSWER, DEAD_MEMBER, REMOVED_MEMBER].flat()

test.each(TRIALS)('$title: every sentence is true at its stop', async (trial) => {
  const { board, stops } = await recordRun(trial)
  for (const { say, atMs, claims } of stops) {
    board.seek(atMs)
    for (const [i, claim] of claims.entries())
      expect(claim(board.view, board.verdict), `${say} (${i})`).toBe(true)
    expect(board.verdict.conclusion === 'not-linearizable', say).toBe(say.startsWith('Wrong:'))
  }
})

/** Returns the median time and the busy shares of each protocol, at the moment of the verdict. */
async function resultsOf(load: Load | undefined) {
  if (load === undefined) throw new Error('the essay has no such load')
  const results = []
  for (const protocol of load.conditions.protocols) {
    const lane = new Lane(protocol, load.conditions)
    for await (const _ of lane.run()) if (lane.recordedMs >= SHOWN_MS.until) break
    const reading = [0, 1, 2].map((replica) => busyAt(lane.record, { replica, nowMs: SHOWN_MS.until }).read)
    results.push({ ms: figuresAt(lane.record, SHOWN_MS.until)[load.shows].median ?? Number.NaN, reading })
  }
  return results
}

test('the tail keeps up with 100 reads a second but not with 500, and the others answer none', async () => {
  const [[few], [many]] = [await resultsOf(BOTTLENECK[0]), await resultsOf(BOTTLENECK[1])]
  expect(few?.ms).toBeLessThan(30)
  expect(many?.ms).toBeGreaterThan(100)
  expect(many?.reading.slice(0, 2)).toEqual([0, 0])
})

test.each([
  { load: AGAINST_A_QUORUM[0], winner: 'CRAQ', times: 3 },
  { load: AGAINST_A_QUORUM[1], winner: 'Raft', times: 1.2 },
  { load: AGAINST_A_QUORUM[2], winner: 'Raft', times: 2 },
])('$load.title: $winner is $times times as fast', async ({ load, winner, times }) => {
  const [craq = Number.NaN, raft = Number.NaN] = (await resultsOf(load)).map(({ ms }) => ms)
  expect(load?.verdict).toMatch(new RegExp(`^${winner} wins`))
  expect(winner === 'CRAQ' ? raft / craq : craq / raft).toBeGreaterThan(times)
})
