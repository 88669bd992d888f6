/** Checks the sentences of the essay "CRAQ in five minutes" against runs of the real code. */
import { beforeAll, describe, expect, test } from 'vitest'
import { recordGuidedRun } from '../../../../../workbench/learn/page/board/guided-run.ts'
import { layOut } from '../../../../../workbench/learn/page/drawing/layout.ts'
import {
  describeGain,
  GAIN_DELAYS_MS,
  GAIN_RUN_MS,
  GAIN_WRITE_RATES,
  type GainRun,
  gainPicture,
  recordGainRun,
} from '../../../../../workbench/learn/page/essay/gain.ts'
import {
  CRAQ_VERSUS_RAFT_LOADS,
  ESSAY_RACE_TIME_RANGE_MS,
  type EssayLoad,
  recordLoad,
  TAIL_BOTTLENECK_LOADS,
} from '../../../../../workbench/learn/page/essay/loads.ts'
import * as essay from '../../../../../workbench/learn/page/essay/scenarios.ts'
import {
  laneStatisticsAtTime,
  replicaBusyFractionsAtTime,
} from '../../../../../workbench/learn/page/race/record.ts'
import { lateSentences } from './late-sentences.ts'

// The module exports single scenarios, lists of scenarios, and other values.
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
      expect(claim(board.view, board.verdict), `claim ${i + 1} of: ${sentence}`).toBe(true)
    // The essay calls a result wrong exactly where the checker does.
    expect(board.verdict.conclusion === 'not-linearizable', sentence).toBe(sentence.startsWith('Wrong:'))
  }
})

/** The numbers of the chain's replicas in the record of a race. */
const [HEAD, MIDDLE, TAIL] = [0, 1, 2]

/** Simulates a load, and returns the results of each of its protocols, in their order. */
async function resultsOf(load: EssayLoad) {
  const nowMs = ESSAY_RACE_TIME_RANGE_MS.until
  return (await recordLoad(load)).map(({ record }) => ({
    medianMs: laneStatisticsAtTime(record, nowMs)[load.shows].median ?? Number.NaN,
    shareBusyWithReads: (replica: number) => replicaBusyFractionsAtTime(record, { replica, nowMs }).read,
  }))
}

test('the tail keeps up with 100 reads a second but not with 500, and the others answer none', async () => {
  const [lightLoad, heavyLoad] = TAIL_BOTTLENECK_LOADS
  const [underLightLoad] = await resultsOf(lightLoad)
  const [underHeavyLoad] = await resultsOf(heavyLoad)
  expect(underLightLoad?.medianMs).toBeLessThan(30)
  expect(underHeavyLoad?.medianMs).toBeGreaterThan(100)
  expect(underHeavyLoad?.shareBusyWithReads(HEAD)).toBe(0)
  expect(underHeavyLoad?.shareBusyWithReads(MIDDLE)).toBe(0)
})

const [MANY_READS, FEW_WRITES, ONE_SLOW_SERVER] = CRAQ_VERSUS_RAFT_LOADS

test.each([
  { load: MANY_READS, winner: 'CRAQ', factor: 3 },
  { load: FEW_WRITES, winner: 'Raft', factor: 1.05 },
  { load: ONE_SLOW_SERVER, winner: 'Raft', factor: 2 },
])('$load.title: $winner is more than $factor times as fast', async ({ load, winner, factor }) => {
  const [craq = Number.NaN, raft = Number.NaN] = (await resultsOf(load)).map(({ medianMs }) => medianMs)
  expect(load.verdict).toMatch(new RegExp(`^${winner} wins`))
  expect(load.quiz?.winner).toBe(winner === 'CRAQ' ? 'craq' : 'raft-lease')
  expect(winner === 'CRAQ' ? raft / craq : craq / raft).toBeGreaterThan(factor)
})

// The gain says how many times as fast CRAQ reads as a plain chain, whose tail is far from the clients.
describe('the figure with a slider for the write rate', () => {
  const runs: GainRun[] = []
  beforeAll(async () => {
    for (const writesPerSecond of GAIN_WRITE_RATES) runs.push(await recordGainRun(writesPerSecond))
  })

  test('at each higher write rate, the gain is smaller, and more reads are dirty until all are', () => {
    const gains = runs.map(({ gain }) => gain)
    const dirtyShares = runs.map(({ dirtyShare }) => dirtyShare)
    const partlyDirtyShares = dirtyShares.filter((share) => share < 1)
    // A list equals its set only if no value is repeated.
    expect(gains).toEqual([...new Set(gains)].sort((a, b) => b - a))
    expect(dirtyShares).toEqual(dirtyShares.toSorted((a, b) => a - b))
    expect(partlyDirtyShares).toEqual([...new Set(partlyDirtyShares)])
    const captions = runs.map(describeGain)
    expect(captions[0]).toMatch(/^0 % .* 4\.\d times as fast/)
    expect(captions.at(-1)).toMatch(/^100 % .* \d+ ms slower/)
  })

  test('every request is answered, and the plain chain’s reads take one round trip to the tail', () => {
    for (const { chain, craq } of runs) {
      for (const { lane } of [chain, craq])
        expect(lane.record.answers).toHaveLength(lane.record.requests.length)
      expect(chain.meanReadMs / (2 * GAIN_DELAYS_MS.tail)).toBeCloseTo(1, 1)
    }
  })

  test('the head is drawn dirty whenever it asks the tail, and never without writes', () => {
    const isHeadDirty = (run: GainRun, nowMs: number) =>
      gainPicture('craq', run, nowMs).machines[HEAD]?.tone === 'dirty'
    for (const run of runs) {
      const queries = run.craq.lane.record.flights.filter(({ from, to }) => from === HEAD && to === TAIL)
      // The state is sampled once in a millisecond, so the acknowledgement may fall into the same sample.
      for (const { sentMs } of queries)
        expect(isHeadDirty(run, sentMs) || isHeadDirty(run, sentMs - 1), `at ${sentMs} ms`).toBe(true)
      const dirtyMs = Array.from({ length: GAIN_RUN_MS }).filter((_, ms) => isHeadDirty(run, ms)).length
      expect(dirtyMs / GAIN_RUN_MS).toBeCloseTo(run.dirtyShare, 1)
    }
  })

  test('the link to the tail is drawn five times as long as that to the middle, as its delay is', () => {
    const [head, middle, tail] = layOut(gainPicture('craq', undefined, 0), { isNarrow: false }).boxes.values()
    if (!head || !middle || !tail) throw new Error('a server is missing')
    const drawnRatio = (tail.x - middle.x - tail.width) / (middle.x - head.x - head.width)
    const flightMs = (from: number, to: number) => {
      const flight = runs[1]?.craq.lane.record.flights.find((each) => each.from === from && each.to === to)
      return flight === undefined ? Number.NaN : flight.arrivesMs - flight.sentMs
    }
    expect(drawnRatio).toBeCloseTo(flightMs(MIDDLE, TAIL) / flightMs(HEAD, MIDDLE), 0)
  })

  test('about as many version queries leave the head as the caption counts dirty reads', () => {
    for (const { craq, dirtyShare } of runs) {
      const { flights, requests } = craq.lane.record
      const queries = flights.filter(({ from, to }) => from === HEAD && to === TAIL)
      const reads = requests.filter(({ kind }) => kind === 'read')
      // A client that waits for the head may hedge its read at the middle, so the shares can differ a little.
      expect(queries.length / reads.length).toBeCloseTo(dirtyShare, 1)
    }
  })
})
