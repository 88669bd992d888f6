/** Tests how often a replica sends version queries to the tail, while earlier ones have no reply yet. */
import { expect, test } from 'vitest'
import { CHAIN_LIMITS } from '../../chain/extensions/limits.ts'
import { mayBeginQuery } from '../../chain/query-pace.ts'
import { asMillis, type Millis } from '../../protocol/ids.ts'

const DURATION_MS = 10_000

/** Tries a query every 0.25 ms for ten seconds. Returns the most queries in flight, and the longest gap. */
function underSteadyLoad(roundTripMs: number) {
  let inFlight: { askedAt: Millis }[] = []
  let [inFlightMax, gapMsMax, lastQueryMs] = [0, 0, 0]
  for (let nowMs = asMillis(0); nowMs < DURATION_MS; nowMs = asMillis(nowMs + 0.25)) {
    inFlight = inFlight.filter(({ askedAt }) => nowMs < askedAt + roundTripMs)
    if (!mayBeginQuery(inFlight, { nowMs, limits: CHAIN_LIMITS }, {})) continue
    inFlight.push({ askedAt: nowMs })
    inFlightMax = Math.max(inFlightMax, inFlight.length)
    gapMsMax = Math.max(gapMsMax, nowMs - lastQueryMs)
    lastQueryMs = nowMs
  }
  // The time after the last query is a gap, too.
  return { inFlightMax, gapMsMax: Math.max(gapMsMax, DURATION_MS - lastQueryMs) }
}

test('with a round trip of 1 ms, only one query is in flight at a time', () => {
  expect(underSteadyLoad(1).inFlightMax).toBe(1)
})

test.each([20, 60, 150, 600])(
  'with a round trip of %i ms, the gap between two queries is at most a tenth of it',
  (ms) => {
    expect(underSteadyLoad(ms).gapMsMax).toBeLessThanOrEqual(ms / 10)
  },
)

test('a silent tail gets a bounded number of queries', () => {
  expect(underSteadyLoad(Infinity).inFlightMax).toBe(CHAIN_LIMITS.queriesInFlightMax)
})
