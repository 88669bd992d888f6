import { expect, test } from 'vitest'
import { findFreePorts } from '../../../server/node/process/free-ports.ts'

test('a port is given to one caller only, also before its server listens', async () => {
  // If `findFreePorts` did not remember the ports that it has returned, about eleven would appear in both
  // lists by chance.
  const first = await findFreePorts(500)
  const second = await findFreePorts(500)
  expect(new Set([...first, ...second]).size).toBe(1000)
})
