import { test } from 'vitest'
import { JOINER_STORIES } from './joiner-stories.ts'

test.each(Object.entries(JOINER_STORIES))('%s', (_, story) => story())
