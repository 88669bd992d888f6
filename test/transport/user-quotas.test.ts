import { expect, test } from 'vitest'
import { NATIVE_CONNECTIONS_MAX } from '../../protocol/limits.ts'
import { MAIN_CONNECTION_SHARE, UserQuotas } from '../../transport/user-quotas.ts'

/** Takes connections for a user until one is refused, and returns how many were granted. */
function takeAll(quotas: UserQuotas, user: string): number {
  let count = 0
  while (quotas.take(user)) count++
  return count
}

test('a lone user gets nine tenths of the connections, and others still get some', () => {
  const quotas = new UserQuotas(10_000, MAIN_CONNECTION_SHARE)
  expect(takeAll(quotas, 'ann')).toBe(9000)
  // Each later user gets half of the connections that are still free.
  expect(takeAll(quotas, 'bob')).toBe(500)
  expect(takeAll(quotas, 'cyd')).toBe(250)
})

test('a user still gets nine tenths of the connections if another user has taken one first', () => {
  const quotas = new UserQuotas(10_000, MAIN_CONNECTION_SHARE)
  expect(quotas.take('monitor')).toBe(true)
  // Ann gets nine tenths of the other 9,999 connections, rounded down.
  expect(takeAll(quotas, 'ann')).toBe(8999)
})

test('two generations of 10,000 mirrors of one user fit at a server, beside the clients of another', () => {
  const quotas = new UserQuotas(NATIVE_CONNECTIONS_MAX, MAIN_CONNECTION_SHARE)
  expect(quotas.take('shop', 2000)).toBe(true)
  expect(takeAll(quotas, 'flags')).toBeGreaterThanOrEqual(20_000)
})
