import { expect, test } from 'vitest'
import { findFreePorts } from '../../../server/node/process/free-ports.ts'

test('a port is given to one caller only, also before its server listens', async () => {
  // Ports are drawn at random from 10,000. If `findFreePorts` did not claim the ports that it returns, about
  // 500 * 500 / 10,000 = 25 would appear in both lists.
  const first = await findFreePorts(500)
  const second = await findFreePorts(500)
  expect(new Set([...first, ...second]).size).toBe(1000)
})
