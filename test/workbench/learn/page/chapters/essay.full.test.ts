/** Checks the sentences of the essay "CRAQ in five minutes" against runs of the real code. */
import { expect, test } from 'vitest'
import { recordGuidedRun } from '../../../../../workbench/learn/page/board/guided-run.ts'
import {
  CRAQ_VERSUS_RAFT_LOADS,
  ESSAY_RACE_TIME_RANGE_MS,
  type EssayLoad,
  TAIL_BOTTLENECK_LOADS,
} from '../../../../../workbench/learn/page/essay/loads.ts'
import * as essay from '../../../../../workbench/learn/page/essay/scenarios.ts'
import {
  laneStatisticsAtTime,
  replicaBusyFractionsAtTime,
} from '../../../../../workbench/learn/page/race/record.ts'
import { SimulatedLane } from '../../../../../workbench/learn/page/race/simulated-lane.ts'
import { lateSentences } from './late-sentences.ts'

const ESSAY_SCENARIOS = Object.values(essay)
  .flat()
  .filter((exported): exported is essay.EssayScenario => typeof exported === 'object' && 'stops' in exported)

test.each(ESSAY_SCENARIOS)('$title: every sentence is true at its stop', async (scenario) => {
  const { board, stops } = await recordGuidedRun(scenario)
  // A stop is a pause with a sentence. The sentence is late if its condition already held at the stop before.
  expect(lateSentences(stops)).toEqual([])
  for (const { sentence, atMs, claims } of stops) {
    board.seek(atMs)
    for (const [i, claim] of claims.entries())
      expect(claim(board.view, board.verdict), `${sentence} (${i})`).toBe(true)
    expect(board.verdict.conclusion === 'not-linearizable', sentence).toBe(sentence.startsWith('Wrong:'))
  }
})

/** Returns the median time and the busy shares of each protocol, at the moment of the verdict. */
async function resultsOf(load: EssayLoad | undefined) {
  if (load === undefined) throw new Error('the essay has no such load')
  const results = []
  for (const protocol of load.conditions.protocols) {
    const lane = new SimulatedLane(protocol, load.conditions)
    for await (const _ of lane.run()) if (lane.recordedMs >= ESSAY_RACE_TIME_RANGE_MS.until) break
    const readBusyShares = [0, 1, 2].map(
      (replica) =>
        replicaBusyFractionsAtTime(lane.record, { replica, nowMs: ESSAY_RACE_TIME_RANGE_MS.until }).read,
    )
    results.push({
      medianMs:
        laneStatisticsAtTime(lane.record, ESSAY_RACE_TIME_RANGE_MS.until)[load.shows].median ?? Number.NaN,
      readBusyShares,
    })
  }
  return results
}

test('the tail keeps up with 100 reads a second but not with 500, and the others answer none', async () => {
  const [lightLoad, heavyLoad] = TAIL_BOTTLENECK_LOADS
  const [underLightLoad] = await resultsOf(lightLoad)
  const [underHeavyLoad] = await resultsOf(heavyLoad)
  expect(underLightLoad?.medianMs).toBeLessThan(30)
  expect(underHeavyLoad?.medianMs).toBeGreaterThan(100)
  expect(underHeavyLoad?.readBusyShares.slice(0, 2), 'head and middle').toEqual([0, 0])
})

test.each([
  { load: CRAQ_VERSUS_RAFT_LOADS[0], winner: 'CRAQ', times: 3 },
  { load: CRAQ_VERSUS_RAFT_LOADS[1], winner: 'Raft', times: 1.05 },
  { load: CRAQ_VERSUS_RAFT_LOADS[2], winner: 'Raft', times: 2 },
])('$load.title: $winner is $times times as fast', async ({ load, winner, times }) => {
  const [craq = Number.NaN, raft = Number.NaN] = (await resultsOf(load)).map(({ medianMs }) => medianMs)
  expect(load?.verdict).toMatch(new RegExp(`^${winner} wins`))
  expect(winner === 'CRAQ' ? raft / craq : craq / raft).toBeGreaterThan(times)
})
