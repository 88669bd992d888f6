import { expect, test, vi } from 'vitest'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { asEpoch, asKey } from '../../../protocol/ids.ts'
import { REPLICATION_PROTOCOLS } from '../../../protocol/replication.ts'
import { LocalCalls } from '../../../server/data/clients/local-calls.ts'
import { ClusterView } from '../../../server/data/cluster-view.ts'
import type { ReplicaHost, ReplicaHostEvent } from '../../../server/data/hosting/replica-host.ts'
import { fakeChain } from '../../support/fake-server.ts'
import { handScheduler } from '../../support/scheduler.ts'

test('a caller that gets WRONG_CHAIN sees the new configuration in the map, even if only the replica knew it', () => {
  const oldConfig = fakeChain({ chain: 'c0', servers: ['n1'] })
  const newConfig: ChainConfig = { ...oldConfig, epoch: asEpoch(oldConfig.epoch + 1), slots: [] }
  const view = new ClusterView(REPLICATION_PROTOCOLS.craq, '')
  view.learnConfig(oldConfig)
  // The fake replica already has the new configuration, in which it owns no slots. So it refuses every write.
  const step = (event: ReplicaHostEvent) => {
    if (event.type === 'write')
      calls.reply(event.request, { type: 'failure', code: 'WRONG_CHAIN', message: '' })
  }
  const calls = new LocalCalls({
    activity: { window: null },
    replicas: new Map([[oldConfig.chain, { config: newConfig, step } as ReplicaHost]]),
    view,
    health: { cutOff: null },
    scheduler: handScheduler().scheduler,
  })
  const answers: unknown[] = []
  calls.write(oldConfig.chain, { type: 'increment', key: asKey('k'), by: 1 }, (result) =>
    answers.push({ result, chainsInMap: view.map.chains }),
  )
  expect(answers).toEqual([
    { result: expect.objectContaining({ code: 'WRONG_CHAIN' }), chainsInMap: [newConfig] },
  ])
})

test('a held write does not go on after it has failed', () => {
  const config = fakeChain({ chain: 'c0', servers: ['n1'] })
  const view = new ClusterView(REPLICATION_PROTOCOLS.craq, '')
  view.learnConfig(config)
  const { scheduler, iterate } = handScheduler()
  const resume = vi.fn()
  const step = (event: ReplicaHostEvent) => {
    if (event.type === 'write') calls.later(event.request, resume)
  }
  const replicas = new Map([[config.chain, { config, step } as ReplicaHost]])
  const calls = new LocalCalls({
    activity: { window: null },
    replicas,
    view,
    health: { cutOff: null },
    scheduler,
  })
  const done = vi.fn()
  calls.write(config.chain, { type: 'increment', key: asKey('k'), by: 1 }, done)
  calls.failWaiting('n1 was paused')
  iterate()
  expect(done).toHaveBeenCalledWith(expect.objectContaining({ code: 'CONNECTION_LOST' }))
  expect(resume).not.toHaveBeenCalled()
})
