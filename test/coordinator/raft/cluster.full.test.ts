import { describe, expect, test } from 'vitest'
import { Cluster } from './cluster.ts'

const RANDOM_EVENTS = 3000
const HEALING_TICKS_MAX = 300
/** An expected kind of event must happen more often than this. A run without it proves nothing. */
const TOO_FEW_EVENTS = 10

/**
 * Checks safety under faults, and then progress without faults.
 * To repeat one seed, call `run(size, seed, extraMembers)`.
 */
function run(size: number, seed: number, extraMembers = 0): Cluster {
  const cluster = new Cluster(seed, size, extraMembers)
  try {
    for (let event = 0; event < RANDOM_EVENTS; event += 1) cluster.runRandomEvent()
    cluster.heal(HEALING_TICKS_MAX)
  } catch (cause) {
    throw new Error(`size ${size}, seed ${seed}, ${extraMembers} extra members: ${cluster.describe()}`, {
      cause,
    })
  }
  return cluster
}

/**
 * Runs the seeds from 1 on, and adds up how often each kind of event happened. Of these kinds, `installs`
 * are installed snapshots, `forwarded` are reads at a follower, and `changes` are changes of membership.
 * `extraMembers` counts further members that may join. If there are none, the membership does not change.
 */
function runSeeds({
  size,
  seeds,
  extraMembers = 0,
}: {
  size: number
  seeds: number
  extraMembers?: number
}): Cluster['counts'] {
  const sum = { commits: 0, installs: 0, crashes: 0, elections: 0, reads: 0, forwarded: 0, changes: 0 }
  for (let seed = 1; seed <= seeds; seed += 1) {
    const { counts } = run(size, seed, extraMembers)
    for (const name of Object.keys(sum) as (keyof typeof sum)[]) sum[name] += counts[name]
  }
  return sum
}

// After each step, `Cluster` checks the five properties of Raft's Figure 3: ElectionSafety, LeaderAppendOnly,
// LogMatching, LeaderCompleteness and StateMachineSafety.
describe('random runs are safe under faults, and make progress once the faults end', () => {
  test('1 member', () => {
    const { changes: membershipChanges, commits, crashes } = runSeeds({ size: 1, seeds: 20 })
    expect(membershipChanges).toBe(0)
    expect(commits).toBeGreaterThan(TOO_FEW_EVENTS)
    expect(crashes).toBeGreaterThan(TOO_FEW_EVENTS)
  })

  test.each([3, 5])('%i members', (size) => {
    const { changes: membershipChanges, ...sum } = runSeeds({ size, seeds: 150 })
    expect(membershipChanges).toBe(0)
    for (const [name, count] of Object.entries(sum)) expect(count, name).toBeGreaterThan(TOO_FEW_EVENTS)
  })

  test.each([1, 2, 3])('%i members, and three that come and go (thesis §4)', (size) => {
    const sum = runSeeds({ size, seeds: 25, extraMembers: 3 })
    for (const [name, count] of Object.entries(sum)) expect(count, name).toBeGreaterThan(TOO_FEW_EVENTS)
  })
})
