import { expect, test } from 'vitest'
import { STORY_TIMEOUT_MS, withCluster } from '../../support/cluster.ts'
import { startNatsServer } from '../../support/nats-server.ts'
import { killEachMember, SESSION_TIMEOUT_MS } from './kill-story.ts'

/** The longest allowed stall of writes at a restart of the broker. It is generous, for a busy machine. */
const WRITE_STALL_MAX_MS = 15_000

// `killEachMember` kills each member under load and verifies the load. Its callback adds one more fault.
test('over NATS, the deaths of servers and of the broker lose nothing', {
  timeout: STORY_TIMEOUT_MS,
}, async () => {
  const nats = await startNatsServer()
  try {
    await withCluster({ sessionTimeoutMs: SESSION_TIMEOUT_MS, transport: nats.url }, (testing) =>
      killEachMember(testing, async (load) => {
        await nats.restart()
        await load.progress()
        const { writes: writeStallMs } = load.cut('broker restarted')
        expect(writeStallMs).toBeLessThan(WRITE_STALL_MAX_MS)
      }),
    )
  } finally {
    await nats.dispose()
  }
})
