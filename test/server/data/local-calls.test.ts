import { expect, test } from 'vitest'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { asEpoch, asKey } from '../../../protocol/ids.ts'
import { REPLICATION_PROTOCOLS } from '../../../protocol/replication.ts'
import { LocalCalls } from '../../../server/data/clients/local-calls.ts'
import { ClusterView } from '../../../server/data/cluster-view.ts'
import type { ReplicaHost, ReplicaHostEvent } from '../../../server/data/hosting/replica-host.ts'
import { fakeChain } from '../../support/fake-server.ts'
import { handScheduler } from '../../support/scheduler.ts'

test('a caller that gets WRONG_CHAIN sees the new configuration in the map, even if only the replica knew it', () => {
  const before = fakeChain({ chain: 'c0', servers: ['n1'] })
  const after: ChainConfig = { ...before, epoch: asEpoch(before.epoch + 1), slots: [] }
  const view = new ClusterView(REPLICATION_PROTOCOLS.craq, '')
  view.learnConfig(before)
  const step = (event: ReplicaHostEvent) => {
    if (event.type === 'write')
      calls.reply(event.request, { type: 'failure', code: 'WRONG_CHAIN', message: '' })
  }
  const calls = new LocalCalls({
    activity: { window: null },
    replicas: new Map([[before.chain, { config: after, step } as ReplicaHost]]),
    view,
    health: { cutOff: null },
    scheduler: handScheduler().scheduler,
  })
  const maps: unknown[] = []
  calls.write(before.chain, { type: 'increment', key: asKey('k'), by: 1 }, () => maps.push(view.map.chains))
  expect(maps).toEqual([[after]])
})
