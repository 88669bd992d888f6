import { expect, test } from 'vitest'
import { MAIN_CONNECTION_SHARE, UserQuotas } from '../../transport/user-quotas.ts'

/** Takes connections for a user until one is refused. @returns how many were granted. */
function takeAll(quotas: UserQuotas, user: string): number {
  let count = 0
  while (quotas.take(user)) count++
  return count
}

test('a lone user gets nine tenths of the connections, and others still get some', () => {
  const quotas = new UserQuotas(10_000, MAIN_CONNECTION_SHARE)
  // Each later user gets half of the connections that are still free.
  expect(['ann', 'bob', 'cyd'].map((user) => takeAll(quotas, user))).toEqual([9000, 500, 250])
})

test('one connection of another user does not halve the share of the main user', () => {
  const quotas = new UserQuotas(10_000, MAIN_CONNECTION_SHARE)
  quotas.take('monitor')
  expect(takeAll(quotas, 'ann')).toBe(8999)
})
