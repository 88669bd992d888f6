/**
 * Tests when sessions expire. The calls are `open(session, timeoutMs, nowMs)`,
 * `recordActivity(session, nowMs)` and `takeExpired(nowMs)`.
 */
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { negotiateSessionTimeout, SessionClock } from '../../../coordinator/znodes/session-clock.ts'

test('a requested timeout is clamped to the bounds', () => {
  const bounds = { minMs: 4_000, maxMs: 40_000 }
  expect(negotiateSessionTimeout(1, bounds)).toBe(bounds.minMs)
  expect(negotiateSessionTimeout(-1, bounds)).toBe(bounds.minMs)
  expect(negotiateSessionTimeout(10_000, bounds)).toBe(10_000)
  expect(negotiateSessionTimeout(600_000, bounds)).toBe(bounds.maxMs)
})

test('a session expires once it has been inactive for longer than its timeout', () => {
  const clock = new SessionClock()
  clock.open(1n, 4_000, 100)
  clock.open(2n, 6_000, 100)
  expect(clock.takeExpired(4_100)).toEqual([])
  expect(clock.takeExpired(4_101)).toEqual([1n])
})

test('activity restarts the timeout', () => {
  const clock = new SessionClock()
  clock.open(1n, 6_000, 100)
  clock.recordActivity(1n, 5_000)
  expect(clock.takeExpired(11_000)).toEqual([])
  expect(clock.takeExpired(11_001)).toEqual([1n])
})

test('an expired session that is not closed is reported again after another timeout', () => {
  const clock = new SessionClock()
  clock.open(1n, 4_000, 0)
  expect(clock.takeExpired(5_000)).toEqual([1n])
  expect(clock.takeExpired(9_000)).toEqual([])
  expect(clock.takeExpired(9_001)).toEqual([1n])
})

test('a session that ended is forgotten, and late activity does not bring it back', () => {
  const clock = new SessionClock()
  clock.open(1n, 4_000, 0)
  clock.close(1n)
  clock.recordActivity(1n, 10)
  expect(clock.takeExpired(100_000)).toEqual([])
})

test('activity that is reported out of order does not shorten the session', () => {
  const clock = new SessionClock()
  clock.open(1n, 4_000, 0)
  clock.recordActivity(1n, 3_000)
  clock.recordActivity(1n, 1_000)
  expect(clock.takeExpired(7_000)).toEqual([])
  expect(clock.takeExpired(7_001)).toEqual([1n])
})

test('a new leader gives every session its full timeout', () => {
  const clock = new SessionClock()
  clock.open(1n, 4_000, 0)
  clock.open(2n, 4_000, 0)
  // Session 1 has ended meanwhile, so the new leader does not list it.
  clock.restartAll([{ id: 2n, timeoutMs: 4_000 }], 50_000)
  expect(clock.takeExpired(54_000)).toEqual([])
  expect(clock.takeExpired(54_001)).toEqual([2n])
})

test('a stall of the leader neither counts against sessions nor restarts their timeouts', () => {
  const clock = new SessionClock()
  clock.open(1n, 40_000, 0)
  clock.open(2n, 40_000, 29_000)
  const stall = { lengthMs: 2_000, endMs: 30_000 }
  clock.extendDeadlines(stall.lengthMs, stall.endMs)
  expect(clock.takeExpired(42_000)).toEqual([])
  expect(clock.takeExpired(42_001)).toEqual([1n])
  // Session 2 opened only 1 s before the stall of 2 s ended, so its deadline is extended by 1 s only.
  expect(clock.takeExpired(70_000)).toEqual([])
  expect(clock.takeExpired(70_001)).toEqual([2n])
})

test('a resumed session gets its newly negotiated timeout', () => {
  const clock = new SessionClock()
  clock.open(1n, 4_000, 0)
  clock.open(1n, 10_000, 1_000)
  expect(clock.takeExpired(11_000)).toEqual([])
  expect(clock.takeExpired(11_001)).toEqual([1n])
})

test('a session never expires before its timeout, whenever it is active and whenever it is checked', () => {
  const gaps = fc.array(fc.record({ gapMs: fc.nat(3_000), isActive: fc.boolean() }), { maxLength: 30 })
  let expiryCount = 0
  fc.assert(
    fc.property(gaps, (events) => {
      const clock = new SessionClock()
      clock.open(1n, 2_000, 0)
      let nowMs = 0
      let activeAtMs = 0
      for (const { gapMs, isActive } of events) {
        nowMs += gapMs
        if (isActive) {
          clock.recordActivity(1n, nowMs)
          activeAtMs = nowMs
        } else if (clock.takeExpired(nowMs).length > 0) {
          expiryCount++
          expect(nowMs - activeAtMs).toBeGreaterThan(2_000)
        }
      }
    }),
  )
  expect(expiryCount).toBeGreaterThan(0)
})
