import { afterEach, expect, test, vi } from 'vitest'
import type { Timers } from '../../protocol/timers.ts'
import { SilenceDetector } from '../../transport/link-silence.ts'

const SILENCE_LIMIT_MS = 3000

const after: Timers['after'] = (ms, run) => {
  const timer = setTimeout(run, ms)
  return { cancel: () => clearTimeout(timer) }
}
const FAKE_TIMERS: Timers = { nowMs: () => Date.now(), after, every: after }

afterEach(() => void vi.useRealTimers())

// Each `excuse` reports the peer as busy, which adds at most 30 s in total.
test.each([
  [0, 3],
  [10, 13],
  [100, 33],
])('a link to a peer that says for %i s that it is busy counts as silent after %i s', (busyS, silentS) => {
  vi.useFakeTimers()
  const onSilent = vi.fn()
  const detector = new SilenceDetector(
    { timers: FAKE_TIMERS, nextIteration: (run) => run() },
    SILENCE_LIMIT_MS,
    onSilent,
  )
  detector.onSent()

  let seconds = 0
  while (onSilent.mock.calls.length === 0 && seconds < 100) {
    if (seconds <= busyS) detector.excuse()
    vi.advanceTimersByTime(1000)
    seconds++
  }
  expect(seconds).toBe(silentS)
})
