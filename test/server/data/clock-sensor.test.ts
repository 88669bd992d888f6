/**
 * Servers compare their wall clocks, and keys expire by the time of the majority. In a tie, the oldest clock
 * wins, which is the one that has been trusted for longest.
 */
import { expect, test } from 'vitest'
import { type ClockSample, WallClockSensor } from '../../../server/data/health/clock-sensor.ts'

const TRUE_START_MS = 1_700_000_000_000
const SAMPLE_EVERY_MS = 400
const HOUR_MS = 3_600_000
const YEAR_MS = 365 * 86_400_000
/** The tested clock is trusted since the time 0. Another clock is older or younger than it. */
const OLDER = -5_000
const YOUNGER = 100
/** An outvoted clock is not trusted, so it reports this as the time since which it is trusted. */
const OUTVOTED = Number.POSITIVE_INFINITY

/** Starts the sensor of a server whose wall clock is ahead of the true time by `errorMs`. */
function start(errorMs = 0) {
  let others: ClockSample[] = []
  let nowMs = 0
  const sensor = new WallClockSensor(() => others)
  sensor.vote(nowMs, TRUE_START_MS + errorMs)
  return {
    sensor,
    /** Replaces the samples of the other clocks, and votes. Without arguments, the server has no peers. */
    sampleClocks(...clocks: { errorMs: number; trustedSinceMs: number }[]) {
      nowMs += SAMPLE_EVERY_MS
      others = clocks.map((clock) => ({
        leadMs: TRUE_START_MS + clock.errorMs,
        trustedSinceMs: clock.trustedSinceMs,
        atMs: nowMs,
      }))
      sensor.vote(nowMs, TRUE_START_MS + nowMs + errorMs)
    },
    setClockError(ms: number) {
      errorMs = ms
    },
    /** Returns the error of the time by which keys expire. */
    agreedErrorMs: () => sensor.agreedWallMs(nowMs, TRUE_START_MS + nowMs + errorMs) - TRUE_START_MS - nowMs,
  }
}

test('a majority outvotes the oldest clock', () => {
  const yearAhead = start(YEAR_MS)
  yearAhead.sampleClocks({ errorMs: 0, trustedSinceMs: YOUNGER }, { errorMs: 0, trustedSinceMs: YOUNGER })
  expect(yearAhead.agreedErrorMs()).toBe(0)
  expect(yearAhead.sensor.isProvenWrong).toBe(true)
})

test('a minority does not outvote the others, even if its clock is the oldest', () => {
  const accurate = start()
  accurate.sampleClocks({ errorMs: YEAR_MS, trustedSinceMs: OLDER }, { errorMs: 0, trustedSinceMs: YOUNGER })
  expect(accurate.agreedErrorMs()).toBe(0)
  expect(accurate.sensor.isProvenWrong).toBe(false)
})

test('of two clocks the older one is right, unless it was outvoted', () => {
  const server = start()
  server.sampleClocks({ errorMs: YEAR_MS, trustedSinceMs: OUTVOTED })
  expect(server.agreedErrorMs()).toBe(0)
  server.sampleClocks({ errorMs: YEAR_MS, trustedSinceMs: OLDER })
  expect(server.agreedErrorMs()).toBe(YEAR_MS)
})

test('a clock that jumps is outvoted at once, but is proven wrong only by a newer sample', () => {
  const server = start()
  server.sampleClocks({ errorMs: 0, trustedSinceMs: YOUNGER })
  server.setClockError(YEAR_MS)
  expect(server.agreedErrorMs()).toBe(0)
  expect(server.sensor.isProvenWrong).toBe(false)
  server.sampleClocks({ errorMs: 0, trustedSinceMs: YOUNGER })
  expect(server.sensor.isProvenWrong).toBe(true)
})

test('a server that loses its peers keeps their time until its own clock is set', () => {
  const server = start(YEAR_MS)
  server.sampleClocks({ errorMs: 0, trustedSinceMs: OLDER })
  server.sampleClocks()
  expect(server.agreedErrorMs()).toBe(0)
  server.setClockError(HOUR_MS)
  expect(server.agreedErrorMs()).toBe(HOUR_MS)
})

test('a server whose clock jumps and that then finds no peers, as after a suspend, uses its own clock', () => {
  const server = start()
  server.sampleClocks({ errorMs: 0, trustedSinceMs: YOUNGER })
  server.setClockError(HOUR_MS)
  server.agreedErrorMs() // reading the time makes the sensor notice the jump
  server.sampleClocks()
  expect(server.agreedErrorMs()).toBe(HOUR_MS)
})

test('a clock near the limit does not flap between proven wrong and right', () => {
  const server = start()
  const isWrongAtOffset = (ms: number) => {
    server.sampleClocks({ errorMs: ms, trustedSinceMs: OLDER }, { errorMs: ms, trustedSinceMs: OLDER })
    return server.sensor.isProvenWrong
  }
  // A clock counts as wrong above an offset of 30 seconds, and as right again only within 15 seconds.
  expect(isWrongAtOffset(29_000)).toBe(false)
  expect(isWrongAtOffset(31_000)).toBe(true)
  expect(isWrongAtOffset(29_000)).toBe(true)
  expect(isWrongAtOffset(31_000)).toBe(true)
  expect(isWrongAtOffset(14_000)).toBe(false)
})
