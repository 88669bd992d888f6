import { test } from 'vitest'
import { NETWORK_STORIES } from './network-stories.ts'
import { PAUSE_STORIES } from './pause-stories.ts'

test.for(Object.entries({ ...NETWORK_STORIES, ...PAUSE_STORIES }))('%s', ([, story]) => story())
