/**
 * Tests failures after which only one member can keep a chain running. The chain must keep that member,
 * and lose no write.
 */
import { test } from 'vitest'
import { LAST_FIT_MEMBER_STORIES } from './last-fit-member-stories.ts'

test.each(Object.entries(LAST_FIT_MEMBER_STORIES))('ServingNeverEmpty: %s', (_, story) => story())
