/** Several watches of one client on one znode, on our coordinators and on Apache ZooKeeper. */
import { test } from 'vitest'
import { Ensemble } from '../coordinator/process/ensemble.ts'
import { withApacheZooKeeper } from '../support/apache-zookeeper.ts'
import { tellWatchStories } from '../support/watch-stories.ts'

/**
 * What happens after the watches are set and before the znode changes. `tellWatchStories` sets the kinds of
 * watch in several orders, makes the changes, and asserts the events that each watch gets.
 * With 'one is stopped', the first watch of each order is stopped, unless it is a one-shot watch.
 */
const INTERRUPTIONS = ['nothing', 'a new connection', 'one is stopped'] as const

test('our coordinators send each kind of watch the expected events', async () => {
  const ensemble = await Ensemble.start(3)
  try {
    const servers = ensemble.members.map(({ host, clientPort }) => `${host}:${clientPort}`)
    for (const interruption of INTERRUPTIONS) await tellWatchStories(servers, interruption)
  } finally {
    await ensemble.stop()
  }
})

test('Apache ZooKeeper sends each kind of watch the expected events', () =>
  withApacheZooKeeper({ tickMs: 500 }, async ({ addresses }) => {
    for (const interruption of INTERRUPTIONS) await tellWatchStories(addresses, interruption)
  }))
