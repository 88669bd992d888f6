import { randomUUID } from 'node:crypto'
import { expect, test } from 'vitest'
import { isValidNodeId } from '../../protocol/ids.ts'
import { orderWithout, SCRUB_ORDER_BYTES_MAX, serverGivenUpBy } from '../../protocol/scrub.ts'

// An order is the text with which an operator starts a scrub. It may name a server that is gone for good.
test('an order that is cut to its size limit still names a server with the longest valid id', () => {
  const longestId = 'n'.repeat(64)
  expect(isValidNodeId(longestId)).toBe(true)
  expect(isValidNodeId(`${longestId}n`)).toBe(false)

  const keptOrder = orderWithout(randomUUID(), longestId).slice(0, SCRUB_ORDER_BYTES_MAX)
  expect(serverGivenUpBy(keptOrder)).toBe(longestId)
})
