import { describe, test } from 'vitest'
import { ADMISSION_STORIES } from './admission-stories.ts'

describe('EmptiedAbstains', () => {
  for (const [title, story] of Object.entries(ADMISSION_STORIES)) test(title, story)
})
