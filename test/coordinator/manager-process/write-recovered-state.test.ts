/**
 * Tests which cluster options a recovery writes. Their `revision` counts the operator's changes. Their
 * `generation` is a separate counter: servers ignore coordinators whose generation is lower than their own.
 */
import { afterEach, beforeEach, expect, test } from 'vitest'
import { type CoordinatorClient, coordinator } from '../../../client/coordinator/client.ts'
import {
  readZnodesBeforeRecovery,
  writeRecoveredClusterState,
} from '../../../coordinator/manager-process/write-recovered-state.ts'
import type { ClusterOptions } from '../../../protocol/cluster.ts'
import { CLUSTER } from '../../support/cluster-options.ts'
import { TinyCoordinator } from './tiny-coordinator.ts'

let zk: TinyCoordinator
let client: CoordinatorClient

beforeEach(async () => {
  zk = new TinyCoordinator()
  await zk.start()
  client = coordinator({ servers: zk.address })
  await client.ensurePath('/catenary')
})
afterEach(async () => {
  await client.close()
  await zk.stop()
})

/**
 * Runs a recovery of the coordinators' data, and returns the cluster options that result.
 * @param atCoordinators - the options that the coordinators hold before the recovery.
 * @param atServers - the options that the data servers remember.
 */
async function optionsAfterRecovery(
  atCoordinators: ClusterOptions,
  atServers: ClusterOptions,
): Promise<unknown> {
  await client.create('/catenary/cluster', JSON.stringify(atCoordinators))
  await writeRecoveredClusterState(client, await readZnodesBeforeRecovery(client), {
    options: atServers,
    configurations: [],
  })
  return JSON.parse(zk.text('/catenary/cluster') ?? '')
}

test('coordinators with outdated options get the newer revision from the data servers', async () => {
  const atCoordinators = { ...CLUSTER, replicationFactor: 3, revision: 1, generation: 2 }
  const atServers = { ...CLUSTER, replicationFactor: 5, revision: 4, generation: 3 }
  expect(await optionsAfterRecovery(atCoordinators, atServers)).toEqual(atServers)
})

test('coordinators that know a newer change keep it, and get the generation that the servers accept', async () => {
  const atCoordinators = { ...CLUSTER, replicationFactor: 5, revision: 4 }
  expect(await optionsAfterRecovery(atCoordinators, { ...CLUSTER, revision: 1, generation: 2 })).toEqual({
    ...atCoordinators,
    generation: 2,
  })
})
