import { test } from 'vitest'
import { STORY_TIMEOUT_MS, withCluster } from '../../support/cluster.ts'
import { killEachMember, SESSION_TIMEOUT_MS } from './kill-story.ts'

// `killEachMember` (kill-story.ts) has the steps and the assertions. kills-nats.long.test.ts shares it.
test(
  'no write is lost or repeated and no read is stale when tail, middle, head and Raft leader die under load',
  { timeout: STORY_TIMEOUT_MS },
  () => withCluster({ sessionTimeoutMs: SESSION_TIMEOUT_MS }, (testing) => killEachMember(testing)),
)
