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

const repeated = (gapsMs: readonly number[], { times }: { times: number }) =>
  Array.from({ length: times }, () => gapsMs).flat()

// A gap of 250 ms or more makes a tick late. A hand-over needs five late ticks in a row, over at least 3 s.
test('a leader hands over at its fifth late tick, and again only a minute later', () => {
  expect(handOverTimesMs(repeated([1000], { times: 70 }))).toEqual([5000, 65_000])
})

test('a leader whose ticks are only a little late hands over after 3 s', () => {
  expect(handOverTimesMs(repeated([300], { times: 20 }))).toEqual([3000])
})

test('single pauses, gaps below 250 ms, and late ticks of a follower cause no hand-over', () => {
  expect(handOverTimesMs(repeated([10_000, 50], { times: 20 }))).toEqual([])
  expect(handOverTimesMs(repeated([200], { times: 100 }))).toEqual([])
  expect(handOverTimesMs(repeated([1000], { times: 70 }), { isLeader: false })).toEqual([])
})
