import { expect, test } from 'vitest'
import { SuspendDetector, UNDETECTED_SUSPEND_MS_MAX } from '../../protocol/suspend-detector.ts'

/**
 * Creates a detector with fake clocks. A suspension stops only the monotonic clock, so it increases `leadMs`,
 * the lead of the wall clock. `preemptedMs` passes between the readings of the two clocks. The times have
 * fractions to exercise the rounding of the wall clock.
 */
function createDetector() {
  const state = { monotonicMs: 0.3, leadMs: 1_000_000.4, preemptedMs: 0 }
  const detector = new SuspendDetector({
    monotonicMs: () => state.monotonicMs,
    wallMs: () => {
      state.monotonicMs += state.preemptedMs
      state.preemptedMs = 0
      return Math.floor(state.monotonicMs + state.leadMs)
    },
  })
  /** Lets a little time pass, in which the wall clock gains `gainMs`. Returns whether that is noticed. */
  const noticesGain = (gainMs: number) => {
    state.monotonicMs += 0.37
    state.leadMs += gainMs
    // A call of `nowMs` that notices a suspension sets `wokeAtMs` to the time that it returns.
    return detector.nowMs() === detector.wokeAtMs
  }
  return { state, detector, noticesGain }
}

test('the rounding of the wall clock and a preemption are not taken for a suspension', () => {
  const { state, noticesGain } = createDetector()
  for (let i = 0; i < 100; i++) expect(noticesGain(0)).toBe(false)
  state.preemptedMs = 50
  expect(noticesGain(0), 'the reading that is preempted').toBe(false)
  expect(state.preemptedMs, 'the preemption has happened').toBe(0)
  expect(noticesGain(0), 'the reading after it').toBe(false)
})

test('short suspensions add up, and are noticed before they exceed what leases allow for', () => {
  const { noticesGain } = createDetector()
  const suspensionMs = 0.25
  let unnoticedMs = 0
  for (let totalMs = 0; totalMs < 20 * UNDETECTED_SUSPEND_MS_MAX; totalMs += suspensionMs) {
    unnoticedMs = noticesGain(suspensionMs) ? 0 : unnoticedMs + suspensionMs
    expect(unnoticedMs).toBeLessThanOrEqual(UNDETECTED_SUSPEND_MS_MAX)
  }
})

test('a suspension is noticed once, also after the wall clock was set back', () => {
  const { noticesGain } = createDetector()
  expect(noticesGain(-60_000)).toBe(false)
  expect(noticesGain(20)).toBe(true)
  expect(noticesGain(0)).toBe(false)
})

test('a wall clock that is set forward counts as a suspension, but does not advance nowMs', () => {
  const { state, detector, noticesGain } = createDetector()
  expect(noticesGain(86_400_000)).toBe(true)
  expect(detector.nowMs()).toBe(state.monotonicMs)
})
