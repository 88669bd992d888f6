import { test } from 'vitest'
import { replicatesRepeatsOnce, sendsLargeValueOnce } from './narrow-link-stories.ts'

const WITH_LEADER = ['craq', 'raft', 'primary-backup']

test.each([...WITH_LEADER, 'abd', 'hermes'])(
  '%s sends a value once that takes seconds on a link',
  sendsLargeValueOnce,
)

test.each(WITH_LEADER)(
  '%s replicates a write once, however often its client repeats it',
  replicatesRepeatsOnce,
)
