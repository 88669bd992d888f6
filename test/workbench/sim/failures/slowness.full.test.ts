import { test } from 'vitest'
import { SLOWNESS_STORIES } from './slowness-stories.ts'

test.each(Object.entries(SLOWNESS_STORIES))('%s', (_, story) => story())
