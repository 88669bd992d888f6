import { describe, test } from 'vitest'
import { READ_LEASE_STORIES } from './read-lease-stories.ts'

describe('CommitAtHolders', () => {
  test.each(Object.entries(READ_LEASE_STORIES))('%s', (_, story) => story())
})
