/** A server that has just started must not give Redis Cluster clients an incomplete map of the cluster. */

import { expect, test } from 'vitest'
import { asServerId } from '../../../protocol/ids.ts'
import { REPLICATION_PROTOCOLS } from '../../../protocol/replication.ts'
import { ClientActivity } from '../../../server/data/activity/activity.ts'
import { ClusterView } from '../../../server/data/cluster-view.ts'
import { findFreePorts } from '../../../server/node/process/free-ports.ts'
import { openRedisListener } from '../../../server/redis/listener/node-listener.ts'
import type { RedisStore } from '../../../server/redis/routing/redis-store.ts'
import { fakeChain } from '../../support/fake-server.ts'
import { NO_PEERS } from '../../support/lone-broker.ts'
import { programServices } from '../../support/program-host.ts'
import { RedisWire } from '../../support/redis-wire.ts'
import { handScheduler } from '../../support/scheduler.ts'
import { environmentWithoutDisk } from '../../support/solo-server.ts'

const noop = () => {}

test('the Redis listener opens only when the chains of all slots are known', async () => {
  const view = new ClusterView(REPLICATION_PROTOCOLS.craq, '')
  const store: RedisStore = {
    get chains() {
      return view.map.chains
    },
    activity: new ClientActivity(environmentWithoutDisk(noop)),
    sizeAtHead: () => null,
    scheduler: handScheduler().scheduler,
    openLane: () => ({ mayFollow: () => false, write: noop }),
    id: asServerId('n1'),
    view,
    updateTime: noop,
    read: noop,
    fastPath: { findAtOnce: () => undefined, readAtOnce: () => undefined, runAtOnce: () => false },
    changes: noop,
    peers: NO_PEERS,
    cutOff: null,
    onInterruption: noop,
    close: async () => {},
    keyCount: () => null,
    committed: () => 0,
  }
  const events = { onProtocolError: noop, onBug: noop }
  const [port = 0] = await findFreePorts(1)
  const listener = await openRedisListener({
    store,
    programs: programServices,
    host: '127.0.0.1',
    port,
    version: '1',
    ...events,
  })
  const ping = async () => {
    const wire = await RedisWire.open(listener.port)
    const reply = await wire.ask('PING')
    wire.close()
    return reply
  }
  try {
    // Each chain below owns half of the slots.
    await expect(ping()).rejects.toThrow('ECONNREFUSED')
    view.learnConfig(fakeChain({ chain: 'c0', servers: ['n1'], share: [0, 2] }))
    await expect(ping()).rejects.toThrow('ECONNREFUSED')
    view.learnConfig(fakeChain({ chain: 'c1', servers: ['n1'], share: [1, 2] }))
    expect(await ping()).toBe('+PONG\r\n')
  } finally {
    await listener.close()
  }
})
