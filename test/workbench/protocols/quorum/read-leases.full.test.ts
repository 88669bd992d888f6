import { describe, test } from 'vitest'
import { READ_LEASE_STORIES } from './read-lease-stories.ts'

// Each story is a short simulation that throws if one rule of these leases is broken.
describe('CommitAtHolders: the leases under which followers answer strong reads', () => {
  test.each(Object.entries(READ_LEASE_STORIES))('%s', (_, story) => story())
})
