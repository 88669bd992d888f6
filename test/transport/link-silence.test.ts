/** A link counts as silent if nothing answers what was sent. A peer that is known to be busy gets longer. */
import { afterEach, expect, test, vi } from 'vitest'
import type { Timers } from '../../protocol/timers.ts'
import { SilenceDetector } from '../../transport/link-silence.ts'

const SILENCE_LIMIT_MS = 3000
const LIMIT_SECONDS = SILENCE_LIMIT_MS / 1000
/** A busy peer may be silent for at most this much longer. */
const EXCUSED_SECONDS_MAX = 30

const after: Timers['after'] = (ms, run) => {
  const timer = setTimeout(run, ms)
  return { cancel: () => clearTimeout(timer) }
}
const FAKE_TIMERS: Timers = { nowMs: () => Date.now(), after, every: () => expect.fail('unused') }

afterEach(() => void vi.useRealTimers())

test.each([
  { busySeconds: 0, silentAfterSeconds: LIMIT_SECONDS },
  { busySeconds: 10, silentAfterSeconds: 10 + LIMIT_SECONDS },
  { busySeconds: 100, silentAfterSeconds: EXCUSED_SECONDS_MAX + LIMIT_SECONDS },
])(
  'a link to a peer that is busy for $busySeconds s counts as silent after $silentAfterSeconds s',
  ({ busySeconds, silentAfterSeconds }) => {
    vi.useFakeTimers()
    const onSilent = vi.fn()
    const detector = new SilenceDetector(
      { timers: FAKE_TIMERS, nextIteration: (run) => run() },
      SILENCE_LIMIT_MS,
      onSilent,
    )
    detector.onSent() // no answer ever comes

    let seconds = 0
    while (onSilent.mock.calls.length === 0 && seconds < 100) {
      // `excuse` tells the detector that the peer is busy at this moment.
      if (seconds <= busySeconds) detector.excuse()
      vi.advanceTimersByTime(1000)
      seconds++
    }
    expect(seconds).toBe(silentAfterSeconds)
  },
)
