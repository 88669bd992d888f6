import { expect, test } from 'vitest'
import { coordinator } from '../../client/coordinator/client.ts'
import { createClusterZnode } from '../../coordinator/manager-process/cluster-znode.ts'
import {
  readZnodesBeforeRecovery,
  writeRecoveredClusterState,
} from '../../coordinator/manager-process/write-recovered-state.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import { asChainId, asEpoch, asIncarnation, asServerId } from '../../protocol/ids.ts'
import { Ensemble } from '../coordinator/process/ensemble.ts'
import { CLUSTER } from '../support/cluster-options.ts'

test('recovery restores the old cluster, even if a manager has created a new one meanwhile', async () => {
  const ensemble = await Ensemble.start(1)
  const { host, port } = ensemble.addressOf(1)
  const client = coordinator({ servers: `${host}:${port}` })
  try {
    const config: ChainConfig = {
      chain: asChainId('c0'),
      epoch: asEpoch(7),
      slots: [[0, 16_383]],
      joining: null,
      members: [{ server: asServerId('n1'), incarnation: asIncarnation(1), serving: true, leaving: false }],
    }
    // The recovery reads an empty tree. Before it writes, a manager creates a new cluster.
    const empty = await readZnodesBeforeRecovery(client)
    await createClusterZnode(client, { ...CLUSTER, clusterId: 'new' })
    await writeRecoveredClusterState(client, empty, {
      options: { ...CLUSTER, clusterId: 'old' },
      configurations: [config],
    })

    // The function that prepares a recovery also serves to read the result.
    const { cluster, chains } = await readZnodesBeforeRecovery(client)
    expect(cluster?.options.clusterId).toBe('old')
    expect(chains.map((chain) => chain.config?.epoch)).toEqual([7])
  } finally {
    await client.close()
    await ensemble.stop()
  }
})
