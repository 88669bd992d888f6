import { randomUUID } from 'node:crypto'
import { expect, test } from 'vitest'
import { isValidNodeId } from '../../protocol/ids.ts'
import { orderWithout, SCRUB_ORDER_BYTES_MAX, serverGivenUpBy } from '../../protocol/scrub.ts'

test('the part of an order that a server keeps has room for the longest server id', () => {
  const longestId = 'n'.repeat(64)
  expect(isValidNodeId(longestId)).toBe(true)
  expect(isValidNodeId(`${longestId}n`)).toBe(false)

  const keptOrder = orderWithout(randomUUID(), longestId).slice(0, SCRUB_ORDER_BYTES_MAX)
  expect(serverGivenUpBy(keptOrder)).toBe(longestId)
})
