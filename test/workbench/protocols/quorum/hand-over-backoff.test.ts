import { expect, test } from 'vitest'
import { HandOverBackoff } from '../../../../workbench/protocols/quorum/hand-over-backoff.ts'

test('a leader waits 2 s before it tries to hand over, and twice as long after each try', () => {
  const backoff = new HandOverBackoff()
  // The first wait outlasts the time in which a restarted member has promised not to vote.
  backoff.postpone(0)
  const seconds = Array.from({ length: 64 }, (_, i) => i)
  expect(seconds.filter((second) => backoff.tryBegin(1000 * second))).toEqual([2, 6, 14, 30, 62])
})
