import { expect, test } from 'vitest'
import { builtEntry, STORY_TIMEOUT_MS } from '../../support/cluster.ts'
import { replaceVoters } from '../replace-coordinator-story.ts'

test('voters are replaced, the leader among them, while writes go on: none waits for long', {
  timeout: STORY_TIMEOUT_MS,
}, async () => {
  const { longestMs, writes } = await replaceVoters(builtEntry())
  console.log(`longest wait of ${writes} writes: ${longestMs.toFixed(0)} ms`)
  // On an idle machine the longest wait is far below this limit, because a leaving coordinator closes its
  // clients' connections.
  expect(longestMs).toBeLessThan(5000)
})
