import { expect, test } from 'vitest'
import { HandOverBackoff } from '../../../../workbench/protocols/quorum/hand-over-backoff.ts'

test('a leader waits for the end of a restarted member’s promise, and twice as long after each try', () => {
  const backoff = new HandOverBackoff()
  backoff.postpone(0)
  const seconds = Array.from({ length: 64 }, (_, i) => i)
  expect(seconds.filter((second) => backoff.tryBegin(1000 * second))).toEqual([2, 6, 14, 30, 62])
})
