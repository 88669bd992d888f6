import { expect, test } from 'vitest'
import { HandOverBackoff } from '../../../../workbench/protocols/quorum/hand-over-backoff.ts'

test('a leader waits 2 s before it tries to hand over, and twice as long after each try', () => {
  const backoff = new HandOverBackoff()
  // The leader is elected at time 0. Its first wait covers a restarted member's promise not to vote.
  backoff.postpone(0)
  // Ask once in each second whether a try may begin.
  const seconds = Array.from({ length: 64 }, (_, i) => i)
  const secondsOfTries = seconds.filter((second) => backoff.tryBegin(1000 * second))
  const waitSeconds = secondsOfTries.map((second, i) => second - (secondsOfTries[i - 1] ?? 0))
  expect(waitSeconds).toEqual([2, 4, 8, 16, 32])
})
