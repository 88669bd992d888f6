import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { negotiateSessionTimeout, SessionClock } from '../../../coordinator/znodes/session-clock.ts'

const SESSION = 1n
const OTHER_SESSION = 2n

function open(clock: SessionClock, session: bigint, times: { timeoutMs: number; atMs: number }): void {
  clock.open(session, times.timeoutMs, times.atMs)
}

/** Expects that no session has expired at `deadlineMs`, and that only this one has expired 1 ms later. */
function expectDeadline(clock: SessionClock, session: bigint, deadlineMs: number): void {
  expect(clock.takeExpired(deadlineMs)).toEqual([])
  expect(clock.takeExpired(deadlineMs + 1)).toEqual([session])
}

test('a requested timeout is clamped to the bounds', () => {
  const bounds = { minMs: 4_000, maxMs: 40_000 }
  expect(negotiateSessionTimeout(1, bounds)).toBe(bounds.minMs)
  expect(negotiateSessionTimeout(-1, bounds)).toBe(bounds.minMs)
  expect(negotiateSessionTimeout(10_000, bounds)).toBe(10_000)
  expect(negotiateSessionTimeout(600_000, bounds)).toBe(bounds.maxMs)
})

test('a session expires once it has been inactive for longer than its timeout', () => {
  const clock = new SessionClock()
  open(clock, SESSION, { timeoutMs: 4_000, atMs: 100 })
  open(clock, OTHER_SESSION, { timeoutMs: 6_000, atMs: 100 })
  expectDeadline(clock, SESSION, 100 + 4_000)
})

test('activity restarts the timeout', () => {
  const clock = new SessionClock()
  open(clock, SESSION, { timeoutMs: 6_000, atMs: 100 })
  clock.recordActivity(SESSION, 5_000)
  expectDeadline(clock, SESSION, 5_000 + 6_000)
})

test('an expired session that is not closed is reported again after another timeout', () => {
  const clock = new SessionClock()
  open(clock, SESSION, { timeoutMs: 4_000, atMs: 0 })
  expect(clock.takeExpired(5_000)).toEqual([SESSION])
  expectDeadline(clock, SESSION, 5_000 + 4_000)
})

test('a session that ended is forgotten, and late activity does not bring it back', () => {
  const clock = new SessionClock()
  open(clock, SESSION, { timeoutMs: 4_000, atMs: 0 })
  clock.close(SESSION)
  clock.recordActivity(SESSION, 10)
  expect(clock.takeExpired(100_000)).toEqual([])
})

test('activity that is reported out of order does not shorten the session', () => {
  const clock = new SessionClock()
  open(clock, SESSION, { timeoutMs: 4_000, atMs: 0 })
  clock.recordActivity(SESSION, 3_000)
  clock.recordActivity(SESSION, 1_000)
  expectDeadline(clock, SESSION, 3_000 + 4_000)
})

test('a new leader gives every session its full timeout', () => {
  const clock = new SessionClock()
  open(clock, SESSION, { timeoutMs: 4_000, atMs: 0 })
  open(clock, OTHER_SESSION, { timeoutMs: 4_000, atMs: 0 })
  // The first session has ended meanwhile, so the new leader lists only the other one.
  const electedAtMs = 50_000
  clock.restartAll([{ id: OTHER_SESSION, timeoutMs: 4_000 }], electedAtMs)
  expectDeadline(clock, OTHER_SESSION, electedAtMs + 4_000)
})

test('a stall of the leader neither counts against sessions nor restarts their timeouts', () => {
  const clock = new SessionClock()
  open(clock, SESSION, { timeoutMs: 40_000, atMs: 0 })
  open(clock, OTHER_SESSION, { timeoutMs: 40_000, atMs: 29_000 })
  const stall = { lengthMs: 2_000, endMs: 30_000 }
  clock.extendDeadlines(stall.lengthMs, stall.endMs)
  expectDeadline(clock, SESSION, 40_000 + stall.lengthMs)
  // The other session opened during the stall, so its timeout counts from the end of the stall.
  expectDeadline(clock, OTHER_SESSION, stall.endMs + 40_000)
})

test('a resumed session gets its newly negotiated timeout', () => {
  const clock = new SessionClock()
  open(clock, SESSION, { timeoutMs: 4_000, atMs: 0 })
  open(clock, SESSION, { timeoutMs: 10_000, atMs: 1_000 })
  expectDeadline(clock, SESSION, 1_000 + 10_000)
})

test('a session never expires before its timeout, whenever it is active and whenever it is checked', async () => {
  // After each gap, the session is active, or else the leader looks for expired sessions.
  const gaps = fc.array(fc.record({ gapMs: fc.nat(3_000), isActive: fc.boolean() }), { maxLength: 30 })
  let expiryCount = 0
  await fc.assert(
    fc.property(gaps, (events) => {
      const clock = new SessionClock()
      const timeoutMs = 2_000
      open(clock, SESSION, { timeoutMs, atMs: 0 })
      let nowMs = 0
      let activeAtMs = 0
      for (const { gapMs, isActive } of events) {
        nowMs += gapMs
        if (isActive) {
          clock.recordActivity(SESSION, nowMs)
          activeAtMs = nowMs
        } else if (clock.takeExpired(nowMs).length > 0) {
          expiryCount++
          expect(nowMs - activeAtMs).toBeGreaterThan(timeoutMs)
        }
      }
    }),
  )
  expect(expiryCount).toBeGreaterThan(0)
})
