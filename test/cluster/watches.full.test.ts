/** Several watches of one client on one znode, on our coordinators and on Apache ZooKeeper. */
import { test } from 'vitest'
import { Ensemble } from '../coordinator/process/ensemble.ts'
import { withApacheZooKeeper } from '../support/apache-zookeeper.ts'
import { tellWatchStories } from '../support/watch-stories.ts'

const BETWEEN = ['nothing', 'a new connection', 'one is stopped'] as const

test('our coordinators send each kind of watch the expected events', async () => {
  const ensemble = await Ensemble.start(3)
  try {
    const servers = ensemble.members.map(({ host, clientPort }) => `${host}:${clientPort}`)
    for (const between of BETWEEN) await tellWatchStories(servers, between)
  } finally {
    await ensemble.stop()
  }
})

test('Apache ZooKeeper sends each kind of watch the expected events', () =>
  withApacheZooKeeper({ tickMs: 500 }, async ({ addresses }) => {
    for (const between of BETWEEN) await tellWatchStories(addresses, between)
  }))
