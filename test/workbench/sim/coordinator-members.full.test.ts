import { expect, test } from 'vitest'
import { chaos } from './coordinator-chaos.ts'

test.each([32, 33, 34])(
  'members come and go under faults, seed %i: no acknowledged write is lost, and the ensemble recovers',
  async (seed) => {
    // `chaos` runs writers under random faults. `changes` counts the changes of the ensemble's membership.
    const { acknowledged, changes, ensemble } = await chaos({ seed, seconds: 50, spares: 2 })
    expect(acknowledged).toBeGreaterThan(100)
    expect(changes).toBeGreaterThan(3)
    expect(ensemble.bugs).toEqual([])
  },
)
