import { test } from 'vitest'
import { LEASE_STORIES } from './lease-stories.ts'

test.each(Object.entries(LEASE_STORIES))('ReadUnderLease: %s', (_, story) => story())
