import { expect, onTestFinished, test } from 'vitest'
import type { FoundProcess } from '../../../workbench/console/process-finder.ts'
import { ClusterStatusPoller } from '../../../workbench/console/status-poller.ts'
import { fakeProcess, serverStatus } from './fake-cluster.ts'

test('the poller shows what the latest search has found, and forgets a removed node', async () => {
  const n2 = await fakeProcess(serverStatus('n2', { members: ['n2'] }))
  onTestFinished(() => n2.kill())
  const unpolled = { httpAddress: null, clientAddress: null }
  const running: FoundProcess = {
    ...unpolled,
    kind: 'server',
    name: 'n2',
    httpAddress: n2.address,
    error: null,
  }
  const found: FoundProcess[] = [
    running,
    { ...unpolled, kind: 'server', name: 'n1', error: 'it is down' },
    { ...unpolled, kind: 'coordinator', name: 'coordinator n2', error: null },
  ]
  const finder = { found, authorization: null, search: async () => {} }
  const poller = new ClusterStatusPoller({ addresses: [], finder })
  await expect.poll(async () => (await poller.poll()).snapshot.servers).toHaveLength(1)
  // The coordinator runs behind a closed http port. Without a kind, it is not drawn as dead.
  expect(poller.last?.unidentified.map(({ name, kind }) => [name, kind])).toEqual([
    ['n1', 'server'],
    ['coordinator n2', undefined],
  ])
  expect(poller.serverStatuses.map(({ server, error }) => [server, error?.message])).toEqual([
    ['n2', undefined],
    ['n1', 'it is down'],
  ])

  finder.found = [running]
  expect((await poller.poll()).snapshot.unidentified).toEqual([])
})
