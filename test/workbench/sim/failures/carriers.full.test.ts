import { test } from 'vitest'
import { CARRIER_STORIES } from './carrier-stories.ts'

test.each(Object.entries(CARRIER_STORIES))('ServingNeverEmpty: %s', (_, story) => story())
