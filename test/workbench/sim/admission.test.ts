import { describe, test } from 'vitest'
import { ADMISSION_STORIES } from './admission-stories.ts'

// Each story is a short simulation that throws if one rule of the admission is broken.
describe('EmptiedAbstains: the admission of coordinators that start with an empty directory', () => {
  for (const [title, story] of Object.entries(ADMISSION_STORIES)) test(title, story)
})
