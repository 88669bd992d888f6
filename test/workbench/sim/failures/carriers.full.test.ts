/**
 * Tests failures after which only one member can keep a chain running. The chain must keep that member,
 * and lose no write.
 */
import { test } from 'vitest'
import { CARRIER_STORIES } from './carrier-stories.ts'

test.each(Object.entries(CARRIER_STORIES))('ServingNeverEmpty: %s', (_, story) => story())
