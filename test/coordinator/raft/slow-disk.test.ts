import { test } from 'vitest'
import { SLOW_DISK_STORIES } from './slow-disk-stories.ts'

for (const [title, story] of Object.entries(SLOW_DISK_STORIES)) test(title, story)
