import { expect, test } from 'vitest'
import { LeaderOverloadDetector } from '../../../coordinator/process/leader-overload.ts'

/** Returns the times at which a member hands over its leadership, if its 50 ms ticks have these gaps. */
function handOverTimesMs(gapsMs: readonly number[], { isLeader = true } = {}): number[] {
  const detector = new LeaderOverloadDetector(50)
  let nowMs = 0
  return gapsMs.flatMap((gapMs) => {
    nowMs += gapMs
    return detector.onTick(nowMs, isLeader) ? nowMs : []
  })
}

const repeated = (count: number, ...gapsMs: number[]) => Array.from({ length: count }, () => gapsMs).flat()

test('a leader whose ticks are all late hands over its leadership, at most once a minute', () => {
  // A gap of 250 ms or more is late. A hand-over needs five late ticks in a row, over at least 3 s.
  expect(handOverTimesMs(repeated(70, 1000))).toEqual([5000, 65_000])
  expect(handOverTimesMs(repeated(20, 300))).toEqual([3000])
})

test('single pauses, gaps below 250 ms, and late ticks of a follower cause no hand-over', () => {
  expect(handOverTimesMs(repeated(20, 10_000, 50))).toEqual([])
  expect(handOverTimesMs(repeated(100, 200))).toEqual([])
  expect(handOverTimesMs(repeated(70, 1000), { isLeader: false })).toEqual([])
})
