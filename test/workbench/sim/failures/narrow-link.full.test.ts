import { test } from 'vitest'
import { replicatesRepeatsOnce, sendsLargeValueOnce } from './narrow-link-stories.ts'

const PROTOCOLS_WITH_LEADER = ['craq', 'raft', 'primary-backup']

test.each([...PROTOCOLS_WITH_LEADER, 'abd', 'hermes'])(
  '%s sends a large value only once, although it takes seconds to cross a link',
  sendsLargeValueOnce,
)

test.each(PROTOCOLS_WITH_LEADER)(
  '%s replicates a write once, although its client repeats it',
  replicatesRepeatsOnce,
)
