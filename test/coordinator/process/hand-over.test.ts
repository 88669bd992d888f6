import { expect, test } from 'vitest'
import { LeaderOverloadDetector } from '../../../coordinator/process/hand-over.ts'

/** Returns the times at which a member gives way, if its ticks have these gaps. */
function givesWayAt(gapsMs: readonly number[], isLeader = true): number[] {
  const detector = new LeaderOverloadDetector(50)
  let nowMs = 0
  return gapsMs.flatMap((gapMs) => {
    nowMs += gapMs
    return detector.onTick(nowMs, isLeader) ? nowMs : []
  })
}

const times = (count: number, ...gapsMs: number[]) => Array.from({ length: count }, () => gapsMs).flat()

test('a leader whose ticks are all late gives way, once a minute', () => {
  expect(givesWayAt(times(70, 1000))).toEqual([5000, 65_000])
  expect(givesWayAt(times(20, 300))).toEqual([3000])
})

test('pauses, a busy leader and a slow follower change nothing', () => {
  expect(givesWayAt(times(20, 10_000, 50))).toEqual([])
  expect(givesWayAt(times(100, 200))).toEqual([])
  expect(givesWayAt(times(70, 1000), false)).toEqual([])
})
