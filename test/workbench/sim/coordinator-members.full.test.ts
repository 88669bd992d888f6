import { expect, test } from 'vitest'
import { chaos } from './coordinator-chaos.ts'

// A run must exceed these counts, or it has tested too little.
const ACKNOWLEDGED_WRITES_MIN = 100
const MEMBERSHIPS_MIN = 3

test.each([32, 33, 34])(
  'members come and go under faults, seed %i: no acknowledged write is lost, and the ensemble recovers',
  async (seed) => {
    // `chaos` runs writers under random faults, and throws if a write is lost or the ensemble does not
    // recover. With spares, it also adds and removes members. `changes` counts the memberships in the logs.
    const { acknowledged, changes, ensemble } = await chaos({ seed, seconds: 50, spares: 2 })
    expect(acknowledged).toBeGreaterThan(ACKNOWLEDGED_WRITES_MIN)
    expect(changes).toBeGreaterThan(MEMBERSHIPS_MIN)
    expect(ensemble.bugs).toEqual([])
  },
)
