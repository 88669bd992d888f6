import { test } from 'vitest'
import { NETWORK_STORIES } from './network-stories.ts'

test.for(Object.entries(NETWORK_STORIES))('%s', ([, story]) => story())
