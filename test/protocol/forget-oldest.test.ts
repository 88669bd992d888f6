import { expect, test } from 'vitest'
import { forgetOldest } from '../../protocol/forget-oldest.ts'

test('only the oldest entries beyond the limit are forgotten', () => {
  const entries = new Set(['c', 'a', 'b'])
  forgetOldest(entries, 3)
  expect([...entries]).toEqual(['c', 'a', 'b'])
  forgetOldest(entries, 1)
  expect([...entries]).toEqual(['b'])
})
