import { test } from 'vitest'
import { LEASE_STORIES } from './lease-stories.ts'

// Each story is a short simulation that throws if a rule of a server's lease or of its fence is broken.
test.each(Object.entries(LEASE_STORIES))('ReadUnderLease: %s', (_, story) => story())
