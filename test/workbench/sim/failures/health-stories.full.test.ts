import { test } from 'vitest'
import { HEALTH_STORIES, PROBATION_STORIES } from './health-stories.ts'

test.each(Object.entries(PROBATION_STORIES))('RedundancyFirst: %s', (_, story) => story())
test.each(Object.entries(HEALTH_STORIES))('%s', (_, story) => story())
