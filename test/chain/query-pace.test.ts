import { expect, test } from 'vitest'
import { CHAIN_LIMITS } from '../../chain/extensions/limits.ts'
import { mayBeginQuery } from '../../chain/query-pace.ts'
import { asMillis, type Millis } from '../../protocol/ids.ts'

/** Tries to send a query every 0.25 ms for ten seconds. Returns the most queries in flight, and the longest gap. */
function underSteadyLoad(roundTripMs: number) {
  let inFlight: { askedAt: Millis }[] = []
  let [inFlightMax, gapMsMax, lastMs] = [0, 0, 0]
  for (let nowMs = asMillis(0); nowMs < 10_000; nowMs = asMillis(nowMs + 0.25)) {
    inFlight = inFlight.filter(({ askedAt }) => nowMs < askedAt + roundTripMs)
    if (!mayBeginQuery(inFlight, { nowMs, limits: CHAIN_LIMITS }, {})) continue
    inFlightMax = Math.max(inFlightMax, inFlight.push({ askedAt: nowMs }))
    gapMsMax = Math.max(gapMsMax, nowMs - lastMs)
    lastMs = nowMs
  }
  return { inFlightMax, gapMsMax }
}

test('between near servers, one query is in flight', () => {
  expect(underSteadyLoad(1).inFlightMax).toBe(1)
})

test.each([20, 60, 150, 600])(
  'in a round trip of %i ms, a read waits for its query for a tenth of it at most',
  (ms) => {
    expect(underSteadyLoad(ms).gapMsMax).toBeLessThanOrEqual(ms / 10)
  },
)

test('a silent tail gets a bounded number of queries', () => {
  expect(underSteadyLoad(Infinity).inFlightMax).toBe(CHAIN_LIMITS.queriesInFlightMax)
})
