import { expect, test } from 'vitest'
import { freePorts } from '../../../sim/local-cluster/free-ports.ts'

test('a port is given to one caller only, also before its server listens', async () => {
  // By chance alone, about eleven ports of the second call would be among those of the first.
  const first = await freePorts(500)
  const second = await freePorts(500)
  expect(new Set([...first, ...second]).size).toBe(1000)
})
