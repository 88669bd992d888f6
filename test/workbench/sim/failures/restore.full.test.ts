import { describe, test } from 'vitest'
import { restoreStories } from './restore-stories.ts'

describe.each(['craq', 'primary-backup'] as const)('SecondCopyFirst: %s', (replication) => {
  test.each(Object.entries(restoreStories(replication)))('%s', (_, story) => story())
})
