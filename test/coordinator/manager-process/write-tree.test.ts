import { afterEach, beforeEach, expect, test } from 'vitest'
import { type CoordinatorClient, coordinator } from '../../../client/coordinator/client.ts'
import {
  readZnodesBeforeRecovery,
  writeRecoveredClusterState,
} from '../../../coordinator/manager-process/write-tree.ts'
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
 * @param there - the options that the coordinators hold before the recovery.
 * @param kept - the options that the data servers remember.
 */
async function recovered(there: ClusterOptions, kept: ClusterOptions): Promise<unknown> {
  await client.create('/catenary/cluster', JSON.stringify(there))
  await writeRecoveredClusterState(client, await readZnodesBeforeRecovery(client), {
    options: kept,
    configurations: [],
  })
  return JSON.parse(zk.text('/catenary/cluster') ?? '')
}

test('coordinators that were set back learn again what an operator had changed last', async () => {
  const there = { ...CLUSTER, replicationFactor: 3, revision: 1, generation: 2 }
  const kept = { ...CLUSTER, replicationFactor: 5, revision: 4, generation: 3 }
  expect(await recovered(there, kept)).toEqual(kept)
})

test('coordinators that know a newer change keep it, and get the generation that the servers accept', async () => {
  const there = { ...CLUSTER, replicationFactor: 5, revision: 4 }
  expect(await recovered(there, { ...CLUSTER, revision: 1, generation: 2 })).toEqual({
    ...there,
    generation: 2,
  })
})
