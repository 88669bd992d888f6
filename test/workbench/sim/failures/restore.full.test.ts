import { describe, test } from 'vitest'
import { LONE_STORIES } from './lone-stories.ts'
import { restoreStories, SET_BACK_STORIES } from './restore-stories.ts'

describe.each(['craq', 'primary-backup'] as const)('SecondCopyFirst: %s', (replication) => {
  test.each(Object.entries(restoreStories(replication)))('%s', (_, story) => story())
})

test.each(Object.entries(LONE_STORIES))('AckOnTwoDisks: %s', (_, story) => story())

test.each(Object.entries(SET_BACK_STORIES))('SessionIdsUnique: %s', (_, story) => story())
